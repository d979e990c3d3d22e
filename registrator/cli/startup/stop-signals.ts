/** Handles stop signals for the agent and for one-shot commands. */

import {
  exitCodeOf,
  onStopRequest,
  SAME_REQUEST_MS,
  type Signals,
  stopSignals,
} from '../../../lib/host/stop-requests.ts';

export type { Signals };

/** Stops the agent and hands its registrations over to the next agent process. */
export const RESTART_SIGNAL: NodeJS.Signals = 'SIGUSR2';

/**
 * The first signal stops the agent, and the second ends a drain early. The handlers are then removed, so that a third
 * signal kills the process.
 */
export class StopSignals {
  #forget = (): void => {};
  readonly #second = new AbortController();
  readonly first: Promise<NodeJS.Signals>;

  /** `extraSignals` lists signals to handle in addition to the standard stop signals. */
  constructor(signals: Signals, more: readonly NodeJS.Signals[] = []) {
    this.first = new Promise((resolve) => {
      const stop = (count: number, name: NodeJS.Signals) => {
        resolve(name);
        if (count === 1) return;
        this.#second.abort();
        // A duplicate delivery of this signal must not count as a third request.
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
 * Runs a one-shot command. A signal aborts it with the exit code that shells expect, even if the engine or the store is
 * unresponsive.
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
