/** Common interface for the token types that --auth-token can select. */
import type { RosterError } from '../../../core/errors.ts';

/** An identified caller. */
export interface KnownUser {
  readonly user: string;
  /** The auth revision for which the identity is valid; undefined if it was checked against the current state. */
  readonly revision: number | undefined;
}

export interface Tokens {
  /**
   * Calls `done` with the token's user, or undefined if the token is invalid. Calls `done` synchronously whenever
   * possible. Counts as a use of the token unless `passive` is set.
   */
  identify(token: string, done: (identity: KnownUser | undefined) => void, passive?: boolean): void;
  /**
   * Issues a token for `user`, whose password was checked at auth revision `revision`. Fails with AuthOldRevision if
   * the auth state has changed since.
   */
  issue(user: string, revision: number, done: (token: string | RosterError) => void): void;
  /**
   * Revokes a token, then calls `done`. A JWT is revoked only on this member; other members accept it until it expires.
   */
  end(token: string, done: () => void): void;
  /** Starts periodic maintenance. */
  start(): void;
  close(): void;
}
