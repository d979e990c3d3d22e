/**
 * Runs a service as a child process (`exec_cmd`). Starts it once its files exist, signals or restarts it to reload, and
 * restarts it when it exits. The child inherits the renderer's stdout and stderr.
 */
import type { StdioOptions } from 'node:child_process';
import { Backoff, sleep, withTimeout } from '../../lib/async/wait.ts';
import { type Logger, silentLogger } from '../../lib/log/log.ts';
import { type Command, type CommandResult, formatCommand } from '../../lib/process/command.ts';
import { describeExit, type Exit } from '../../lib/process/process-group.ts';
import { Program, STOP_TIMEOUT_MS } from '../../lib/process/program.ts';
import type { SignalScope } from '../../lib/process/signal-routing.ts';

/** Restart backoff, doubling from the minimum to the maximum. Resets if the child ran for longer than the maximum. */
export const RESTART_MIN_MS = 500;
export const RESTART_MAX_MS = 30_000;

/** An exit this soon after the reload signal counts as a restart to load the new files, not as a crash. */
const SIGNAL_EXIT_MS = 10_000;
const RESTART_POLL_MS = 100;

export interface ChildSpec {
  readonly command: Command;
  /** Signal for a reload; if undefined, a reload restarts the child. */
  readonly signal: NodeJS.Signals | undefined;
  readonly scope: SignalScope;
  /** Replaces SIGTERM. */
  readonly stopSignal?: NodeJS.Signals;
}

export interface ChildExit {
  readonly outcome: string;
  /** Whether the child exited within {@link RESTART_MAX_MS} of starting. */
  readonly isEarly: boolean;
  readonly isClean: boolean;
}

export interface ChildListener {
  onCrash(exit: ChildExit): void;
  /** Called once a restarted child has stayed up for {@link RESTART_MAX_MS}. */
  onRecovery(): void;
  /** False while the child's files are about to be replaced. */
  mayRestart(): boolean;
}

export class SupervisedChild {
  readonly #command: Command;
  readonly #signal: NodeJS.Signals | undefined;
  scope: SignalScope = 'program';
  stopSignal: NodeJS.Signals | undefined;
  log: Logger = silentLogger;
  listener: Partial<ChildListener> = {};
  /** Whether the child has read its current files in a restart after an exit, which makes the next reload needless. */
  hasRestarted = false;
  /** Resolves once any children that this child replaces have exited. */
  predecessors: Promise<unknown> = Promise.resolve();
  #signaledMs = Number.NEGATIVE_INFINITY;
  /** The most recent process, which may have exited. */
  #program: Program | undefined;
  #isRunning = false;
  #shouldRun = false;
  /** Cancels the restart that follows an exit. */
  #restartController = new AbortController();
  readonly #backoff = new Backoff(RESTART_MIN_MS, RESTART_MAX_MS);

  constructor(command: Command, signal: NodeJS.Signals | undefined) {
    this.#command = command;
    this.#signal = signal;
  }

  /** Whether the child has been started and will be restarted if it exits. */
  get started(): boolean {
    return this.#shouldRun;
  }

  /** PID of the child's process group leader, if it is running. */
  get pid(): number | undefined {
    return this.#isRunning ? this.#program?.pid : undefined;
  }

  /** Starts the child, or makes it load its new files. Never rejects. */
  async reload(): Promise<CommandResult> {
    const isCurrent = this.#isRunning && this.hasRestarted;
    this.hasRestarted = false;
    if (isCurrent) return { ok: true, outcome: 'started', output: '' };
    if (this.#isRunning && this.#signal !== undefined) {
      this.#program?.signal(this.#signal, this.scope);
      this.#signaledMs = performance.now();
      return { ok: true, outcome: 'signalled', output: '' };
    }
    await Promise.all([this.stop(), this.predecessors]);
    const program = this.#start();
    this.#shouldRun = program.pid !== undefined;
    return {
      ok: this.#shouldRun,
      outcome: this.#shouldRun ? 'started' : describeExit(await program.ended),
      output: '',
    };
  }

  /**
   * Resolves once the child's entire process group has exited. `gracefulSignal` first goes to the child alone, which then
   * has {@link STOP_TIMEOUT_MS} to finish its work.
   */
  async stop(gracefulSignal?: NodeJS.Signals): Promise<void> {
    this.#shouldRun = false;
    this.#restartController.abort();
    if (gracefulSignal !== undefined && this.#program !== undefined && this.#isRunning) {
      this.#program.signal(gracefulSignal, 'process');
      await withTimeout(this.#program.ended, STOP_TIMEOUT_MS);
    }
    this.#program?.stop(gracefulSignal === undefined ? this.stopSignal : 'SIGTERM', STOP_TIMEOUT_MS);
    await this.#program?.allExited;
  }

  #start(): Program {
    const { log } = this;
    const stdio: StdioOptions = ['ignore', 'inherit', 'inherit'];
    const program = new Program(this.#command, { stdio, traps: 'delegate', fallbackScope: 'process', log });
    const startedMs = performance.now();
    this.#program = program;
    this.#isRunning = program.pid !== undefined;
    if (this.#isRunning) log.info({ command: formatCommand(this.#command), pid: program.pid }, 'started');
    void program.ended.then((exit) => {
      this.#isRunning = false;
      if (this.#shouldRun) void this.#restartWithBackoff(program, exit, performance.now() - startedMs);
    });
    return program;
  }

  async #restartWithBackoff(previous: Program, exit: Exit, ranMs: number): Promise<void> {
    const outcome = describeExit(exit);
    if (ranMs > RESTART_MAX_MS) this.#backoff.reset();
    const pauseMs = this.#backoff.next();
    this.log.error(
      { command: formatCommand(this.#command), outcome, pauseMs },
      'the child process exited; restarting it',
    );
    this.#restartController = new AbortController();
    const { signal } = this.#restartController;
    const isReload = performance.now() - this.#signaledMs < SIGNAL_EXIT_MS;
    this.#signaledMs = Number.NEGATIVE_INFINITY;
    const isClean = exit.kind === 'exited' && exit.status === 0;
    if (!isReload) this.listener.onCrash?.({ outcome, isEarly: ranMs <= RESTART_MAX_MS, isClean });
    await Promise.all([sleep(pauseMs, signal), previous.allExited]);
    while (!signal.aborted && this.listener.mayRestart?.() === false) await sleep(RESTART_POLL_MS, signal);
    if (signal.aborted) return;
    const program = this.#start();
    this.hasRestarted = true;
    const hasEnded = await withTimeout(program.ended, RESTART_MAX_MS, signal);
    if (hasEnded === undefined && !signal.aborted) this.listener.onRecovery?.();
  }
}
