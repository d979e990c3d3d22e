import * as fc from 'fast-check';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { type BatchLimits, JobThreads, JobTimeoutError } from '../../../../server/api/threads/job-threads.ts';

/** Each job is the body of a function that the thread runs. */
const WORKER_CODE = '() => (job) => new Function("require", job)(require)';
const THREAD_ID_JOB = 'return require("node:worker_threads").threadId';

let threads: JobThreads<string, unknown>;
function createPool(threadsMax: number, batch?: BatchLimits<string>): JobThreads<string, unknown> {
  threads = new JobThreads({ code: WORKER_CODE, threadsMax, batch });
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

describe('batches', () => {
  const LIMITS: BatchLimits<string> = { jobsMax: 4, bytesMax: 1_000, measure: (job) => job.length };
  const NEVER_MS = 600_000;

  /** The first job starts the thread, so that the others queue up behind it. */
  const runQueued = async (pool: JobThreads<string, unknown>, jobs: readonly (readonly [string, number?])[]) =>
    (await Promise.all([run(pool, ''), ...jobs.map(([job, timeoutMs]) => run(pool, job, timeoutMs))])).slice(1);

  it('are limited by count and by size', async () => {
    const pool = createPool(1, LIMITS);
    // Only jobs of the same batch run without a microtask checkpoint between them.
    const position =
      'queueMicrotask(() => { globalThis.count = 0 }); return globalThis.count = (globalThis.count ?? 0) + 1';
    const pad = (bytes: number) => [position.padEnd(bytes)] as const;
    expect(await runQueued(pool, [0, 0, 0, 0, 0, 0].map(pad))).toEqual([1, 2, 3, 4, 1, 2]);
    expect(await runQueued(pool, [500, 500, 500, 2_000, 500].map(pad))).toEqual([1, 2, 1, 1, 1]);
  });

  it('give each job the result that it gets without batching', async () => {
    const job = fc.oneof(
      { weight: 6, arbitrary: fc.nat(99).map((n) => [`return ${n}`, NEVER_MS] as const) },
      { weight: 2, arbitrary: fc.nat(99).map((n) => [`throw new Error("${n}")`, NEVER_MS] as const) },
      // Long enough that the thread sends the replies collected so far.
      { weight: 2, arbitrary: fc.constant([blockFor(3), NEVER_MS] as const) },
      { weight: 1, arbitrary: fc.constant(['process.exit()', NEVER_MS] as const) },
      { weight: 1, arbitrary: fc.constant([blockFor(NEVER_MS), 5] as const) },
    );
    const unbatched = new JobThreads<string, unknown>({ code: WORKER_CODE, threadsMax: 1 });
    const pool = createPool(1, LIMITS);
    const property = fc.property(fc.array(job, { minLength: 4, maxLength: 10 }), async (jobs) => {
      const [actual, expected] = await Promise.all([runQueued(pool, jobs), runQueued(unbatched, jobs)]);
      expect(actual).toEqual(expected);
      expect(pool.jobCount).toBe(0);
    });
    onTestFinished(() => unbatched.close(new Error('the test is over')));
    await fc.assert(property, { numRuns: 10 });
  });

  it("apply each job's own timeout, counted from the start of that job", async () => {
    const jobs = [
      [blockFor(50), NEVER_MS],
      [blockFor(NEVER_MS), 5],
      ['return 1', NEVER_MS],
    ] as const;
    expect(await runQueued(createPool(1, LIMITS), jobs)).toEqual(['timed-out', new JobTimeoutError(), 1]);
  });

  it('run their other jobs again when one is canceled', async () => {
    const pool = createPool(1, LIMITS);
    const [first, before] = [run(pool, ''), run(pool, 'return 1')];
    const endless = pool.add(blockFor(NEVER_MS), () => expect.unreachable());
    const after = run(pool, 'return 2');
    await first;
    expect(pool.cancel(endless, false), 'it has been sent').toBe(false);
    expect(pool.cancel(endless, true)).toBe(true);
    expect(await Promise.all([before, after])).toEqual([1, 2]);
  });
});

/** Returns a job that blocks its thread without using CPU time. */
function blockFor(ms: number): string {
  return `return Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${ms})`;
}

it('keeps the process running only while a thread has a job', async () => {
  const countPorts = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'MessagePort').length;
  const [pool, before] = [createPool(1), countPorts()];
  for (let job = 0; job < 2; job++) {
    const result = run(pool, 'return 1');
    expect(countPorts()).toBeGreaterThan(before);
    await result;
    expect(countPorts()).toBe(before);
  }
});
