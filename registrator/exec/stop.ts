/**
 * Stops a wrapped command: drains the service, waits, and then signals the command. Each further stop signal skips a
 * step.
 */

import type { Logger } from '../../lib/host/log.ts';
import { StopRequests } from '../../lib/host/stop-requests.ts';
import { sleep } from '../../lib/host/wait.ts';

export interface StopParts {
  signal: (name: NodeJS.Signals) => void;
  /** Publishes that the service is draining. Resolves when the store has acknowledged it, or after a time limit. */
  drain: () => Promise<void>;
  drainMs: number;
  /** Milliseconds between the stop signal and SIGKILL; undefined: no SIGKILL. */
  killAfterMs: number | undefined;
  log: Logger;
}

export class Stop {
  readonly #parts: StopParts;
  readonly #hurry = new AbortController();
  readonly #requests = new StopRequests();
  #begun = false;
  #delivered = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(parts: StopParts) {
    this.#parts = parts;
  }

  get begun(): boolean {
    return this.#begun;
  }

  /** Called when the command has ended. */
  close(): void {
    clearTimeout(this.#timer);
    this.#hurry.abort();
  }

  /** The first signal starts the drain, the second ends it early, the third kills the command. */
  async signal(name: NodeJS.Signals): Promise<void> {
    const { log, drain, drainMs } = this.#parts;
    if (!this.#requests.isNew(name)) return;
    if (!this.#begun) {
      this.#begun = true;
      log.info({ signal: name, drainMs }, 'draining the service before stopping');
      await drain();
      await sleep(drainMs, this.#hurry.signal);
      if (!this.#hurry.signal.aborted) this.#deliver(name);
    } else if (!this.#delivered) {
      this.#hurry.abort();
      this.#deliver(name);
    } else {
      log.warn({ signal: name }, 'received another stop signal while the command is still running; killing it');
      this.#parts.signal('SIGKILL');
    }
  }

  #deliver(name: NodeJS.Signals): void {
    const { killAfterMs, log } = this.#parts;
    this.#delivered = true;
    this.#parts.signal(name);
    if (killAfterMs === undefined) return;
    this.#timer = setTimeout(() => {
      log.warn({ signal: name, killAfterMs }, 'the command did not exit within --kill-after; killing it');
      this.#parts.signal('SIGKILL');
    }, killAfterMs);
  }
}
