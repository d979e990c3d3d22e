/** Decides which keys a release changes. Drift is any difference between the keys and the stable release. */
import type { ByteText } from '../byte-text.ts';
import type { StoreEntry } from '../store.ts';
import { ReleaseError } from './errors.ts';
import type { Configuration } from './reader.ts';
import type { ReleaseRecord } from './release.ts';
import { decodeValues, diffKeys, listCanaryChanges, type Values } from './values.ts';

export interface PlannedChange {
  readonly key: ByteText;
  /** The entry that the change was planned against; undefined for a new key. */
  readonly before: StoreEntry | undefined;
  /** Undefined deletes the key. */
  readonly value: ByteText | undefined;
  /** By default, the key keeps its lease. */
  readonly lease?: bigint | undefined;
}

/** Each list is sorted by key. */
export interface Plan {
  readonly changes: readonly PlannedChange[];
  /** Changes that would overwrite drift. */
  readonly conflicts: readonly PlannedChange[];
  /** Drifted keys that become part of the release. */
  readonly drift: readonly ByteText[];
}

export const EMPTY_PLAN: Plan = { changes: [], conflicts: [], drift: [] };

/** New values by key; undefined deletes the key. */
export type Edits = ReadonlyMap<ByteText, ByteText | undefined>;

type Baseline = Pick<Configuration, 'prefix' | 'stable' | 'entries'>;

export const getCurrentValues = ({ entries }: Pick<Configuration, 'entries'>): Values =>
  new Map(Array.from(entries, ([key, { value }]) => [key, value]));

export function findDrift(baseline: Baseline): ByteText[] {
  const { prefix, stable } = baseline;
  return stable === undefined ? [] : diffKeys(decodeValues(stable, prefix), getCurrentValues(baseline));
}

/** Plans a release of the current keys with `edits` applied. `allowEmpty` never applies to a first release. */
export function planEdits(baseline: Baseline, edits: Edits, { allowEmpty = false } = {}): Plan {
  const { prefix, entries, stable } = baseline;
  if (entries.size + edits.size === 0 && !(allowEmpty && stable !== undefined))
    throw new ReleaseError(prefix, { kind: 'no-keys' });
  const changes = [...edits.keys()]
    .sort()
    .map((key) => ({ key, before: entries.get(key), value: edits.get(key) }))
    .filter(({ before, value }) => before?.value !== value);
  return { changes, conflicts: [], drift: findDrift(baseline).filter((key) => !edits.has(key)) };
}

/** Makes the keys equal to `target`. Any drift that this would overwrite is a conflict, unless `force` is set. */
export function planRollback(baseline: Baseline, target: ReleaseRecord, { force = false } = {}): Plan {
  const { prefix, stable, entries } = baseline;
  const targetValues = decodeValues(target, prefix);
  const released = decodeValues(stable, prefix);
  const all = diffKeys(getCurrentValues(baseline), targetValues).map((key) => {
    return { key, before: entries.get(key), value: targetValues.get(key) };
  });
  const plan = splitConflicts(all, ({ key, before }) => !force && before?.value !== released.get(key));
  // A user may have restored values manually.
  return { ...plan, drift: findDrift(baseline).filter((key) => entries.get(key)?.value === targetValues.get(key)) };
}

/** Applies the canary's changes and keeps hotfixes to other keys. With `force`, makes the keys equal to the canary. */
export function planPromotion(baseline: Baseline, canary: ReleaseRecord, { force = false } = {}): Plan {
  if (force) return planRollback(baseline, canary, { force });
  const { prefix, stable, entries } = baseline;
  const changes = listCanaryChanges(canary, stable, prefix);
  const all = Array.from(changes, ([key, { value }]) => ({ key, before: entries.get(key), value }));
  return splitConflicts(
    all.filter(({ before, value }) => before?.value !== value),
    ({ key, before }) => before?.value !== changes.get(key)?.before,
  );
}

function splitConflicts(all: readonly PlannedChange[], isConflict: (change: PlannedChange) => boolean): Plan {
  return { changes: all.filter((change) => !isConflict(change)), conflicts: all.filter(isConflict), drift: [] };
}

/** Returns the key values after the changes are applied. */
export function applyChanges(configuration: Pick<Configuration, 'entries'>, changes: readonly PlannedChange[]): Values {
  const values = new Map(getCurrentValues(configuration));
  for (const { key, value } of changes) {
    if (value === undefined) values.delete(key);
    else values.set(key, value);
  }
  return values;
}

/** False if the stable release already has these values and nothing needs repair. */
export function needsRelease({ stable, isDamaged }: Configuration, { changes, conflicts, drift }: Plan): boolean {
  return stable === undefined || isDamaged || changes.length + conflicts.length + drift.length > 0;
}
