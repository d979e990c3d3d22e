import { afterEach, expect, it } from 'vitest';
import { JobThreads, JobTimeoutError } from '../../../../server/api/threads/job-threads.ts';

/** Each job is the body of a function that the thread runs. */
const WORKER_CODE = '() => (job) => new Function("require", job)(require)';
const THREAD_ID_JOB = 'return require("node:worker_threads").threadId';

let threads: JobThreads<string, unknown>;
function createPool(threadsMax: number): JobThreads<string, unknown> {
  threads = new JobThreads({ code: WORKER_CODE, threadsMax });
  return threads;
}
afterEach(() => threads.close(new Error('the test is over')));

const run = (pool: JobThreads<string, unknown>, job: string, timeoutMs?: number) =>
  new Promise<unknown>((resolve) => {
    pool.add(job, resolve, timeoutMs);
  });

it('fails only the job that throws, overflows the stack or exits its thread', async () => {
  const pool = createPool(1);
  expect(
    await Promise.all([
      run(pool, 'throw new Error("no such thing")'),
      run(pool, 'const f = () => f() + 1; return f()'),
      run(pool, 'process.exit()'),
      run(pool, 'return 1'),
    ]),
  ).toEqual([
    new Error('no such thing'),
    new Error('Maximum call stack size exceeded'),
    new Error('the worker thread exited unexpectedly'),
    1,
  ]);
});

it('replaces a thread after an uncaught error', async () => {
  const pool = createPool(1);
  const first = await run(pool, `setImmediate(() => { throw new Error("later") }); ${THREAD_ID_JOB}`);
  const isReplaced = async () => {
    const now = await run(pool, THREAD_ID_JOB);
    return typeof now === 'number' && now !== first;
  };
  await expect.poll(isReplaced).toBe(true);
});

it('terminates a job that times out and continues with the others', async () => {
  const pool = createPool(1);
  const [endless, next] = await Promise.all([run(pool, 'for (;;);', 10), run(pool, 'return 1', 60_000)]);
  expect(endless).toBeInstanceOf(JobTimeoutError);
  expect(next).toBe(1);
});

it('respects the thread limit and queues the remaining jobs in order', async () => {
  const pool = createPool(2);
  const jobs = Array.from({ length: 20 }, () => run(pool, THREAD_ID_JOB));
  expect(pool.jobCount).toBe(20);
  const ids = await Promise.all(jobs);
  expect(new Set(ids).size).toBeLessThanOrEqual(2);
  expect(pool.jobCount).toBe(0);
});

it('drops a canceled job', async () => {
  const pool = createPool(1);
  const results: unknown[] = [];
  const endless = pool.add('for (;;);', (result) => results.push(result));
  const waiting = pool.add('return 1', (result) => results.push(result));
  expect(pool.cancel(waiting, false)).toBe(true);
  expect(pool.cancel(endless, false), 'it runs already').toBe(false);
  expect(pool.cancel(endless, true)).toBe(true);
  expect(pool.cancel(endless, true), 'it is gone').toBe(false);
  expect(await run(pool, 'return 2')).toBe(2);
  expect(results).toEqual([]);
});

it('fails all jobs when the pool is closed', async () => {
  const pool = createPool(1);
  const jobs = [run(pool, 'for (;;);'), run(pool, 'return 1')];
  const reason = new Error('closed');
  await pool.close(reason);
  expect(await Promise.all(jobs)).toEqual([reason, reason]);
});
