/**
 * Keys that the store has lost and templates still see. A restored or rebuilt store lacks the registrations until the
 * agents write them again, and rendering that state would empty a load balancer.
 */
import { inScope } from './scope.ts';

/** Keys are released at the second check that allows it, so that all agents have had at least this long to return. */
export const RETAIN_CHECK_MS = 15_000;

export interface RetainingKeys {
  /** The scopes that the resources request. */
  scopes(): Iterable<string>;
  /** All keys in a scope, including the retained ones. */
  under(scope: string): readonly string[];
  /** Deletes keys that are no longer retained. */
  release(keys: readonly string[]): void;
}

interface Retention {
  /** Whether it stays while its scope has no other key. Not if it may simply have been deleted, or have expired by now. */
  readonly isLasting: boolean;
  isDue: boolean;
}

export class RetainedKeys {
  readonly #source: RetainingKeys;
  readonly #checkMs: number;
  readonly #keys = new Map<string, Retention>();
  readonly #leased = new Set<string>();
  #timer: NodeJS.Timeout | undefined;

  constructor(source: RetainingKeys, checkMs = RETAIN_CHECK_MS) {
    this.#source = source;
    this.#checkMs = checkMs;
  }

  get size(): number {
    return this.#keys.size;
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  /** Retains all keys that a reset has removed. */
  retainAfterReset(missing: readonly string[]): void {
    for (const key of missing) this.#keys.set(key, { isLasting: !this.#leased.has(key), isDue: false });
    this.#schedule();
  }

  /** A compaction can hide a restore. Retains only the keys of scopes that would be empty, and no lock or leader key. */
  retainAfterGap(missing: readonly string[]): void {
    const gone = new Set(missing);
    const empty = gone.size === 0 ? [] : this.#findEmptyScopes((key) => gone.has(key) || this.has(key));
    for (const key of missing) {
      if (this.has(key) || this.#leased.has(key) || !empty.some((scope) => inScope(scope, key))) continue;
      this.#keys.set(key, { isLasting: false, isDue: false });
    }
    this.#schedule();
  }

  /** The store has the key. */
  confirm(key: string, isLeased: boolean): void {
    this.forget(key);
    if (isLeased) this.#leased.add(key);
  }

  /** The store has deleted the key, or no resource requests it any more. */
  forget(key: string): void {
    this.#keys.delete(key);
    this.#leased.delete(key);
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    if (this.size > 0) this.#timer = setTimeout(() => this.#check(), this.#checkMs).unref();
  }

  #check(): void {
    const empty = this.#findEmptyScopes((key) => this.has(key));
    const released: string[] = [];
    for (const [key, retention] of this.#keys) {
      const mayGo = !retention.isLasting || !empty.some((scope) => inScope(scope, key));
      if (mayGo && retention.isDue) released.push(key);
      retention.isDue = mayGo;
    }
    for (const key of released) this.forget(key);
    this.#source.release(released);
    this.#schedule();
  }

  #findEmptyScopes(isMissing: (key: string) => boolean): string[] {
    return [...this.#source.scopes()].filter((scope) => {
      const keys = this.#source.under(scope);
      return keys.length > 0 && keys.every(isMissing);
    });
  }
}
