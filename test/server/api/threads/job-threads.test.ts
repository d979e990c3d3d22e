import { afterEach, expect, it } from 'vitest';
import { JobThreads, TookTooLong } from '../../../../server/api/threads/job-threads.ts';

/** Each job is the body of a function that the thread runs. */
const CODE = '() => (job) => new Function("require", job)(require)';
const ID = 'return require("node:worker_threads").threadId';

let threads: JobThreads<string, unknown>;
function made(threadsMax: number): JobThreads<string, unknown> {
  threads = new JobThreads({ code: CODE, threadsMax });
  return threads;
}
afterEach(() => threads.close(new Error('the test is over')));

const run = (on: JobThreads<string, unknown>, job: string, limitMs?: number) =>
  new Promise<unknown>((resolve) => {
    on.add(job, resolve, limitMs);
  });

it('fails only the job that throws, overflows the stack or exits its thread', async () => {
  const on = made(1);
  expect(
    await Promise.all([
      run(on, 'throw new Error("no such thing")'),
      run(on, 'const f = () => f() + 1; return f()'),
      run(on, 'process.exit()'),
      run(on, 'return 1'),
    ]),
  ).toEqual([
    new Error('no such thing'),
    new Error('Maximum call stack size exceeded'),
    new Error('the worker thread exited unexpectedly'),
    1,
  ]);
});

it('replaces a thread after an uncaught error', async () => {
  const on = made(1);
  const first = await run(on, `setImmediate(() => { throw new Error("later") }); ${ID}`);
  const isOther = async () => {
    const now = await run(on, ID);
    return typeof now === 'number' && now !== first;
  };
  await expect.poll(isOther).toBe(true);
});

it('terminates a job that times out and continues with the others', async () => {
  const on = made(1);
  const [endless, next] = await Promise.all([run(on, 'for (;;);', 10), run(on, 'return 1', 60_000)]);
  expect(endless).toBeInstanceOf(TookTooLong);
  expect(next).toBe(1);
});

it('respects the thread limit and queues the remaining jobs in order', async () => {
  const on = made(2);
  const jobs = Array.from({ length: 20 }, () => run(on, ID));
  expect(on.jobs).toBe(20);
  const ids = await Promise.all(jobs);
  expect(new Set(ids).size).toBeLessThanOrEqual(2);
  expect(on.jobs).toBe(0);
});

it('drops a canceled job', async () => {
  const on = made(1);
  const answers: unknown[] = [];
  const endless = on.add('for (;;);', (answer) => answers.push(answer));
  const waiting = on.add('return 1', (answer) => answers.push(answer));
  expect(on.cancel(waiting, false)).toBe(true);
  expect(on.cancel(endless, false), 'it runs already').toBe(false);
  expect(on.cancel(endless, true)).toBe(true);
  expect(on.cancel(endless, true), 'it is gone').toBe(false);
  expect(await run(on, 'return 2')).toBe(2);
  expect(answers).toEqual([]);
});

it('fails all jobs when the pool is closed', async () => {
  const on = made(1);
  const jobs = [run(on, 'for (;;);'), run(on, 'return 1')];
  const reason = new Error('closed');
  await on.close(reason);
  expect(await Promise.all(jobs)).toEqual([reason, reason]);
});
