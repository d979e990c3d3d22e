/** Authorizes KV and session requests. Anonymous requests can write only if the agent allows it. */
import type { Context } from 'hono';
import { RequestError } from '../../../request-error.ts';
import type { Caller, KeyAccess } from '../access/caller.ts';
import type { CallerCache } from '../access/callers.ts';

export class KvAccess {
  readonly #callers: CallerCache;
  readonly #allowsAnonymousWrites: boolean;

  constructor(callers: CallerCache, allowsAnonymousWrites: boolean) {
    this.#callers = callers;
    this.#allowsAnonymousWrites = allowsAnonymousWrites;
  }

  /**
   * Returns undefined for an anonymous request.
   * @throws RequestError if the request is not authorized
   */
  async check(context: Context, accesses: readonly KeyAccess[]): Promise<Caller | undefined> {
    const caller = await this.#callers.check(context, accesses);
    if (caller === undefined && accesses.some(({ writes }) => writes)) this.#checkAnonymousWrite();
    return caller;
  }

  /** Like {@link check}, for a write that does not target a key. */
  async checkWriter(context: Context): Promise<Caller | undefined> {
    const caller = await this.#callers.check(context, []);
    if (caller === undefined) this.#checkAnonymousWrite();
    return caller;
  }

  #checkAnonymousWrite(): void {
    if (this.#allowsAnonymousWrites) return;
    throw new RequestError(
      403,
      'Permission denied: the Consul KV API is read-only without credentials; to allow unauthenticated writes, ' +
        'start the agent with --consul-kv-writes',
    );
  }
}
