/** Limits the agent's blocking queries so that they never exhaust the connections needed for registrations. */
import type { ServerResponse } from 'node:http';
import type { Context } from 'hono';
import { onAbort } from '../../../../lib/async/wait.ts';
import { readConnectionBudget } from '../../../../lib/host/descriptor-limit.ts';
import { RequestError } from '../../../request-error.ts';
import { Pacer } from '../../http/pacer.ts';

/** Maximum number of concurrent blocking queries. This is more than the applications on one host need. */
export const BLOCKING_QUERIES_MAX = 5_000;
/**
 * Fraction of the connection budget available to blocking queries. The rest is reserved for registrations and
 * heartbeats, which matters when the file descriptor limit is low.
 */
const BLOCKING_QUERY_SHARE = 0.8;

export class BlockingQueryLimiter {
  /** Shared by all reads that the agent serves. */
  readonly pacer = new Pacer();
  readonly max = Math.min(BLOCKING_QUERIES_MAX, Math.floor(readConnectionBudget() * BLOCKING_QUERY_SHARE));
  #count = 0;

  /** Runs `wait`. Rejects with a {@link RequestError} if too many queries are already blocked. */
  async run<T>(wait: () => Promise<T>): Promise<T> {
    if (this.#count >= this.max) {
      throw new RequestError(
        429,
        `this agent has reached the limit of ${this.max} concurrent blocking queries; try again without ?index`,
      );
    }
    this.#count++;
    try {
      return await wait();
    } finally {
      this.#count--;
    }
  }
}

/** Undefined for a request that did not come from a socket. */
const getServerResponse = ({ env }: Context): ServerResponse | undefined => env?.outgoing;

export function isClientGone(context: Context): boolean {
  return getServerResponse(context)?.destroyed ?? context.req.raw.signal.aborted;
}

/** Calls `listener` when the client disconnects or the response has been sent. */
export function onClientGone(context: Context, listener: () => void): void {
  const outgoing = getServerResponse(context);
  if (outgoing === undefined) onAbort(context.req.raw.signal, listener);
  else if (outgoing.destroyed) listener();
  else outgoing.on('close', listener);
}

/**
 * Returns a signal that aborts when the client disconnects. `context.req.raw` also has one, but accessing it costs more
 * than serving most requests.
 */
export function createDisconnectSignal(context: Context): AbortSignal {
  const controller = new AbortController();
  onClientGone(context, () => controller.abort());
  return controller.signal;
}
