/** Handles the signals that stop a process, for the agent and for commands that end by themselves. */

import {
  exitCodeOf,
  onStopRequest,
  SAME_REQUEST_MS,
  type Signals,
  stopSignals,
} from '../../../lib/host/stop-requests.ts';

export type { Signals };

/** Stops the agent and leaves its registrations to the next agent process. */
export const RESTART_SIGNAL: NodeJS.Signals = 'SIGUSR2';

/**
 * The first request stops the agent, the second ends a drain early. Then the handlers are removed, so that a third one
 * ends the process.
 */
export class StopSignals {
  #forget = (): void => {};
  readonly #second = new AbortController();
  readonly first: Promise<NodeJS.Signals>;

  /** `more` lists signals that count in addition to the usual ones. */
  constructor(signals: Signals, more: readonly NodeJS.Signals[] = []) {
    this.first = new Promise((resolve) => {
      const stop = (count: number, name: NodeJS.Signals) => {
        resolve(name);
        if (count === 1) return;
        this.#second.abort();
        // The signal may be repeated, which is no third request.
        setTimeout(() => this.forget(), SAME_REQUEST_MS).unref();
      };
      this.#forget = onStopRequest(stop, { signals, names: [...stopSignals(), ...more] });
    });
  }

  get second(): AbortSignal {
    return this.#second.signal;
  }

  forget(): void {
    this.#forget();
  }
}

/**
 * Runs a command that ends by itself. A signal aborts it and gives the exit status that shells expect, also while an
 * engine or a store does not answer.
 */
export async function untilSignal(signals: Signals, run: (signal: AbortSignal) => Promise<number>): Promise<number> {
  const stop = new StopSignals(signals);
  const abort = new AbortController();
  const stopped = stop.first.then((name) => {
    abort.abort();
    return exitCodeOf(name);
  });
  try {
    return await Promise.race([run(abort.signal), stopped]);
  } finally {
    stop.forget();
  }
}
