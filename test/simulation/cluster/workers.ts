/** Starts and stops the processes that run seeds in parallel. */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { readCpuSeconds } from '../../../bench/support/proc.ts';
import type { Outcome, Task } from './seed-run.ts';

const WORKER_PATH = fileURLToPath(new URL('./worker.js', import.meta.url));
/**
 * A run that exceeds this much CPU time is considered hung. Wall time is unsuitable because a run can be starved for
 * minutes on a busy host.
 */
const RUN_SECONDS_MAX = 120;
const POLL_INTERVAL_MS = 10_000;

interface QueuedTask {
  task: Task;
  done: (outcome: Outcome) => void;
  isRetry?: boolean;
}

export class WorkerPool {
  readonly #bugName: string | undefined;
  readonly #idleWorkers: ChildProcess[] = [];
  readonly #workers = new Set<ChildProcess>();
  readonly #queue: QueuedTask[] = [];

  /** If `bugName` is given, the workers run with that bug planted. */
  constructor(count: number, bugName?: string) {
    this.#bugName = bugName;
    for (let i = 0; i < count; i++) this.#spawn();
  }

  #spawn(): void {
    const child = fork(WORKER_PATH, this.#bugName === undefined ? [] : [this.#bugName], {
      stdio: ['ignore', 1, 2, 'ipc'],
    });
    this.#workers.add(child);
    this.#idleWorkers.push(child);
  }

  /** Resolves with the outcome even if the worker crashes. */
  run(task: Task): Promise<Outcome> {
    return new Promise((resolve) => {
      this.#queue.push({ task, done: resolve });
      this.#dispatchNext();
    });
  }

  #dispatchNext(): void {
    const child = this.#queue.length > 0 ? this.#idleWorkers.pop() : undefined;
    if (child === undefined) return;
    const queued = this.#queue.shift()!;
    const { task, done } = queued;
    const removeListeners = () => {
      stopWatching();
      child.off('exit', onExit);
      child.off('message', onMessage);
    };
    const onMessage = (outcome: Outcome) => {
      removeListeners();
      this.#idleWorkers.push(child);
      done(outcome);
      this.#dispatchNext();
    };
    /** The worker may have failed for an unrelated reason, so retry the run once in a new worker. */
    const onWorkerLost = (message: string) => {
      removeListeners();
      child.kill('SIGKILL');
      this.#workers.delete(child);
      this.#spawn();
      if (queued.isRetry === true) done({ seed: task.seed, ok: false, checker: 'error', message });
      else this.#queue.unshift({ ...queued, isRetry: true });
      this.#dispatchNext();
    };
    const onExit = (code: number | null, signal: string | null) =>
      onWorkerLost(`the process ended with ${code ?? signal}`);
    const stopWatching = watchForHang(child, () => onWorkerLost('the run does not end'));
    child.on('exit', onExit);
    child.on('message', onMessage);
    child.send(task);
  }

  close(): void {
    for (const child of this.#workers) child.kill();
    this.#workers.clear();
  }
}

/** Calls `onHang` once the process has used too much additional CPU time. Returns a function that stops monitoring. */
function watchForHang({ pid }: ChildProcess, onHang: () => void): () => void {
  // Fall back to wall time if /proc is unavailable.
  const sampleCpuSeconds = () => readCpuSeconds(pid!).catch(() => performance.now() / 1000);
  const baseline = sampleCpuSeconds();
  let isStopped = false;
  const poll = async () => {
    const seconds = (await sampleCpuSeconds()) - (await baseline);
    if (!isStopped && seconds > RUN_SECONDS_MAX) onHang();
  };
  const timer = setInterval(() => void poll(), POLL_INTERVAL_MS);
  return () => {
    isStopped = true;
    clearInterval(timer);
  };
}
