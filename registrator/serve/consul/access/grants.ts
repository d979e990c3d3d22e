/** The accesses that the store has granted to one caller, for reuse while it is unreachable. */
import type { KeyAccess } from './caller.ts';

/** Maximum number of cached grants per caller. */
export const GRANTS_MAX = 5_000;
const ACCESSES_PER_CHECK = 100;

interface Grant {
  /** Undefined for the grant that every accepted token has. */
  readonly access: KeyAccess | undefined;
  readonly grantedMs: number;
}

const toKey = (access: KeyAccess | undefined): string => JSON.stringify(access ?? null);

export class Grants {
  /** Oldest first. */
  readonly #grants = new Map<string, Grant>();

  get isEmpty(): boolean {
    return this.#grants.size === 0;
  }

  /** Returns the age of the oldest of these grants, or undefined if one is missing. */
  readAgeMs(accesses: readonly KeyAccess[]): number | undefined {
    let oldestMs = Number.POSITIVE_INFINITY;
    for (const access of [undefined, ...accesses]) {
      const grant = this.#grants.get(toKey(access));
      if (grant === undefined) return undefined;
      oldestMs = Math.min(oldestMs, grant.grantedMs);
    }
    return performance.now() - oldestMs;
  }

  add(accesses: readonly KeyAccess[]): void {
    for (const access of [...accesses, undefined]) {
      this.#grants.delete(toKey(access));
      this.#grants.set(toKey(access), { access, grantedMs: performance.now() });
      if (this.#grants.size > GRANTS_MAX) this.#grants.delete(this.#grants.keys().next().value!);
    }
  }

  delete(accesses: readonly KeyAccess[]): void {
    for (const access of accesses) this.#grants.delete(toKey(access));
  }

  clear(): void {
    this.#grants.clear();
  }

  /** Drops the grants that `isAllowed` denies. Calls it at least once, and rejects if it does. */
  async prune(isAllowed: (accesses: readonly KeyAccess[]) => Promise<boolean>): Promise<void> {
    const accesses = [...this.#grants.values()].flatMap(({ access }) => access ?? []);
    do {
      const batch = accesses.splice(0, ACCESSES_PER_CHECK);
      if (await isAllowed(batch)) continue;
      for (const access of batch) if (!(await isAllowed([access]))) this.delete([access]);
    } while (accesses.length > 0);
  }
}
