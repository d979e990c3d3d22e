/** Common interface for the token types that --auth-token can select. */
import { type RosterError, rosterError } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';

/** The API token or host credential that a caller's identity depends on. */
export interface CallerCredential {
  readonly hash: ByteString;
  /** Whether the caller sent a login token that it obtained with the credential, rather than the secret. */
  readonly isDerived: boolean;
}

/** InvalidAuthToken makes a client log in again, possibly with a new secret. That login reports the actual reason. */
export function toCallerError({ isDerived }: CallerCredential, reason: RosterError): RosterError {
  return isDerived ? rosterError('InvalidAuthToken') : reason;
}

/** An identified caller. */
export interface KnownUser {
  readonly user: string;
  /** The auth revision for which the identity is valid; undefined if it was checked against the current state. */
  readonly revision: number | undefined;
  readonly credential?: CallerCredential;
}

export interface Tokens {
  /**
   * Calls `done` with the token's user, or undefined if the token is invalid. Calls `done` synchronously whenever
   * possible. Counts as a use of the token unless `passive` is set. Does not verify the token's credential, so use
   * Security.identify to authenticate a caller.
   */
  identify(token: string, done: (identity: KnownUser | undefined) => void, passive?: boolean): void;
  /**
   * Issues a token for `user`, whose password was checked at auth revision `revision`. Fails with AuthOldRevision if
   * the auth state has changed since. `credential` is the hash of the secret that was given as the password, if any.
   */
  issue(user: string, revision: number, done: (token: string | RosterError) => void, credential?: ByteString): void;
  /**
   * Revokes a token, then calls `done`. A JWT is revoked only on this member; other members accept it until it expires.
   */
  end(token: string, done: () => void): void;
  /** Starts periodic maintenance. */
  start(): void;
  close(): void;
}
