/** Verifies credentials against this member's state and clock, and tells open streams when theirs stops being valid. */
import type { AuthStore } from '../../../core/auth/auth-store.ts';
import { verifyCredential } from '../../../core/auth/credential-rules.ts';
import { RosterError } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { Credential } from '../../../core/wire/credentials.ts';

type EndListener = (reason: RosterError) => void;

export class CredentialMonitor {
  readonly #auth: AuthStore;
  readonly #wallClock: { nowMs(): number };
  readonly #listeners = new Map<ByteString, Set<EndListener>>();

  constructor(auth: AuthStore, wallClock: { nowMs(): number }) {
    this.#auth = auth;
    this.#wallClock = wallClock;
    auth.credentials.onEnd = (hash) => this.#check(hash);
  }

  /** TokenUnknown may only mean that this member is lagging. */
  verify(hash: ByteString): Credential | RosterError {
    return verifyCredential(this.#auth, hash, this.#wallClock.nowMs());
  }

  /** Calls `listener` once the credential is invalid while auth is enabled. Returns an unsubscribe function. */
  onEnd(hash: ByteString, listener: EndListener): () => void {
    const listeners = this.#listeners.get(hash) ?? new Set();
    this.#listeners.set(hash, listeners.add(listener));
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#listeners.delete(hash);
    };
  }

  /** Finds the credentials that have expired, or that a snapshot or a new role has invalidated. */
  checkAll(): void {
    for (const hash of this.#listeners.keys()) this.#check(hash);
  }

  #check(hash: ByteString): void {
    const listeners = this.#listeners.get(hash);
    if (listeners === undefined || !this.#auth.enabled) return;
    const result = this.verify(hash);
    if (result instanceof RosterError) for (const listener of [...listeners]) listener(result);
  }
}
