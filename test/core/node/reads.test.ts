import { expect, it } from 'vitest';
import { rosterError } from '../../../core/errors.ts';
import { Reads } from '../../../core/node/reads.ts';

it('counts only failed reads', () => {
  const reads = new Reads(10);
  const results: (string | undefined)[] = [];
  const done = (error?: Error) => results.push(error?.message);
  reads.enqueue(done, 5);
  reads.enqueue(done, 5);
  reads.waitApplied(7, done, 9);
  reads.expire(5);
  expect({ failed: reads.failed, reads: reads.count }).toEqual({ failed: 2, reads: 1 });
  reads.onApplied(7);
  expect({ failed: reads.failed, reads: reads.count }).toEqual({ failed: 2, reads: 0 });
  reads.enqueue(done, 20);
  reads.rejectAll(rosterError('Stopped'));
  expect(reads.failed).toBe(3);
  expect(results).toEqual([
    'etcdserver: request timed out',
    'etcdserver: request timed out',
    undefined,
    'etcdserver: server stopped',
  ]);
});

it('counts restarted rounds', () => {
  const reads = new Reads(10);
  reads.enqueue(() => {}, 5);
  expect(reads.beginRound()).toBe(1n);
  reads.retryRound(7n);
  expect(reads.retriedRounds).toBe(0);
  reads.retryRound();
  reads.retryRound();
  expect({ reopened: reads.retriedRounds, wantsRound: reads.needsRound }).toEqual({ reopened: 1, wantsRound: true });
});
