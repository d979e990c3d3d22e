/** A caller that has presented a token, and its permissions in the store. */

import type { Client } from '../../../../client/etcd/client.ts';
import { watchCredential } from '../../../../client/etcd/credential-watch.ts';
import { CredentialCalls } from '../../../../client/etcd/credentials.ts';
import type { CallOptions, DelegatedCall } from '../../../../client/kv/api.ts';
import { ignoreDenial } from '../../../../client/kv/denial.ts';
import { absent, del, get, present } from '../../../../client/kv/txn.ts';
import { isPermanent, RosterError, rosterError } from '../../../../core/errors.ts';
import type { RequestOp } from '../../../../core/wire/messages.ts';
import { RequestError } from '../../../request-error.ts';
import { type KeySelector, packOps, toTarget } from './transactions.ts';

export interface KeyAccess {
  readonly span: KeySelector;
  readonly writes: boolean;
}

export class Caller {
  /** Identical for all of a user's passwords and JWTs. Unverified until the store has accepted a request. */
  readonly id: string;
  readonly #client: Client;
  readonly #onRevoked: ((rejection: RequestError) => void) | undefined;
  /** The error from the store's most recent rejection of the token. Cleared once the token is accepted. */
  #rejection: RequestError | undefined;
  /** When the API token expires: 0 if never, and undefined until the store has answered. */
  #expiresMs: number | undefined;
  #isWatched = false;

  /**
   * `client` must use the caller's credentials. With `onRevoked`, the caller keeps a stream to the store open, so that it
   * learns of a revocation between requests.
   */
  constructor(id: string, client: Client, onRevoked?: (rejection: RequestError) => void) {
    this.id = id;
    this.#client = client;
    this.#onRevoked = onRevoked;
  }

  /**
   * Call options that attribute the agent's write to this caller. The caller cannot perform the write itself, because
   * its permissions do not cover flags, locks and sessions.
   */
  get attribution(): DelegatedCall {
    return { authorToken: this.#client.token };
  }

  get isRejected(): boolean {
    return this.#rejection !== undefined;
  }

  get knowsExpiry(): boolean {
    return this.#expiresMs !== undefined;
  }

  /**
   * Checks that an API token is still valid, which costs no Raft entry. If the store is unreachable, relies on the expiry
   * and the last answer. Rejects with a {@link RequestError} otherwise.
   */
  async verifyApiToken(options: CallOptions): Promise<void> {
    try {
      const { credential } = await new CredentialCalls(this.#client).identify(options);
      this.#expiresMs = credential?.expires_ms ?? 0;
      this.#accept();
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (isPermanent(error)) this.#reject(error);
      this.checkLastAnswer();
    }
  }

  /** @throws RequestError if the token is known to be invalid */
  checkLastAnswer(): void {
    if (this.#expiresMs && Date.now() >= this.#expiresMs) this.#reject(rosterError('TokenExpired'));
    if (this.#rejection !== undefined) throw this.#rejection;
  }

  #accept(): void {
    this.#rejection = undefined;
    if (this.#isWatched || this.#onRevoked === undefined) return;
    this.#isWatched = true;
    watchCredential(this.#client, (error) => {
      this.#isWatched = false;
      this.#onRevoked?.(this.#reject(error));
    });
  }

  #reject({ message }: RosterError): RequestError {
    this.#rejection = new RequestError(403, `ACL not found: ${message}`);
    return this.#rejection;
  }

  close(): void {
    this.#client.close();
  }

  /**
   * Tests permissions with a no-op transaction: the store checks permissions even when the comparison fails. If
   * `accesses` is empty, only verifies the token. Rejects with a {@link RequestError} if the token is invalid.
   */
  async isAllowed(accesses: readonly KeyAccess[], options?: CallOptions): Promise<boolean> {
    const success = packOps(accesses.map(toRequestOp), 2);
    if (success === undefined) throw new RequestError(413, 'Transaction contains too many operations for the store');
    const compare = accesses.slice(0, 1).flatMap(({ span: { key } }) => [absent(key), present(key)]);
    try {
      const response = await this.#client.txn({ compare, success }, options).catch(ignoreDenial);
      this.#accept();
      return response !== undefined;
    } catch (error) {
      if (!(error instanceof RosterError) || error.kind !== 'refused') throw error;
      // "Too many requests" does not imply an invalid token, but the store also returns it after repeated wrong
      // passwords.
      if (isPermanent(error)) this.#reject(error);
      throw this.#rejection ?? error;
    }
  }

  /** @throws RequestError if the token is invalid or permission is denied */
  async check(accesses: readonly KeyAccess[], options?: CallOptions): Promise<void> {
    if (!(await this.isAllowed(accesses, options))) throw new RequestError(403, 'Permission denied');
  }
}

export function keyAccess(key: string, writes: boolean): KeyAccess {
  return { span: { key, isPrefix: false }, writes };
}

export function prefixAccess(key: string, writes: boolean): KeyAccess {
  return { span: { key, isPrefix: true }, writes };
}

/** Uses a delete to test write permission because, unlike puts, deletes may overlap within a transaction. */
function toRequestOp({ span, writes }: KeyAccess): RequestOp {
  return writes ? del(toTarget(span)) : get(toTarget(span), { count_only: true });
}
