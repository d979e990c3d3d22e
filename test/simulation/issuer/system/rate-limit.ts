/** A limit from https://letsencrypt.org/docs/rate-limits/. Shares no code or constants with the issuer's budget. */
import { now } from './time.ts';

export class RateLimit {
  readonly name: string;
  readonly #capacity: number;
  readonly #periodMs: number;
  readonly #buckets = new Map<string, { readonly tokens: number; readonly atMs: number }>();

  constructor(name: string, capacity: number, periodMs: number) {
    this.name = name;
    this.#capacity = capacity;
    this.#periodMs = periodMs;
  }

  /** How long until the bucket has a token. */
  measureWait(key: string): number {
    return (Math.max(0, 1 - this.#countTokens(key)) * this.#periodMs) / this.#capacity;
  }

  spend(key: string): void {
    this.#buckets.set(key, { tokens: this.#countTokens(key) - 1, atMs: now() });
  }

  #countTokens(key: string): number {
    const { tokens = this.#capacity, atMs = now() } = this.#buckets.get(key) ?? {};
    return Math.min(this.#capacity, tokens + ((now() - atMs) * this.#capacity) / this.#periodMs);
  }
}
