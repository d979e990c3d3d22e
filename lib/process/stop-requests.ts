/** Handles shutdown signals from users, terminals and service managers. */
import { constants } from 'node:os';

/**
 * A signal repeated within this many milliseconds counts as the same request: npm and `timeout` forward a signal that
 * the terminal, or they themselves, already sent to the whole process group.
 */
export const SIGNAL_DEBOUNCE_MS = 1_000;

export type Signals = Pick<NodeJS.EventEmitter, 'on' | 'off'>;

/** Distinguishes new stop requests from repeated signals. */
export class StopSignalDebouncer {
  #lastSignal: { readonly name: NodeJS.Signals; readonly atMs: number } | undefined;

  /** Whether a signal that arrived at `atMs` is a new request. */
  isNew(name: NodeJS.Signals, atMs = performance.now()): boolean {
    const isRepeated = this.#lastSignal?.name === name && atMs - this.#lastSignal.atMs < SIGNAL_DEBOUNCE_MS;
    if (!isRepeated) this.#lastSignal = { name, atMs };
    return !isRepeated;
  }
}

/**
 * Returns the signals that stop the process. In a terminal, SIGHUP means that the terminal has closed, so it is
 * included. For a service, SIGHUP requests a configuration reload.
 */
export function listStopSignals(isInTerminal = process.stderr.isTTY): readonly NodeJS.Signals[] {
  return isInTerminal ? ['SIGTERM', 'SIGINT', 'SIGHUP'] : ['SIGTERM', 'SIGINT'];
}

/** Returns the exit code that shells expect from a process terminated by a signal. */
export function signalToExitCode(name: NodeJS.Signals): number {
  return 128 + constants.signals[name];
}

/** Calls `listener` with the count of stop requests so far, starting at 1. Returns a function that stops listening. */
export function onStopRequest(
  listener: (count: number, name: NodeJS.Signals) => void,
  { signals = process, names = listStopSignals() }: { signals?: Signals; names?: readonly NodeJS.Signals[] } = {},
): () => void {
  const requests = new StopSignalDebouncer();
  let count = 0;
  const removers = names.map((name) => {
    const handler = (): void => {
      if (requests.isNew(name)) listener(++count, name);
    };
    signals.on(name, handler);
    return () => signals.off(name, handler);
  });
  return () => {
    for (const remove of removers) remove();
  };
}
