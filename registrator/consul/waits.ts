/** Counts the blocking queries of an agent, so that they never use up the connections that registrations need. */
import type { ServerResponse } from 'node:http';
import type { Context } from 'hono';
import { Refusal } from '../api/refusal.ts';

/** Limit on the queries that wait for a change at the same time: more than the programs of a host need. */
export const WAITING_MAX = 5_000;

export class Waits {
  #count = 0;

  /** Runs `wait`. Rejects with a {@link Refusal} if too many others wait. */
  async during<T>(wait: () => Promise<T>): Promise<T> {
    if (this.#count >= WAITING_MAX) {
      throw new Refusal(
        429,
        `this agent has reached the limit of ${WAITING_MAX} concurrent blocking queries; try again without ?index`,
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

/** Fires when the client is gone. `context.req.raw` has such a signal, too, but costs more than most answers. */
export function clientGone({ env, req }: Context): AbortSignal {
  const { outgoing } = Object(env) as { outgoing?: ServerResponse };
  if (outgoing === undefined) return req.raw.signal;
  const gone = new AbortController();
  outgoing.once('close', () => gone.abort());
  return gone.signal;
}
