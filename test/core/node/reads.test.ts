import { expect, it } from 'vitest';
import { rosterError } from '../../../core/errors.ts';
import { Reads } from '../../../core/node/reads.ts';

it('counts only failed reads', () => {
  const reads = new Reads(10);
  const answers: (string | undefined)[] = [];
  const done = (error?: Error) => answers.push(error?.message);
  reads.ask(done, 5);
  reads.ask(done, 5);
  reads.waitApplied(7, done, 9);
  reads.expire(5);
  expect({ failed: reads.failed, reads: reads.count }).toEqual({ failed: 2, reads: 1 });
  reads.applied(7);
  expect({ failed: reads.failed, reads: reads.count }).toEqual({ failed: 2, reads: 0 });
  reads.ask(done, 20);
  reads.refuseAll(rosterError('Stopped'));
  expect(reads.failed).toBe(3);
  expect(answers).toEqual([
    'etcdserver: request timed out',
    'etcdserver: request timed out',
    undefined,
    'etcdserver: server stopped',
  ]);
});

it('counts restarted rounds', () => {
  const reads = new Reads(10);
  reads.ask(() => {}, 5);
  expect(reads.beginRound()).toBe(1n);
  reads.reopenRound(7n);
  expect(reads.reopened).toBe(0);
  reads.reopenRound();
  reads.reopenRound();
  expect({ reopened: reads.reopened, wantsRound: reads.wantsRound }).toEqual({ reopened: 1, wantsRound: true });
});
