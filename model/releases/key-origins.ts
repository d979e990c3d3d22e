/** Finds the release that gave a key its current value. */
import type { ByteText } from '../byte-text.ts';
import type { StoreEntry } from '../store.ts';
import type { StoredRelease } from './reader.ts';
import { type Release, wasEverStable } from './release.ts';
import { decodeValues, type Values } from './values.ts';

export interface ValueOrigin {
  /** The newest release that changed the key. */
  readonly release: Release;
  readonly isRollback: boolean;
  /** The rollback that replaced the expected value, if only rollbacks have changed the key since. */
  readonly undoneBy?: Release;
}

interface Step {
  readonly release: StoredRelease;
  readonly isRollback: boolean;
  readonly before: Values;
  readonly after: Values;
}

export class KeyOrigins {
  /** The stable release and its predecessors, newest first. */
  readonly #steps: Step[] = [];

  constructor(prefix: ByteText, stable: number, history: readonly StoredRelease[]) {
    const releases = new Map(history.map((release) => [release.number, release]));
    let release = releases.get(stable);
    let after = decodeValues(release?.record, prefix);
    while (release !== undefined) {
      const { on, again } = release.record;
      const base = on < release.number ? releases.get(on) : undefined;
      // The changes of the oldest retained release are unknown.
      if (base === undefined && on !== 0) break;
      const source = again === undefined ? undefined : releases.get(again);
      const isRollback = again !== undefined && (source === undefined || wasEverStable(source.record));
      const before = decodeValues(base?.record, prefix);
      this.#steps.push({ release, isRollback, before, after });
      [release, after] = [base, before];
    }
  }

  /** Returns undefined for drift, and for a value that is older than the retained releases. */
  find(
    key: ByteText,
    entry: Pick<StoreEntry, 'value' | 'modRevision'> | undefined,
    isExpected: (value: ByteText | undefined) => boolean,
  ): ValueOrigin | undefined {
    if (this.#steps[0]?.after.get(key) !== entry?.value) return undefined;
    let origin: ValueOrigin | undefined;
    for (const { release, isRollback, before, after } of this.#steps) {
      const isSame = before.get(key) === after.get(key);
      // No release has the value that such a write replaced, so it may have been the expected one.
      const overwroteDrift = isSame && entry?.modRevision === release.creation.modRevision;
      if (isSame && !overwroteDrift) continue;
      origin ??= { release, isRollback };
      if (!isRollback) break;
      if (overwroteDrift || isExpected(before.get(key))) return { ...origin, undoneBy: release };
    }
    return origin;
  }
}
