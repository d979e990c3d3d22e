/**
 * Decides what `rosterctl apply` changes by comparing the directory, the store and the ownership records from the last
 * run. Any key that another client has modified since that run is a conflict.
 */
import type { KeyValue } from '../../../client/index.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { type Change, changeOf, type Wanted } from '../../changes/changes.ts';
import type { Conflict } from '../../changes/conflicts.ts';
import { hashOf, type Owned, type Ownership } from './ownership.ts';

export interface Decision {
  changes: Change[];
  conflicts: Conflict[];
  /** Ownership record updates for keys that are themselves unchanged. */
  records: Change[];
  /** Keys written by `apply` whose ownership record is being removed. */
  pruned: ByteString[];
  unchanged: number;
  /** Number of previously applied keys that are no longer in the directory but are not being pruned. */
  left: number;
  /** Number of keys that are no longer in the directory and were never written by `apply`. */
  foreign: number;
}

export interface Situation {
  wanted: readonly Wanted[];
  /** Current key-value pairs for the keys in `wanted` or `owned`, plus any that contradict them. */
  present: ReadonlyMap<ByteString, KeyValue>;
  owned: ReadonlyMap<ByteString, Owned>;
  ownership: Ownership;
  /** Whether to delete a key that is no longer in the directory. */
  isPruned: (pair: KeyValue) => boolean;
  /** Whether an extra key, such as an additional list item, would change how readers interpret the desired keys. */
  contradicts: (pair: KeyValue) => boolean;
  /** Applies conflicting changes instead of reporting them. */
  force: boolean;
}

export function decide({ wanted, present, owned, ownership, isPruned, contradicts, force }: Situation): Decision {
  const decision: Decision = { changes: [], conflicts: [], records: [], pruned: [], unchanged: 0, left: 0, foreign: 0 };
  const add = (change: Change, why: string | undefined) => {
    if (why === undefined || force) decision.changes.push(change);
    else decision.conflicts.push({ change, why });
  };
  for (const pair of wanted) {
    const { key, value } = pair;
    const record = owned.get(key);
    const change = changeOf(present.get(key), pair);
    if (change !== undefined) {
      add(change, conflictOf(change.before, record));
      continue;
    }
    decision.unchanged++;
    const hash = hashOf(value);
    if (record?.hash !== hash || record.pair === undefined) decision.records.push(ownership.change(key, record, hash));
  }
  const inFolder = new Set(wanted.map(({ key }) => key));
  const intruders = new Map(
    [...present].filter(([key, pair]) => !inFolder.has(key) && !owned.get(key)?.written && contradicts(pair)),
  );
  for (const [key, before] of intruders)
    add({ key, before, after: undefined }, 'contradicts the file and was not written by rosterctl apply');
  for (const [key, record] of owned) {
    if (inFolder.has(key) || intruders.has(key)) continue;
    const before = present.get(key);
    if (before !== undefined && !isPruned(before)) {
      decision.left++;
      if (record.pair === undefined) decision.records.push(ownership.change(key, record, record.hash));
      continue;
    }
    if (record.written) decision.pruned.push(key);
    if (before !== undefined && record.written) {
      add({ key, before, after: undefined }, conflictOf(before, record));
    } else {
      if (before !== undefined) decision.foreign++;
      decision.records.push(ownership.change(key, record, undefined));
    }
  }
  decision.changes.sort((a, b) => (a.key < b.key ? -1 : 1));
  return decision;
}

/**
 * Returns the reason that changing a key requires --force, or undefined if the key is unchanged since the last apply.
 */
function conflictOf(now: KeyValue | undefined, record: Owned | undefined): string | undefined {
  if (record === undefined)
    return now === undefined ? undefined : 'already exists and is not managed by rosterctl apply';
  if (now === undefined) return 'deleted since the last apply';
  return hashOf(now.value) === record.hash ? undefined : 'modified since the last apply';
}
