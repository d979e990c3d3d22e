/**
 * Worker threads for jobs that would block the event loop. Jobs run in FIFO order, one at a time per thread. A job that
 * throws or crashes its thread gets an error without affecting other jobs or the process. All server threads are
 * started here.
 */
import { Worker } from 'node:worker_threads';

/** Idle threads are terminated after this long to free their memory. */
const IDLE_MS = 60_000;

export interface JobThreadsOptions {
  /**
   * JavaScript source of a function that takes `data` and returns the job handler. It may use `require`. Passed as a
   * string because a thread must start from JavaScript, while tests run these files as TypeScript.
   */
  readonly code: string;
  /** Called each time a thread starts. */
  readonly data?: () => unknown;
  readonly threadsMax: number;
}

/** A queued or running job. */
export interface Task<Job, Result> {
  readonly job: Job;
  /** Called once, unless the job is canceled. */
  readonly done: (result: Result | Error) => void;
  /** Timeout for running the job. */
  readonly limitMs: number | undefined;
}

interface Thread<Job, Result> {
  readonly worker: Worker;
  task: Task<Job, Result> | undefined;
  /** The job timeout while the thread is busy, or the idle timeout otherwise. */
  timer: NodeJS.Timeout | undefined;
}

/** A thread's first message, once it has loaded its code. */
const READY = 'ready';

type JobReply<Result> = { readonly result: Result } | { readonly error: string };

export class JobThreads<Job, Result> {
  readonly #options: JobThreadsOptions;
  readonly #queuedTasks = new Set<Task<Job, Result>>();
  readonly #threads = new Set<Thread<Job, Result>>();

  constructor(options: JobThreadsOptions) {
    this.#options = options;
  }

  /** Number of queued and running jobs. */
  get jobCount(): number {
    let running = 0;
    for (const { task } of this.#threads) if (task !== undefined) running++;
    return this.#queuedTasks.size + running;
  }

  /** The caller is responsible for limiting the number of jobs. */
  add(job: Job, done: (result: Result | Error) => void, limitMs?: number): Task<Job, Result> {
    const task = { job, done, limitMs };
    this.#queuedTasks.add(task);
    this.#dispatch();
    return task;
  }

  /**
   * Cancels a queued job. With `force`, also cancels a running job, at the cost of starting a new thread. Returns
   * whether the job was canceled, in which case its `done` is never called.
   */
  cancel(task: Task<Job, Result>, force: boolean): boolean {
    if (this.#queuedTasks.delete(task)) return true;
    const thread = [...this.#threads].find((candidate) => candidate.task === task);
    if (thread === undefined || !force) return false;
    thread.task = undefined;
    void this.#terminate(thread);
    return true;
  }

  /** Terminates all threads and fails all jobs with `reason`. */
  async close(reason: Error): Promise<void> {
    const waiting = [...this.#queuedTasks];
    this.#queuedTasks.clear();
    const ended = [...this.#threads].map((thread) => this.#terminate(thread, reason));
    for (const { done } of waiting) done(reason);
    await Promise.all(ended);
  }

  #dispatch(): void {
    for (const task of this.#queuedTasks) {
      const thread = [...this.#threads].find((candidate) => candidate.task === undefined);
      if (thread === undefined && this.#threads.size >= this.#options.threadsMax) return;
      this.#queuedTasks.delete(task);
      if (thread === undefined) this.#spawn(task);
      else this.#run(thread, task);
    }
  }

  #spawn(task: Task<Job, Result>): void {
    let worker: Worker;
    try {
      worker = new Worker(buildThreadCode(this.#options.code), { eval: true, workerData: this.#options.data?.() });
    } catch (error) {
      // The system's thread limit was reached, or the thread's data could not be read.
      task.done(error as Error);
      return;
    }
    const thread: Thread<Job, Result> = { worker, task, timer: undefined };
    this.#threads.add(thread);
    // The thread must not keep the process running.
    worker.unref();
    worker.on('message', (reply: JobReply<Result> | typeof READY) => {
      if (reply !== READY) this.#onReply(thread, reply);
      // Thread startup does not count against the timeout.
      else if (thread.task === task) this.#startTimeout(thread, task);
    });
    // Without a listener, an error would crash the process.
    worker.on('error', (error) => void this.#terminate(thread, error));
    worker.on('exit', () => void this.#terminate(thread, new Error('the worker thread exited unexpectedly')));
    worker.postMessage(task.job);
  }

  #run(thread: Thread<Job, Result>, task: Task<Job, Result>): void {
    thread.task = task;
    this.#startTimeout(thread, task);
    thread.worker.postMessage(task.job);
  }

  #startTimeout(thread: Thread<Job, Result>, task: Task<Job, Result>): void {
    clearTimeout(thread.timer);
    const { limitMs } = task;
    if (limitMs === undefined) return;
    thread.timer = setTimeout(() => {
      // A reply may have arrived while the event loop was busy. Deferring lets it be delivered first.
      setImmediate(() => {
        if (thread.task === task) void this.#terminate(thread, new JobTimeoutError());
      });
    }, limitMs);
  }

  #onReply(thread: Thread<Job, Result>, reply: JobReply<Result>): void {
    const { task } = thread;
    if (task === undefined) return;
    thread.task = undefined;
    clearTimeout(thread.timer);
    thread.timer = setTimeout(() => void this.#terminate(thread), IDLE_MS).unref();
    this.#dispatch();
    task.done('error' in reply ? new Error(reply.error) : reply.result);
  }

  /** Idempotent, because the thread's exit event calls it again. */
  async #terminate(thread: Thread<Job, Result>, reason?: Error): Promise<void> {
    if (!this.#threads.delete(thread)) return;
    clearTimeout(thread.timer);
    const { task } = thread;
    thread.task = undefined;
    const ended = thread.worker.terminate();
    this.#dispatch();
    if (reason !== undefined) task?.done(reason);
    await ended;
  }
}

/** Reported when a job exceeds its timeout. */
export class JobTimeoutError extends Error {
  constructor() {
    super('the worker thread timed out');
  }
}

function buildThreadCode(code: string): string {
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
