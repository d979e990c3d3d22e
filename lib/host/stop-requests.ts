/** Requests to stop a program, as signals of people, terminals and service managers. */
import { constants } from 'node:os';

/**
 * A signal that is repeated within this time, in milliseconds, is the same request: npm and `timeout` send one again that
 * the terminal, or they themselves, have sent to the whole process group.
 */
export const SAME_REQUEST_MS = 1_000;

export type Signals = Pick<NodeJS.EventEmitter, 'on' | 'off'>;

/** Tells new requests from repeated signals. */
export class StopRequests {
  #last: { readonly name: NodeJS.Signals; readonly atMs: number } | undefined;

  /** Whether this signal is a request of its own, given when it has arrived. */
  isNew(name: NodeJS.Signals, atMs = performance.now()): boolean {
    const isRepeated = this.#last?.name === name && atMs - this.#last.atMs < SAME_REQUEST_MS;
    if (!isRepeated) this.#last = { name, atMs };
    return !isRepeated;
  }
}

/**
 * The signals that end a program. SIGHUP is one of them in a terminal, which is then gone; it tells a service to read its
 * configuration again.
 */
export function stopSignals(isInTerminal = process.stderr.isTTY): readonly NodeJS.Signals[] {
  return isInTerminal ? ['SIGTERM', 'SIGINT', 'SIGHUP'] : ['SIGTERM', 'SIGINT'];
}

/** The exit code that shells expect of a program which a signal has ended. */
export function exitCodeOf(name: NodeJS.Signals): number {
  return 128 + constants.signals[name];
}

/** Calls `listener` with the number of each request, from 1 on. Returns a function that stops listening. */
export function onStopRequest(
  listener: (count: number, name: NodeJS.Signals) => void,
  { signals = process, names = stopSignals() }: { signals?: Signals; names?: readonly NodeJS.Signals[] } = {},
): () => void {
  const requests = new StopRequests();
  let count = 0;
  const forget = names.map((name) => {
    const handler = (): void => {
      if (requests.isNew(name)) listener(++count, name);
    };
    signals.on(name, handler);
    return () => signals.off(name, handler);
  });
  return () => {
    for (const one of forget) one();
  };
}
