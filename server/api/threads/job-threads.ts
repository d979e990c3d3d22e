/**
 * Worker threads for jobs that would block the event loop. Jobs run in FIFO order, one at a time per thread. A job that
 * throws, times out or crashes its thread gets an error without affecting other jobs or the process. All server threads
 * are started here.
 */
import { Worker } from 'node:worker_threads';
import { BatchProgress, buildThreadCode, type JobReply, READY } from './thread-code.ts';

/** Idle threads are terminated after this long to free their memory. */
const IDLE_MS = 60_000;

/** Limits on the jobs that are sent to a thread in one message. A job that exceeds `bytesMax` is sent alone. */
export interface BatchLimits<Job> {
  readonly jobsMax: number;
  readonly bytesMax: number;
  readonly measure: (job: Job) => number;
}

const NO_BATCHING: BatchLimits<unknown> = { jobsMax: 1, bytesMax: 0, measure: () => 0 };

export interface JobThreadsOptions<Job> {
  /**
   * JavaScript source of a function that takes `data` and returns the job handler. It may use `require`. Passed as a
   * string because a thread must start from JavaScript, while tests run these files as TypeScript.
   */
  readonly code: string;
  /** Called each time a thread starts. */
  readonly data?: () => unknown;
  readonly threadsMax: number;
  /**
   * Batches the jobs that queue up while the threads are busy. Jobs must have no side effects: when one of them ends
   * its thread, the other unanswered jobs of the batch run again.
   */
  readonly batch?: BatchLimits<Job> | undefined;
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
  readonly progress: BatchProgress;
  /** Empty while the thread is idle. */
  batch: readonly Task<Job, Result>[];
  /** Number of jobs at the start of the batch that have been answered. */
  answered: number;
  /** The job timeout while the thread is busy, or the idle timeout otherwise. */
  timer: NodeJS.Timeout | undefined;
}

export class JobThreads<Job, Result> {
  readonly #options: JobThreadsOptions<Job>;
  #queuedTasks = new Set<Task<Job, Result>>();
  /** Jobs that were lost with another job's thread. Each ends its next batch, so that no later job can delay it again. */
  readonly #rerunTasks = new WeakSet<Task<Job, Result>>();
  readonly #threads = new Set<Thread<Job, Result>>();

  constructor(options: JobThreadsOptions<Job>) {
    this.#options = options;
  }

