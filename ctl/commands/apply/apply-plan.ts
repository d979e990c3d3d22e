/**
 * Decides what `rosterctl apply` changes by comparing the directory, the store and the ownership records from the last
 * run. Any key that another client has modified since that run is a conflict, until conflicts.ts settles it.
 */
import type { KeyValue } from '../../../client/index.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { computeChange, type DesiredEntry, type KeyEdit } from '../../changes/changes.ts';
import type { Conflict } from '../../changes/conflicts.ts';
import { hashValue, type OwnershipRecord, type OwnershipStore } from './ownership.ts';

export interface ApplyConflict extends Conflict {
  /** Another client's edit, a rollback of this same change, or a key from another directory. */
  kind: 'edit' | 'rollback' | 'source';
  /** The release and the author behind the conflict, if known. */
  release?: number | undefined;
  by?: string | undefined;
}

export interface ApplyPlan {
  changes: KeyEdit[];
  conflicts: ApplyConflict[];
  /** Ownership record updates for keys that are themselves unchanged. */
  records: KeyEdit[];
  /** Keys written by `apply` whose ownership record is being removed. */
  prunedKeys: ByteString[];
  /** Keys that get a value again that a rollback undid. */
  repeatedKeys: ByteString[];
  unchanged: number;
  /** Number of previously applied keys that are no longer in the directory but are not being pruned. */
  unprunedCount: number;
  /** Number of keys that are no longer in the directory and were never written by `apply`. */
  unmanagedCount: number;
}

export interface ApplyPlanInput {
  wanted: readonly DesiredEntry[];
  /** Current key-value pairs for the keys in `wanted` or `owned`, plus any that contradict them. */
  current: ReadonlyMap<ByteString, KeyValue>;
  owned: ReadonlyMap<ByteString, OwnershipRecord>;
  ownership: OwnershipStore;
  /** Whether to delete a key that is no longer in the directory. */
  shouldPrune: (pair: KeyValue) => boolean;
  /** Whether an extra key, such as an additional list item, would change how readers interpret the desired keys. */
  contradicts: (pair: KeyValue) => boolean;
}

export function computeApplyPlan({
  wanted,
  current,
  owned,
  ownership,
  shouldPrune,
  contradicts,
}: ApplyPlanInput): ApplyPlan {
  const decision: ApplyPlan = {
    changes: [],
    conflicts: [],
    records: [],
    prunedKeys: [],
    repeatedKeys: [],
    unchanged: 0,
    unprunedCount: 0,
    unmanagedCount: 0,
  };
  const add = (change: KeyEdit, conflictReason: string | undefined) => {
    if (conflictReason === undefined) decision.changes.push(change);
    else decision.conflicts.push({ kind: 'edit', change, why: conflictReason });
  };
  for (const pair of wanted) {
    const { key, value } = pair;
    const record = owned.get(key);
    const change = computeChange(current.get(key), pair);
    if (change !== undefined) {
      add(change, findConflictReason(change.before, record));
      continue;
    }
    decision.unchanged++;
    const hash = hashValue(value);
    if (record?.hash !== hash || record.pair === undefined)
      decision.records.push(ownership.buildRecordChange(key, record, hash));
  }
  const desiredKeys = new Set(wanted.map(({ key }) => key));
  const contradicting = new Map(
    [...current].filter(([key, pair]) => !desiredKeys.has(key) && !owned.get(key)?.written && contradicts(pair)),
  );
  for (const [key, before] of contradicting)
    add({ key, before, after: undefined }, 'contradicts the file and was not written by rosterctl apply');
  for (const [key, record] of owned) {
    if (desiredKeys.has(key) || contradicting.has(key)) continue;
    const before = current.get(key);
    if (before !== undefined && !shouldPrune(before)) {
      decision.unprunedCount++;
      if (record.pair === undefined) decision.records.push(ownership.buildRecordChange(key, record, record.hash));
      continue;
    }
    if (record.written) decision.prunedKeys.push(key);
    if (before !== undefined && record.written) {
      add({ key, before, after: undefined }, findConflictReason(before, record));
    } else {
      if (before !== undefined) decision.unmanagedCount++;
      decision.records.push(ownership.buildRecordChange(key, record, undefined));
    }
  }
  return decision;
}

/**
 * Returns the reason that changing a key requires --force, or undefined if the key is unchanged since the last apply.
 */
function findConflictReason(current: KeyValue | undefined, record: OwnershipRecord | undefined): string | undefined {
  if (record === undefined)
    return current === undefined ? undefined : 'already exists and is not managed by rosterctl apply';
  if (current === undefined) return 'deleted since the last apply';
  return hashValue(current.value) === record.hash ? undefined : 'modified since the last apply';
}
