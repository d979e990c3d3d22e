/**
 * JSON Web Tokens (RFC 7519) in etcd's format, with the claims `username`, `revision` and `exp`. All members share the
 * key, so tokens do not need to be stored. Tokens issued at an older auth revision are invalid.
 *
 * A token obtained with a credential has the claims `sub`, `credential` and `exp` instead, so that etcd and older
 * versions, which could not enforce its revocation, reject it.
 */
import type { KeyObject } from 'node:crypto';
import type { JWTPayload, JWTVerifyResult } from 'jose';
import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { KnownUser, Tokens } from './tokens.ts';

/** Maximum number of cached tokens. A cached token's signature is not verified again. */
export const CACHED_TOKENS_MAX = 4096;

export interface JwtOptions {
  /** The only algorithm that is accepted, such as `RS256`. */
  readonly method: string;
  /** If undefined, this member only verifies tokens issued by a third party. */
  readonly signKey: KeyObject | undefined;
  readonly verifyKey: KeyObject;
  readonly ttlSeconds: number;
}

interface VerifiedToken {
  /** Undefined if the token was revoked on this member. */
  readonly identity: KnownUser | undefined;
  /** Unix time in seconds, or Infinity if the token never expires. */
  readonly expiresAt: number;
}

export class JwtTokens implements Tokens {
  readonly #options: JwtOptions;
  /** Oldest first. */
  readonly #verifiedTokens = new Map<string, VerifiedToken>();

  constructor(options: JwtOptions) {
    this.#options = options;
  }

  identify(token: string, done: (identity: KnownUser | undefined) => void): void {
    const cached = this.#verifiedTokens.get(token);
    if (cached !== undefined) {
      const valid = cached.expiresAt > nowSeconds();
      if (!valid) this.#verifiedTokens.delete(token);
      done(valid ? cached.identity : undefined);
      return;
    }
    void forwardToCallback(this.#verify(token), (verified) =>
      done(verified instanceof Error ? undefined : this.#acceptClaims(token, verified.payload)),
    );
  }

  issue(user: string, revision: number, done: (token: string | RosterError) => void, credential?: ByteString): void {
    const { signKey, ttlSeconds } = this.#options;
    if (signKey === undefined) {
      done(otherError(GrpcStatus.UNKNOWN, 'auth: token signing attempted with verify-only key'));
      return;
    }
    const exp = nowSeconds() + ttlSeconds;
    const claims =
      credential === undefined
        ? { username: user, revision, exp }
        : { sub: user, credential: Buffer.from(credential, 'latin1').toString('base64url'), exp };
    void forwardToCallback(this.#sign(claims, signKey), (token) => {
      if (token instanceof Error)
        done(otherError(GrpcStatus.INTERNAL, 'cannot sign the authentication token', { cause: token }));
      else done(token);
    });
  }

  end(token: string, done: () => void): void {
    this.identify(token, () => {
      const cached = this.#verifiedTokens.get(token);
      if (cached !== undefined) this.#verifiedTokens.set(token, { ...cached, identity: undefined });
      done();
    });
  }

  start(): void {}

  close(): void {}

  async #verify(token: string): Promise<JWTVerifyResult> {
    const { jwtVerify } = await loadJose();
    return jwtVerify(token, this.#options.verifyKey, { algorithms: [this.#options.method] });
  }

  async #sign(claims: JWTPayload, key: KeyObject): Promise<string> {
    const { SignJWT } = await loadJose();
    return new SignJWT(claims).setProtectedHeader({ alg: this.#options.method, typ: 'JWT' }).sign(key);
  }

  #acceptClaims(token: string, claims: JWTPayload): KnownUser | undefined {
    const identity = parseClaims(claims);
    if (identity === undefined) return undefined;
    if (this.#verifiedTokens.size >= CACHED_TOKENS_MAX) {
      for (const oldest of this.#verifiedTokens.keys()) {
        this.#verifiedTokens.delete(oldest);
        break;
      }
    }
    this.#verifiedTokens.set(token, { identity, expiresAt: claims.exp ?? Number.POSITIVE_INFINITY });
    return identity;
  }
}

/** Other parties may sign with the same key, so the claims can contain anything (etcd PR 15676). */
function parseClaims({ username, revision, sub, credential }: JWTPayload): KnownUser | undefined {
  if (username === undefined && typeof sub === 'string' && typeof credential === 'string') {
    const hash = Buffer.from(credential, 'base64url').toString('latin1');
    return { user: sub, revision: undefined, credential: { hash, isDerived: true } };
  }
  if (typeof username !== 'string' || username === '') return undefined;
  if (typeof revision !== 'number' || !Number.isSafeInteger(revision) || revision < 0) return undefined;
  return { user: username, revision };
}

/** Loaded on demand, because most members never see a JWT. */
const loadJose = () => import('jose');

/** Passes the result or the error of `promise` to `done`. If `done` throws, that is a bug and is not caught. */
async function forwardToCallback<T>(promise: Promise<T>, done: (result: T | Error) => void): Promise<void> {
  let result: T | Error;
  try {
    result = await promise;
  } catch (error) {
    result = error as Error;
  }
  done(result);
}

function nowSeconds(): number {
  return Math.floor(Date.now() / 1000);
}
