/** Counts the blocking queries of an agent, so that they never use up the connections that registrations need. */
import type { ServerResponse } from 'node:http';
import type { Context } from 'hono';
import { readConnectionBudget } from '../../../../lib/host/descriptors.ts';
import { onAbort } from '../../../../lib/host/wait.ts';
import { Refusal } from '../../../request-error.ts';
import { Pacer } from '../../http/pacer.ts';

/** Limit on the queries that wait for a change at the same time: more than the programs of a host need. */
export const WAITING_MAX = 5_000;
/** With a low limit on file descriptors, the other connections are for registrations and heartbeats. */
const WAITING_SHARE = 0.8;

export class Waits {
  /** Shared by all reads of the agent. */
  readonly pacer = new Pacer();
  readonly max = Math.min(WAITING_MAX, Math.floor(readConnectionBudget() * WAITING_SHARE));
  #count = 0;

  /** Runs `wait`. Rejects with a {@link Refusal} if too many others wait. */
  async during<T>(wait: () => Promise<T>): Promise<T> {
    if (this.#count >= this.max) {
      throw new Refusal(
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
const outgoingOf = ({ env }: Context): ServerResponse | undefined => env?.outgoing;

export function isClientGone(context: Context): boolean {
  return outgoingOf(context)?.destroyed ?? context.req.raw.signal.aborted;
}

/** Also calls `listener` after the response has been sent. */
export function onClientGone(context: Context, listener: () => void): void {
  const outgoing = outgoingOf(context);
  if (outgoing === undefined) onAbort(context.req.raw.signal, listener);
  else if (outgoing.destroyed) listener();
  else outgoing.on('close', listener);
}

/** Fires when the client is gone. `context.req.raw` has such a signal, too, but costs more than most answers. */
export function clientGone(context: Context): AbortSignal {
  const gone = new AbortController();
  onClientGone(context, () => gone.abort());
  return gone.signal;
}
