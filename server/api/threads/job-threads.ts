/**
 * Threads for work that would block the event loop. Jobs run in order of arrival, one at a time in each thread. A job
 * that fails, or that ends its thread, gets an error and harms neither other jobs nor the process. All threads of the
 * server are started here.
 */
import { Worker } from 'node:worker_threads';

/** An idle thread ends after this time, to free its memory. */
const IDLE_MS = 60_000;

export interface JobThreadsOptions {
  /**
   * JavaScript of a function that gets `data` and returns the function that handles a job. As text, because a thread
   * must start from JavaScript, and tests run these files as TypeScript. It can use `require`.
   */
  readonly code: string;
  /** Called for each thread that starts. */
  readonly data?: () => unknown;
  readonly threadsMax: number;
}

/** A job that waits or runs. */
export interface Task<Job, Result> {
  readonly job: Job;
  /** Called once, unless the job is cancelled. */
  readonly done: (result: Result | Error) => void;
  /** Time that the job may run. */
  readonly limitMs: number | undefined;
}

interface Thread<Job, Result> {
  readonly worker: Worker;
  task: Task<Job, Result> | undefined;
  /** Ends a job that takes too long, or an idle thread. */
  timer: NodeJS.Timeout | undefined;
}

/** A thread's first message, once it has loaded its code. */
const READY = 'ready';

type Answer<Result> = { readonly result: Result } | { readonly error: string };

export class JobThreads<Job, Result> {
  readonly #options: JobThreadsOptions;
  readonly #waiting = new Set<Task<Job, Result>>();
  readonly #threads = new Set<Thread<Job, Result>>();

  constructor(options: JobThreadsOptions) {
    this.#options = options;
  }

  /** Number of jobs that wait or run. */
  get jobs(): number {
    let running = 0;
    for (const { task } of this.#threads) if (task !== undefined) running++;
    return this.#waiting.size + running;
  }

  /** Limits on the number of jobs are up to the caller. */
  add(job: Job, done: (result: Result | Error) => void, limitMs?: number): Task<Job, Result> {
    const task = { job, done, limitMs };
    this.#waiting.add(task);
    this.#next();
    return task;
  }

  /**
   * Drops a job that has not begun; with `evenRunning`, also one that runs, which costs the start of another thread.
   * Returns whether it was dropped: its `done` is then never called.
   */
  cancel(task: Task<Job, Result>, evenRunning: boolean): boolean {
    if (this.#waiting.delete(task)) return true;
    const thread = [...this.#threads].find((one) => one.task === task);
    if (thread === undefined || !evenRunning) return false;
    thread.task = undefined;
    void this.#end(thread);
    return true;
  }

  /** Ends all threads, and all jobs with `reason`. */
  async close(reason: Error): Promise<void> {
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    const ended = [...this.#threads].map((thread) => this.#end(thread, reason));
    for (const { done } of waiting) done(reason);
    await Promise.all(ended);
  }

  #next(): void {
    for (const task of this.#waiting) {
      const thread = [...this.#threads].find((one) => one.task === undefined);
      if (thread === undefined && this.#threads.size >= this.#options.threadsMax) return;
      this.#waiting.delete(task);
      if (thread === undefined) this.#begin(task);
      else this.#run(thread, task);
    }
  }

  #begin(task: Task<Job, Result>): void {
    let worker: Worker;
    try {
      worker = new Worker(threadCode(this.#options.code), { eval: true, workerData: this.#options.data?.() });
    } catch (error) {
      // The system allows no further thread, or its data cannot be read.
      task.done(error as Error);
      return;
    }
    const thread: Thread<Job, Result> = { worker, task, timer: undefined };
    this.#threads.add(thread);
    // The thread must not keep the process running.
    worker.unref();
    worker.on('message', (answer: Answer<Result> | typeof READY) => {
      if (answer !== READY) this.#answered(thread, answer);
      // The time that the thread needs to start does not count.
      else if (thread.task === task) this.#limit(thread, task);
    });
    // Without a listener, an error would end the process.
    worker.on('error', (error) => void this.#end(thread, error));
    worker.on('exit', () => void this.#end(thread, new Error('the worker thread exited unexpectedly')));
    worker.postMessage(task.job);
  }

  #run(thread: Thread<Job, Result>, task: Task<Job, Result>): void {
    thread.task = task;
    this.#limit(thread, task);
    thread.worker.postMessage(task.job);
  }

  #limit(thread: Thread<Job, Result>, task: Task<Job, Result>): void {
    clearTimeout(thread.timer);
    const { limitMs } = task;
    if (limitMs === undefined) return;
    thread.timer = setTimeout(() => {
      // An answer may have arrived while the event loop was busy, and is then delivered before this.
      setImmediate(() => {
        if (thread.task === task) void this.#end(thread, new TookTooLong());
      });
    }, limitMs);
  }

  #answered(thread: Thread<Job, Result>, answer: Answer<Result>): void {
    const { task } = thread;
    if (task === undefined) return;
    thread.task = undefined;
    clearTimeout(thread.timer);
    thread.timer = setTimeout(() => void this.#end(thread), IDLE_MS).unref();
    this.#next();
    task.done('error' in answer ? new Error(answer.error) : answer.result);
  }

  /** Called again when the thread has ended: that has no effect. */
  async #end(thread: Thread<Job, Result>, reason?: Error): Promise<void> {
    if (!this.#threads.delete(thread)) return;
    clearTimeout(thread.timer);
    const { task } = thread;
    thread.task = undefined;
    const ended = thread.worker.terminate();
    this.#next();
    if (reason !== undefined) task?.done(reason);
    await ended;
  }
}

/** The job has exceeded its time limit. */
export class TookTooLong extends Error {
  constructor() {
    super('the worker thread timed out');
  }
}

function threadCode(code: string): string {
  return `
const { parentPort, workerData } = require('node:worker_threads');
const handle = (${code})(workerData);
parentPort.postMessage('${READY}');
parentPort.on('message', (job) => {
  let answer;
  try {
    answer = { result: handle(job) };
  } catch (error) {
    answer = { error: String(error.message) };
  }
  parentPort.postMessage(answer);
});
`;
}
