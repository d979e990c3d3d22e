/**
 * Stops a wrapped command: drains the service, and then signals the command. Each additional stop signal skips a
 * step.
 */

import type { Logger } from '../lib/log/log.ts';
import { type Program, STOP_TIMEOUT_MS } from '../lib/process/program.ts';
import { StopSignalDebouncer } from '../lib/process/stop-requests.ts';

export interface StopOptions {
  program: Program;
  /** Drains the service until `skip` aborts at the latest. Undefined if there is no service. */
  drain: ((skip: AbortSignal) => Promise<void>) | undefined;
  /** Replaces SIGTERM. Default: the signal on which each process finishes its work. */
  stopSignal?: NodeJS.Signals | undefined;
  /** Delay between the stop signal and SIGKILL. If undefined, SIGKILL is never sent. */
  killAfterMs: number | undefined;
  log: Logger;
  onBegin(): void;
}

export class StopSequence {
  readonly #options: StopOptions;
  readonly #skipDrain = new AbortController();
  readonly #requests = new StopSignalDebouncer();
  #hasStarted = false;
  #isStopRequested = false;
  #isSignalDelivered = false;

  constructor(options: StopOptions) {
    this.#options = options;
  }

  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  /** Called after the command exits. */
  close(): void {
    this.#skipDrain.abort();
  }

  restart(): Promise<void> {
    return this.#begin('SIGTERM', this.#options.killAfterMs ?? STOP_TIMEOUT_MS);
  }

  /**
   * The first signal starts the drain, or joins a restart's drain. The second cuts the drain short, and the third kills
   * the command.
   */
  async signal(name: NodeJS.Signals): Promise<void> {
    const { program, log, killAfterMs } = this.#options;
    if (!this.#requests.isNew(name)) return;
    if (!this.#isStopRequested) {
      this.#isStopRequested = true;
      await this.#begin(name, killAfterMs);
    } else if (!this.#isSignalDelivered) {
      this.#skipDrain.abort();
      this.#deliver(name, killAfterMs);
    } else {
      log.warn({ signal: name }, 'received another stop signal while the command is still running; killing it');
      program.kill();
    }
  }

  async #begin(name: NodeJS.Signals, killAfterMs: number | undefined): Promise<void> {
    if (this.#hasStarted) return;
    this.#hasStarted = true;
    this.#options.onBegin();
    if (this.#options.drain !== undefined) await this.#options.drain(this.#skipDrain.signal);
    if (!this.#skipDrain.signal.aborted) this.#deliver(name, killAfterMs);
  }

  #deliver(name: NodeJS.Signals, killAfterMs: number | undefined): void {
    this.#isSignalDelivered = true;
    const { program, stopSignal } = this.#options;
    program.stop(name === 'SIGTERM' ? stopSignal : name, killAfterMs);
  }
}
