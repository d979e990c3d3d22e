/**
 * Keys that the store has lost but that templates still see. A restored or rebuilt store has no registrations until the
 * agents rewrite them, and rendering that state would empty a load balancer.
 */
import { inScope } from './scope.ts';

/** A key is released on the second check that allows it, which gives all agents at least this long to re-register. */
export const RETAIN_CHECK_MS = 15_000;

export interface RetentionHost {
  /** The scopes that the resources request. */
  scopes(): Iterable<string>;
  /** All keys in a scope, including the retained ones. */
  under(scope: string): readonly string[];
  /** Deletes keys that are no longer retained. */
  release(keys: readonly string[]): void;
}

interface Retention {
  /**
   * Whether the key is kept for as long as its scope has no other keys. False if it may simply have been deleted or
   * expired.
   */
  readonly isKeptWhileScopeEmpty: boolean;
  isReleaseDue: boolean;
}

export class RetainedKeys {
  readonly #source: RetentionHost;
  readonly #keys = new Map<string, Retention>();
  readonly #leasedKeys = new Set<string>();
  #timer: NodeJS.Timeout | undefined;

  constructor(source: RetentionHost) {
    this.#source = source;
  }

  get size(): number {
    return this.#keys.size;
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  isLeased(key: string): boolean {
    return this.#leasedKeys.has(key);
  }

  /** Retains all keys that a reset removed. */
  retainAfterReset(missing: readonly string[]): void {
    for (const key of missing)
      this.#keys.set(key, { isKeptWhileScopeEmpty: !this.#leasedKeys.has(key), isReleaseDue: false });
    this.#schedule();
  }

  /**
   * A compaction can hide a restore. Retains only keys in scopes that would otherwise be empty, and never lock or
   * leader keys.
   */
  retainAfterGap(missing: readonly string[]): void {
    const gone = new Set(missing);
    const empty = gone.size === 0 ? [] : this.#findEmptyScopes((key) => gone.has(key) || this.has(key));
    for (const key of missing) {
      if (this.has(key) || this.#leasedKeys.has(key) || !empty.some((scope) => inScope(scope, key))) continue;
      this.#keys.set(key, { isKeptWhileScopeEmpty: false, isReleaseDue: false });
    }
    this.#schedule();
  }

  /** Records that the key exists in the store. */
  confirm(key: string, isLeased: boolean): void {
    this.forget(key);
    if (isLeased) this.#leasedKeys.add(key);
  }

  /** Call when the key is deleted from the store or no resource requests it anymore. */
  forget(key: string): void {
    this.#keys.delete(key);
    this.#leasedKeys.delete(key);
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    if (this.size > 0) this.#timer = setTimeout(() => this.#check(), RETAIN_CHECK_MS).unref();
  }

  #check(): void {
    const empty = this.#findEmptyScopes((key) => this.has(key));
    const released: string[] = [];
    for (const [key, retention] of this.#keys) {
      const canRelease = !retention.isKeptWhileScopeEmpty || !empty.some((scope) => inScope(scope, key));
      if (canRelease && retention.isReleaseDue) released.push(key);
      retention.isReleaseDue = canRelease;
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
