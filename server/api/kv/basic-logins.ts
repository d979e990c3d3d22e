/**
 * `Authorization: Basic`: exchanges a password for a token once and caches the token, so that each request does not
 * cost a bcrypt comparison. Stores only a keyed hash of the username and password. A token becomes invalid when its
 * user's password changes.
 */
import { createHmac, randomBytes } from 'node:crypto';

/** Maximum number of cached credentials. The least recently used entry is evicted first. */
export const CACHED_LOGINS_MAX = 1000;

/** Exchanges a password for a token; rejects with a RosterError. */
type Login = (name: string, password: string) => Promise<string>;

export class BasicAuthTokenCache {
  readonly #secret = randomBytes(32);
  /** Least recently used first. */
  readonly #tokens = new Map<string, Promise<string>>();
  readonly #loginsMax: number;

  constructor(loginsMax: number = CACHED_LOGINS_MAX) {
    this.#loginsMax = loginsMax;
  }

  get size(): number {
    return this.#tokens.size;
  }

  /** Returns the token for these credentials. Concurrent requests share one login. Failed logins are not cached. */
  async token(name: string, password: string, login: Login): Promise<string> {
    const id = this.#hashCredentials(name, password);
    const cached = this.#tokens.get(id);
    const token = cached ?? login(name, password);
    this.#tokens.delete(id);
    this.#tokens.set(id, token);
    if (this.#tokens.size > this.#loginsMax) this.#evictOldest();
    try {
      return await token;
    } catch (error) {
      if (this.#tokens.get(id) === token) this.#tokens.delete(id);
      throw error;
    }
  }

  /** Called when the token for these credentials is no longer valid. */
  forget(name: string, password: string): void {
    this.#tokens.delete(this.#hashCredentials(name, password));
  }

  #evictOldest(): void {
    for (const oldest of this.#tokens.keys()) {
      this.#tokens.delete(oldest);
      return;
    }
  }

  #hashCredentials(name: string, password: string): string {
    const hash = createHmac('sha256', this.#secret);
    return hash.update(`${Buffer.byteLength(name)}:${name}${password}`).digest('base64');
  }
}
