/** Handles stop signals for the agent and for one-shot commands. */

import {
  listStopSignals,
  onStopRequest,
  SIGNAL_DEBOUNCE_MS,
  type Signals,
  signalToExitCode,
} from '../../../lib/process/stop-requests.ts';

export type { Signals };

/** Stops the agent and hands its registrations over to the next agent process. */
export const RESTART_SIGNAL: NodeJS.Signals = 'SIGUSR2';

/**
 * The first signal stops the agent, and the second ends a drain early. The handlers are then removed, so that a third
 * signal kills the process.
 */
export class StopSignals {
  #removeHandlers = (): void => {};
  readonly #secondSignalController = new AbortController();
  readonly firstSignal: Promise<NodeJS.Signals>;

  /** `extraSignals` lists signals to handle in addition to the standard stop signals. */
  constructor(signals: Signals, extraSignals: readonly NodeJS.Signals[] = []) {
    this.firstSignal = new Promise((resolve) => {
      const stop = (count: number, name: NodeJS.Signals) => {
        resolve(name);
        if (count === 1) return;
        this.#secondSignalController.abort();
        // A duplicate delivery of this signal must not count as a third request.
        setTimeout(() => this.dispose(), SIGNAL_DEBOUNCE_MS).unref();
      };
      this.#removeHandlers = onStopRequest(stop, { signals, names: [...listStopSignals(), ...extraSignals] });
    });
  }

  get secondSignal(): AbortSignal {
    return this.#secondSignalController.signal;
  }

  dispose(): void {
    this.#removeHandlers();
  }
}

/**
 * Runs a one-shot command. A signal aborts it with the exit code that shells expect, even if the engine or the store is
 * unresponsive.
 */
export async function runUntilSignal(signals: Signals, run: (signal: AbortSignal) => Promise<number>): Promise<number> {
  const stop = new StopSignals(signals);
  const abort = new AbortController();
  const stopped = stop.firstSignal.then((name) => {
    abort.abort();
    return signalToExitCode(name);
  });
  try {
    return await Promise.race([run(abort.signal), stopped]);
  } finally {
    stop.dispose();
  }
}
