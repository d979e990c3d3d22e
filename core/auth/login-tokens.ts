/**
 * Tokens issued for password logins. They are replicated to every member, stored in the `auth` bucket, and included in
 * snapshots. Only their SHA-256 hashes are kept. This module has no clock: a token is invalidated by a log entry, a
 * change to its user, or the limit on the number of tokens.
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

/** At the limit, a new token evicts the least recently renewed token. */
export interface LoginTokensLimits {
  readonly total: number;
  /** Prevents one user from evicting other users' tokens. */
  readonly perUser: number;
}

/** A fleet that shares one user needs a token for each agent and renderer, and twice as many during a restart. */
export const TOKEN_LIMITS: LoginTokensLimits = { total: 50_000, perUser: 20_000 };
/** In effect until the agreed version reaches TOKEN_LIMITS_MIN_VERSION. */
export const INITIAL_TOKEN_LIMITS: LoginTokensLimits = { total: 20_000, perUser: 2_000 };

export class LoginTokens {
  /** All members must change the limits at the same log entry. */
  limits: LoginTokensLimits;
  #backend: Backend;
  /** Both maps are ordered by renewal, least recent first. */
  readonly #byHash = new Map<ByteString, LoginToken>();
  readonly #byUser = new Map<string, Map<ByteString, LoginToken>>();

  constructor(backend: Backend, limits: LoginTokensLimits = INITIAL_TOKEN_LIMITS) {
    this.#backend = backend;
    this.limits = limits;
  }

  /**
   * Loads all tokens from `backend` and uses that backend from then on. Throws a DATA_LOSS RosterError if a row is
   * corrupt.
   */
  restore(backend: Backend): void {
    const tokens: LoginToken[] = [];
    backend.scan('auth', PREFIX, PREFIX_END, (key, value) => {
      tokens.push(decodeToken(key.slice(PREFIX.length), value));
      return true;
    });
    tokens.sort((a, b) => a.renewed - b.renewed || a.place - b.place);
    this.#backend = backend;
    this.#byHash.clear();
    this.#byUser.clear();
    for (const token of tokens) this.#addToIndexes(token);
  }

  get size(): number {
    return this.#byHash.size;
  }

  /** Whether issuing another token to this user would evict an existing token. */
  isFull(user: string): boolean {
    return this.size >= this.limits.total || (this.#byUser.get(user)?.size ?? 0) >= this.limits.perUser;
  }

  get(hash: ByteString): LoginToken | undefined {
    return this.#byHash.get(hash);
  }

  /** Returns the tokens ordered by renewal, least recent first. Do not modify the tokens while iterating. */
  all(): Iterable<LoginToken> {
    return this.#byHash.values();
  }

  // ---- mutations, applied in log order; `index` is the entry's index

  add(hash: ByteString, user: string, index: number, credential?: ByteString): void {
    this.#remove(hash);
    this.#put({ hash, user, index, renewed: index, place: 0, ...(credential !== undefined && { credential }) });
    const userTokens = this.#byUser.get(user)!;
    if (userTokens.size > this.limits.perUser) this.#evictOldest(userTokens);
    if (this.#byHash.size > this.limits.total) this.#evictOldest(this.#byHash);
  }

  /** Renews the tokens that have been used. Ignores tokens that no longer exist. */
  renew(hashes: readonly ByteString[], index: number): void {
    let place = 0;
    for (const hash of hashes) {
      const token = this.#byHash.get(hash);
      if (token === undefined) continue;
      this.#remove(hash);
      this.#put({ ...token, renewed: index, place: place++ });
    }
  }

  revoke(hashes: readonly ByteString[]): void {
    for (const hash of hashes) this.#remove(hash);
  }

  revokeForUser(user: string): void {
    const tokens = this.#byUser.get(user);
    if (tokens !== undefined) this.revoke([...tokens.keys()]);
  }

  /** Revokes the tokens that were obtained with a credential rather than a password. */
  revokeDerived(): void {
    this.revoke([...this.all()].filter(({ credential }) => credential !== undefined).map(({ hash }) => hash));
  }

  revokeAll(): void {
    this.revoke([...this.#byHash.keys()]);
  }

  // ---- internals

  #put(token: LoginToken): void {
    this.#addToIndexes(token);
    this.#backend.put('auth', PREFIX + token.hash, encode(StoredToken, token));
  }

  #addToIndexes(token: LoginToken): void {
    this.#byHash.set(token.hash, token);
    const userTokens = this.#byUser.get(token.user);
    if (userTokens === undefined) this.#byUser.set(token.user, new Map([[token.hash, token]]));
    else userTokens.set(token.hash, token);
  }

  #evictOldest(tokens: ReadonlyMap<ByteString, LoginToken>): void {
    for (const hash of tokens.keys()) {
      this.#remove(hash);
      return;
    }
  }

  #remove(hash: ByteString): void {
    const token = this.#byHash.get(hash);
    if (token === undefined) return;
    this.#byHash.delete(hash);
    const userTokens = this.#byUser.get(token.user)!;
    userTokens.delete(hash);
    if (userTokens.size === 0) this.#byUser.delete(token.user);
    this.#backend.delete('auth', PREFIX + hash);
  }
}

function decodeToken(hash: ByteString, value: Uint8Array): LoginToken {
  try {
    if (hash.length === TOKEN_HASH_BYTES) return { hash, ...decode(StoredToken, value) };
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
  }
  throw otherError(GrpcStatus.DATA_LOSS, 'the store is damaged: corrupt token record');
}