  /** Number of queued and running jobs. */
  get jobCount(): number {
    let running = 0;
    for (const { batch, answered } of this.#threads) running += batch.length - answered;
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
    const thread = [...this.#threads].find(({ batch, answered }) => batch.includes(task, answered));
    if (thread === undefined || !force) return false;
    void this.#terminate(thread, task);
    return true;
  }

  /** Terminates all threads and fails all jobs with `reason`. */
  async close(reason: Error): Promise<void> {
    const threads = [...this.#threads];
    const unanswered = [...threads.flatMap(endBatch), ...this.#queuedTasks];
    this.#queuedTasks.clear();
    const ended = threads.map((thread) => this.#terminate(thread));
    for (const { done } of unanswered) done(reason);
    await Promise.all(ended);
  }

  #dispatch(): void {
    while (this.#queuedTasks.size > 0) {
      const thread = [...this.#threads].find(({ batch }) => batch.length === 0);
      if (thread !== undefined) this.#run(thread, this.#takeBatch(this.#options.batch ?? NO_BATCHING));
      // A new thread gets a single job, so that the others can still be canceled without terminating it.
      else if (this.#threads.size < this.#options.threadsMax) this.#spawn(this.#takeBatch(NO_BATCHING)[0]!);
      else return;
    }
  }

  #takeBatch({ jobsMax, bytesMax, measure }: BatchLimits<Job>): Task<Job, Result>[] {
    const batch: Task<Job, Result>[] = [];
    let bytes = 0;
    for (const task of this.#queuedTasks) {
      bytes += measure(task.job);
      if (batch.length === jobsMax || (batch.length > 0 && bytes > bytesMax)) break;
      this.#queuedTasks.delete(task);
      batch.push(task);
      if (this.#rerunTasks.has(task)) break;
    }
    return batch;
  }

  #spawn(task: Task<Job, Result>): void {
    const progress = new BatchProgress();
    let worker: Worker;
    try {
      const workerData = { data: this.#options.data?.(), progress: progress.cells };
      worker = new Worker(buildThreadCode(this.#options.code), { eval: true, workerData });
    } catch (error) {
      // The system's thread limit was reached, or the thread's data could not be read.
      task.done(error as Error);
      return;
    }
    const thread: Thread<Job, Result> = { worker, progress, batch: [task], answered: 0, timer: undefined };
    this.#threads.add(thread);
    worker.on('message', (message: JobReply<Result>[] | typeof READY) => {
      if (!this.#threads.has(thread)) return;
      // Thread startup does not count against the timeout.
      if (message === READY) this.#startTimeout(thread);
      else this.#onReplies(thread, message);
    });
    // Without a listener, an error would crash the process.
    worker.on('error', (error: Error) => this.#fail(thread, error));
    worker.on('exit', () => this.#fail(thread, new Error('the worker thread exited unexpectedly')));
    worker.postMessage([task.job]);
  }

  #run(thread: Thread<Job, Result>, batch: readonly Task<Job, Result>[]): void {
    thread.batch = batch;
    thread.worker.ref();
    this.#startTimeout(thread);
    thread.worker.postMessage(batch.map(({ job }) => job));
  }

  /** Each job's timeout counts from the moment that the thread starts that job. */
  #startTimeout(thread: Thread<Job, Result>): void {
    const { batch, progress } = thread;
    clearTimeout(thread.timer);
    progress.reset();
    const shortestMs = Math.min(...batch.map(({ limitMs }) => limitMs ?? Infinity));
    const checkAfter = (delayMs: number): void => {
      // A reply may have arrived while the event loop was busy. Deferring lets it be delivered first.
      thread.timer = setTimeout(() => setImmediate(check), delayMs);
    };
    const check = (): void => {
      if (thread.batch !== batch) return;
      const { index, elapsedMs } = progress.read();
      const task = batch[index]!;
      const remainingMs = (task.limitMs ?? Infinity) - elapsedMs;
      if (remainingMs > 0) checkAfter(Math.min(remainingMs, shortestMs));
      else void this.#terminate(thread, task, new JobTimeoutError());
    };
    if (shortestMs !== Infinity) checkAfter(shortestMs);
  }

  #onReplies(thread: Thread<Job, Result>, replies: readonly JobReply<Result>[]): void {
    const tasks = thread.batch.slice(thread.answered, thread.answered + replies.length);
    thread.answered += replies.length;
    if (thread.answered === thread.batch.length) {
      endBatch(thread);
      // An idle thread must not keep the process running.
      thread.worker.unref();
      clearTimeout(thread.timer);
      thread.timer = setTimeout(() => void this.#terminate(thread), IDLE_MS).unref();
      this.#dispatch();
    }
    for (const [i, reply] of replies.entries())
      tasks[i]!.done('error' in reply ? new Error(reply.error) : reply.result);
  }

  #fail(thread: Thread<Job, Result>, error: Error): void {
    void this.#terminate(thread, thread.batch[thread.progress.read().index], error);
  }

  /**
   * Drops `culprit`, failing it with `reason` if one is given, and returns the other unanswered jobs to the front of the
   * queue. Idempotent, because the thread's exit event calls it again.
   */
  async #terminate(thread: Thread<Job, Result>, culprit?: Task<Job, Result>, reason?: Error): Promise<void> {
    if (!this.#threads.delete(thread)) return;
    clearTimeout(thread.timer);
    const others = endBatch(thread).filter((task) => task !== culprit);
    for (const task of others) this.#rerunTasks.add(task);
    if (others.length > 0) this.#queuedTasks = new Set([...others, ...this.#queuedTasks]);
    const ended = thread.worker.terminate();
    this.#dispatch();
    if (reason !== undefined) culprit?.done(reason);
    await ended;
  }
}

/** Returns the jobs that have not been answered. */
function endBatch<Job, Result>(thread: Thread<Job, Result>): Task<Job, Result>[] {
  const tasks = thread.batch.slice(thread.answered);
  thread.batch = [];
  thread.answered = 0;
  return tasks;
}

/** Reported when a job exceeds its timeout. */
export class JobTimeoutError extends Error {
  constructor() {
    super('the worker thread timed out');
  }
}
