/**
 * The tokens issued for passwords, replicated to every member, stored in the bucket `auth` and included in snapshots.
 * Only their SHA-256 is kept. There is no clock here: a token ends by a log entry, a change of its user, or the limit
 * on their number.
 */
import { GrpcStatus, otherError, RosterError } from '../errors.ts';
import type { Backend } from '../mvcc/backend.ts';
import type { ByteString } from '../util/bytes.ts';
import { decode, encode } from '../wire/binary.ts';
import { StoredToken } from '../wire/stored.ts';

/** Length of a token's hash in bytes. */
export const TOKEN_HASH_BYTES = 32;

const PREFIX = 'token/';
const PREFIX_END = 'token0';

export interface LoginToken extends Readonly<StoredToken> {
  readonly hash: ByteString;
}

/** One more token ends the one that was renewed longest ago. */
export interface LoginTokensLimits {
  readonly total: number;
  /** So that no user can displace the tokens of others. */
  readonly perUser: number;
}

/** A fleet that shares one user needs a token for each agent and renderer, and twice as many while it restarts. */
export const TOKEN_LIMITS: LoginTokensLimits = { total: 50_000, perUser: 20_000 };
export const TOKEN_LIMITS_SINCE = '0.3.0';
export const FORMER_TOKEN_LIMITS: LoginTokensLimits = { total: 20_000, perUser: 2_000 };

export class LoginTokens {
  /** All members must change them at the same log entry. */
  limits: LoginTokensLimits;
  #backend: Backend;
  /** Both in the order of renewal, longest ago first. */
  readonly #byHash = new Map<ByteString, LoginToken>();
  readonly #byUser = new Map<string, Map<ByteString, LoginToken>>();

  constructor(backend: Backend, limits: LoginTokensLimits = FORMER_TOKEN_LIMITS) {
    this.#backend = backend;
    this.limits = limits;
  }

  /**
   * Loads all tokens from `backend`, which is used from now on. Throws a RosterError DATA_LOSS when a row is damaged.
   */
  restore(backend: Backend): void {
    const tokens: LoginToken[] = [];
    backend.scan('auth', PREFIX, PREFIX_END, (key, value) => {
      tokens.push(readToken(key.slice(PREFIX.length), value));
      return true;
    });
    tokens.sort((a, b) => a.renewed - b.renewed || a.place - b.place);
    this.#backend = backend;
    this.#byHash.clear();
    this.#byUser.clear();
    for (const token of tokens) this.#keep(token);
  }

  get size(): number {
    return this.#byHash.size;
  }

  /** Whether another token for this user would end an earlier one. */
  isFull(user: string): boolean {
    return this.size >= this.limits.total || (this.#byUser.get(user)?.size ?? 0) >= this.limits.perUser;
  }

  get(hash: ByteString): LoginToken | undefined {
    return this.#byHash.get(hash);
  }

  /** In the order of renewal, longest ago first. The tokens must not change during the iteration. */
  all(): Iterable<LoginToken> {
    return this.#byHash.values();
  }

  // ---- changes, in the order of the log; `index` is that of the entry

  add(hash: ByteString, user: string, index: number): void {
    this.#remove(hash);
    this.#put({ hash, user, index, renewed: index, place: 0 });
    const ofUser = this.#byUser.get(user)!;
    if (ofUser.size > this.limits.perUser) this.#removeFirst(ofUser);
    if (this.#byHash.size > this.limits.total) this.#removeFirst(this.#byHash);
  }

  /** Renews used tokens. Tokens that no longer exist are ignored. */
  renew(hashes: readonly ByteString[], index: number): void {
    let place = 0;
    for (const hash of hashes) {
      const token = this.#byHash.get(hash);
      if (token === undefined) continue;
      this.#remove(hash);
      this.#put({ ...token, renewed: index, place: place++ });
    }
  }

  end(hashes: readonly ByteString[]): void {
    for (const hash of hashes) this.#remove(hash);
  }

  endOf(user: string): void {
    const tokens = this.#byUser.get(user);
    if (tokens !== undefined) this.end([...tokens.keys()]);
  }

  endAll(): void {
    this.end([...this.#byHash.keys()]);
  }

  // ---- internals

  #put(token: LoginToken): void {
    const { hash, user, index, renewed, place } = token;
    this.#keep(token);
    this.#backend.put('auth', PREFIX + hash, encode(StoredToken, { user, index, renewed, place }));
  }

  #keep(token: LoginToken): void {
    this.#byHash.set(token.hash, token);
    const ofUser = this.#byUser.get(token.user);
    if (ofUser === undefined) this.#byUser.set(token.user, new Map([[token.hash, token]]));
    else ofUser.set(token.hash, token);
  }

  #removeFirst(tokens: ReadonlyMap<ByteString, LoginToken>): void {
    for (const hash of tokens.keys()) {
      this.#remove(hash);
      return;
    }
  }

  #remove(hash: ByteString): void {
    const token = this.#byHash.get(hash);
    if (token === undefined) return;
    this.#byHash.delete(hash);
    const ofUser = this.#byUser.get(token.user)!;
    ofUser.delete(hash);
    if (ofUser.size === 0) this.#byUser.delete(token.user);
    this.#backend.delete('auth', PREFIX + hash);
  }
}

function readToken(hash: ByteString, value: Uint8Array): LoginToken {
  try {
    if (hash.length === TOKEN_HASH_BYTES) return { hash, ...decode(StoredToken, value) };
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
  }
  throw otherError(GrpcStatus.DATA_LOSS, 'the store is damaged: corrupt token record');
}
