/**
 * Runs simulated processes in virtual time. A task's promise callbacks all run before the next task, and processes
 * share no promises, so any running code belongs to the process that owns the latest task.
 */
import { Timeline } from '../../cluster/timeline.ts';

const realImmediate = setImmediate;
/** Node.js runs pending promise callbacks between immediates, so one turn of the event loop can run many tasks. */
const TASKS_PER_TURN = 512;
/** Guards against a loop that prevents virtual time from advancing. Three days with two instances need 10 million. */
const TASKS_MAX = 20_000_000;

let timeline = new Timeline();
const cpu: { running?: Process } = {};

export const nowMs = (): number => timeline.nowMs;
export const currentProcess = (): Process => cpu.running!;

/** Schedules `task` outside any process, like kernel work. */
export function scheduleKernelTask(delayMs: number, task: () => void): void {
  timeline.schedule(delayMs, task);
}

export class Process {
  readonly host: string;
  /** Callbacks that close the process's sockets when it exits. */
  readonly exitCallbacks = new Set<() => void>();
  isAlive = true;
  /** Defined while the process is frozen. */
  #backlog: (() => void)[] | undefined;

  constructor(host: string) {
    this.host = host;
  }

  schedule(delayMs: number, task: () => void): void {
    timeline.schedule(delayMs, () => {
      if (!this.isAlive) return;
      cpu.running = this;
      if (this.#backlog === undefined) task();
      else this.#backlog.push(task);
    });
  }

  /**
   * Runs `work` in this process and returns the result to the calling process. Never settles if this process exits
   * first.
   */
  call<T>(work: () => T | Promise<T>): Promise<T> {
    const caller = currentProcess();
    return new Promise((resolve) => {
      const run = async () => {
        const result = await work();
        caller.schedule(0, () => resolve(result));
      };
      this.schedule(0, () => void run());
    });
  }

  freeze(): void {
    this.#backlog ??= [];
  }

  resume(): void {
    for (const task of this.#backlog ?? []) this.schedule(0, task);
    this.#backlog = undefined;
  }

  kill(): void {
    this.isAlive = false;
    for (const close of this.exitCallbacks) close();
  }
}

/** Runs `main` from time 0. Rejects with the first uncaught error of any process. */
export function simulate(host: string, main: () => Promise<void>): Promise<void> {
  timeline = new Timeline();
  return new Promise((resolve, reject) => {
    let isFinished = false;
    const end = (error?: unknown) => {
      isFinished = true;
      if (error === undefined) resolve();
      else reject(error);
    };
    const step = () => {
      if (isFinished) return;
      if (timeline.steps > TASKS_MAX) end(new Error(`the run has not ended after ${TASKS_MAX} tasks`));
      else if (!timeline.runUntil(Number.POSITIVE_INFINITY, () => true)) end(new Error('all processes are waiting'));
    };
    const runTurn = () => {
      if (isFinished) return;
      for (let i = 0; i < TASKS_PER_TURN; i++) realImmediate(step);
      realImmediate(runTurn);
    };
    // The handler stays installed until the next run, because already queued callbacks can throw after the first error.
    process.removeAllListeners('uncaughtException').on('uncaughtException', end);
    new Process(host).schedule(0, () => void main().then(() => end()));
    runTurn();
  });
}
