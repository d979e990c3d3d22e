/** Finds the release that gave a key its current value. */
import type { ByteText } from '../byte-text.ts';
import type { StoreEntry } from '../store.ts';
import { findFailedValues } from './failed-values.ts';
import type { Outcomes } from './outcomes.ts';
import type { StoredRelease } from './reader.ts';
import { type Release, wasEverStable } from './release.ts';
import { decodeValues, type Values } from './values.ts';

export interface ValueOrigin {
  /** The newest release that changed the key. */
  readonly release: Release;
  readonly isRollback: boolean;
  /** Set if a rollback replaced the expected value, and only rollbacks have changed the key since. */
  readonly undone?: UndoneChange;
}

export interface UndoneChange {
  readonly rollback: Release;
  /** The first of the undone releases that changed the key. */
  readonly since: number;
  /** The key's values in the undone releases. */
  readonly values: ReadonlySet<ByteText | undefined>;
  /** Whether the rollback replaced the values of a failed release. */
  readonly followsFailure: boolean;
}

interface Step {
  readonly release: StoredRelease;
  readonly isRollback: boolean;
  readonly followsFailure: boolean;
  readonly before: Values;
  readonly after: Values;
}

export class KeyOrigins {
  /** The stable release and its predecessors, newest first. */
  readonly #steps: Step[] = [];

  constructor(prefix: ByteText, stable: number, history: readonly StoredRelease[], outcomes: Outcomes) {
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
      const earlier = history.filter(({ number }) => number <= on);
      const followsFailure = isRollback && findFailedValues(prefix, before, earlier, outcomes) !== undefined;
      this.#steps.push({ release, isRollback, followsFailure, before, after });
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
    for (const step of this.#steps) {
      const { release, isRollback, before, after } = step;
      const isSame = before.get(key) === after.get(key);
      // No release has the value that such a write replaced, so it may have been the expected one.
      const overwroteDrift = isSame && entry?.modRevision === release.creation.modRevision;
      if (isSame && !overwroteDrift) continue;
      origin ??= { release, isRollback };
      if (!isRollback) break;
      if (overwroteDrift || isExpected(before.get(key))) return { ...origin, undone: this.#traceUndone(key, step) };
    }
    return origin;
  }

  /** Goes back from the rollback `step` to where the key last had its current value. */
  #traceUndone(key: ByteText, step: Step): UndoneChange {
    const { release: rollback, followsFailure } = step;
    const restored = this.#steps[0]?.after.get(key);
    const values = new Set<ByteText | undefined>();
    let since = rollback.number;
    for (const { release, after } of this.#steps.slice(this.#steps.indexOf(step) + 1)) {
      if (after.get(key) === restored) break;
      values.add(after.get(key));
      since = release.number;
    }
    return { rollback, since, values, followsFailure };
  }
}
