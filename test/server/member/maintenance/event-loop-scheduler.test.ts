import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { EventLoopScheduler } from '../../../../server/member/maintenance/event-loop-scheduler.ts';

it('runs a task scheduled by a frame right after that frame, and defers other tasks to the event loop', async () => {
  const { schedule, withTurn } = new EventLoopScheduler();
  const ran: string[] = [];
  withTurn(() => {
    schedule(() => {
      ran.push('turn');
      schedule(() => ran.push('next turn'));
    });
    ran.push('frame');
  });
  withTurn(() => ran.push('second frame'));
  expect(ran).toEqual(['frame', 'turn', 'second frame']);
  await nextTurn();
  expect(ran.slice(3)).toEqual(['next turn']);
});
