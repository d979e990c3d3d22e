/** Starts and stops the processes that run seeds in parallel. */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { cpuSecondsOf } from '../../../bench/support/proc.ts';
import type { Outcome, Task } from './seed-run.ts';

const WORKER = fileURLToPath(new URL('./worker.js', import.meta.url));
/**
 * A run that exceeds this much CPU time is considered hung. Wall time is unsuitable because a run can be starved for
 * minutes on a busy host.
 */
const RUN_SECONDS_MAX = 120;
const LOOK_MS = 10_000;

interface Waiting {
  task: Task;
  done: (outcome: Outcome) => void;
  isAgain?: boolean;
}

export class Workers {
  readonly #canary: string | undefined;
  readonly #idle: ChildProcess[] = [];
  readonly #all = new Set<ChildProcess>();
  readonly #waiting: Waiting[] = [];

  /** If `bugName` is given, the workers run with that bug planted. */
  constructor(count: number, canary?: string) {
    this.#canary = canary;
    for (let i = 0; i < count; i++) this.#spawn();
  }

  #spawn(): void {
    const child = fork(WORKER, this.#canary === undefined ? [] : [this.#canary], { stdio: ['ignore', 1, 2, 'ipc'] });
    this.#all.add(child);
    this.#idle.push(child);
  }

  /** Resolves with the outcome even if the worker crashes. */
  run(task: Task): Promise<Outcome> {
    return new Promise((resolve) => {
      this.#waiting.push({ task, done: resolve });
      this.#next();
    });
  }

  #next(): void {
    const child = this.#waiting.length > 0 ? this.#idle.pop() : undefined;
    if (child === undefined) return;
    const waiting = this.#waiting.shift()!;
    const { task, done } = waiting;
    const over = () => {
      stopWatching();
      child.off('exit', onExit);
      child.off('message', onMessage);
    };
    const onMessage = (outcome: Outcome) => {
      over();
      this.#idle.push(child);
      done(outcome);
      this.#next();
    };
    /** The worker may have failed for an unrelated reason, so retry the run once in a new worker. */
    const lost = (message: string) => {
      over();
      child.kill('SIGKILL');
      this.#all.delete(child);
      this.#spawn();
      if (waiting.isAgain === true) done({ seed: task.seed, ok: false, checker: 'error', message });
      else this.#waiting.unshift({ ...waiting, isAgain: true });
      this.#next();
    };
    const onExit = (code: number | null, signal: string | null) => lost(`the process ended with ${code ?? signal}`);
    const stopWatching = whenEndless(child, () => lost('the run does not end'));
    child.on('exit', onExit);
    child.on('message', onMessage);
    child.send(task);
  }

  close(): void {
    for (const child of this.#all) child.kill();
    this.#all.clear();
  }
}

/** Calls `onHang` once the process has used too much additional CPU time. Returns a function that stops monitoring. */
function whenEndless({ pid }: ChildProcess, then: () => void): () => void {
  // Fall back to wall time if /proc is unavailable.
  const worked = () => cpuSecondsOf(pid!).catch(() => performance.now() / 1000);
  const before = worked();
  let isOver = false;
  const look = async () => {
    const seconds = (await worked()) - (await before);
    if (!isOver && seconds > RUN_SECONDS_MAX) then();
  };
  const timer = setInterval(() => void look(), LOOK_MS);
  return () => {
    isOver = true;
    clearInterval(timer);
  };
}
