/**
 * Runs a service as a child process (`exec_cmd`). Starts it when its files exist, signals or restarts it for a reload,
 * and restarts it when it exits. The child writes to the output of the renderer.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { type Command, type CommandResult, commandText } from '../../lib/process/command.ts';
import { type Logger, messageOf, silentLogger } from '../../lib/host/log.ts';
import { killGroup, noteEnded, noteStarted } from '../../lib/process/process-groups.ts';

/**
 * Delay before a child that has exited is restarted; doubles from the minimum to the maximum. It starts again from the
 * minimum if the child ran for longer than the maximum.
 */
export const RESTART_MIN_MS = 500;
export const RESTART_MAX_MS = 30_000;
/** Delay between SIGTERM and SIGKILL. */
export const STOP_TIMEOUT_MS = 30_000;

/** A child that exits this soon after the reload signal is taken to restart in order to load its files. */
const SIGNAL_EXIT_MS = 10_000;

export class SupervisedChild {
  readonly #command: Command;
  /** Signal for a reload; if undefined, a reload restarts the child. */
  readonly #signal: NodeJS.Signals | undefined;
  log: Logger = silentLogger;
  onCrash: (outcome: string) => void = () => {};
  #signalledMs = Number.NEGATIVE_INFINITY;
  #child: ChildProcess | undefined;
  #gone: Promise<void> = Promise.resolve();
  #wanted = false;
  #timer: NodeJS.Timeout | undefined;
  #pauseMs = RESTART_MIN_MS;

  constructor(command: Command, signal: NodeJS.Signals | undefined) {
    this.#command = command;
    this.#signal = signal;
  }

  /** Whether the child was started and is restarted when it exits. */
  get started(): boolean {
    return this.#wanted;
  }

  /** Starts the child, or makes it load its new files. Never rejects. */
  async reload(): Promise<CommandResult> {
    const child = this.#child;
    if (child !== undefined && this.#signal !== undefined) {
      child.kill(this.#signal);
      this.#signalledMs = performance.now();
      return { ok: true, outcome: 'signalled', output: '' };
    }
    await this.stop();
    this.#wanted = true;
    try {
      await this.#start();
      return { ok: true, outcome: 'started', output: '' };
    } catch (error) {
      this.#wanted = false;
      return { ok: false, outcome: `cannot start: ${messageOf(error)}`, output: '' };
    }
  }

  /** Sends SIGTERM to the process group of the child, and SIGKILL if it does not exit in time. */
  async stop(): Promise<void> {
    this.#wanted = false;
    clearTimeout(this.#timer);
    const child = this.#child;
    if (child === undefined) return;
    killGroup(child, 'SIGTERM');
    const timer = setTimeout(() => killGroup(child, 'SIGKILL'), STOP_TIMEOUT_MS);
    await this.#gone;
    clearTimeout(timer);
  }

  #start(): Promise<void> {
    const [program = '', ...args] =
      typeof this.#command === 'string' ? ['/bin/sh', '-c', this.#command] : this.#command;
    const child = spawn(program, args, { stdio: ['ignore', 'inherit', 'inherit'], detached: true });
    const startedMs = performance.now();
    this.#gone = new Promise((resolve) => {
      child.once('exit', (code, signal) => {
        this.#child = undefined;
        noteEnded(child);
        resolve();
        if (this.#wanted) this.#startAgain(signal ?? `exit status ${code}`, performance.now() - startedMs);
      });
    });
    return new Promise((resolve, reject) => {
      child.once('error', reject);
      child.once('spawn', () => {
        this.#child = child;
        noteStarted(child);
        this.log.info({ command: commandText(this.#command), pid: child.pid }, 'started');
        resolve();
      });
    });
  }

  #startAgain(outcome: string, ranMs: number): void {
    if (ranMs > RESTART_MAX_MS) this.#pauseMs = RESTART_MIN_MS;
    const pauseMs = this.#pauseMs;
    this.#pauseMs = Math.min(pauseMs * 2, RESTART_MAX_MS);
    this.log.error(
      { command: commandText(this.#command), outcome, pauseMs },
      'the child process exited; restarting it',
    );
    this.#timer = setTimeout(() => {
      this.#start().catch((error: unknown) => this.#startAgain(messageOf(error), 0));
    }, pauseMs);
    const isReload = performance.now() - this.#signalledMs < SIGNAL_EXIT_MS;
    this.#signalledMs = Number.NEGATIVE_INFINITY;
    if (!isReload) this.onCrash(outcome);
  }
}
