/**
 * Settles the conflicts of a plan with the release history. A hotfix is a conflict. A rollback is one only until the
 * directory fixes the release that it was aimed at.
 */
import type { KeyValue } from '../../../client/index.ts';
import { toEntry } from '../../../client/kv/model-store.ts';
import { type ByteString, fromByteString, toByteString } from '../../../core/util/bytes.ts';
import type { KeyOrigins, ValueOrigin } from '../../../model/releases/key-origins.ts';
import type { DesiredEntry, KeyEdit } from '../../changes/changes.ts';
import type { ApplyConflict, ApplyPlan } from './apply-plan.ts';
import { hashValue, type OwnershipRecord } from './ownership.ts';

export interface ConflictInput {
  readonly wanted: readonly DesiredEntry[];
  readonly current: ReadonlyMap<ByteString, KeyValue>;
  readonly owned: ReadonlyMap<ByteString, OwnershipRecord>;
  /** Undefined if the prefix has no readable releases. */
  readonly origins: KeyOrigins | undefined;
  /** The keys that must not be pruned, each with the reason. */
  readonly foreignKeys: ReadonlyMap<ByteString, string>;
  /** The keys that must not be overwritten, each with the reason. */
  readonly neighborKeys: ReadonlyMap<ByteString, string>;
  readonly force: boolean;
  readonly forcedKeys: ReadonlySet<ByteString>;
}

/** Whether the last apply left this value. A record without a pair belongs to a key that it deleted. */
export function isLastApplied(record: OwnershipRecord | undefined, value: Uint8Array | undefined): boolean {
  if (record?.pair === undefined) return value === undefined;
  return value !== undefined && hashValue(value) === record.hash;
}

export function settleConflicts(plan: ApplyPlan, input: ConflictInput): ApplyPlan {
  const { owned, foreignKeys, neighborKeys, force, forcedKeys } = input;
  const origins = findOrigins(plan, input);
  const repeated = findRepeatedKeys(origins, input);
  const isFixed = isRollbackFixed(origins, repeated, input);
  const judge = (change: KeyEdit, why: string | undefined): ApplyConflict | undefined => {
    const { key, after } = change;
    if (force) return undefined;
    const [origin, record] = [origins.get(key), owned.get(key)];
    const undoneBy = record && origin?.undone?.rollback;
    if (undoneBy !== undefined && repeated.has(key) && !isFixed) {
      const { on, by } = undoneBy.record;
      return { kind: 'rollback', change, why: `rolled back from release ${on}`, release: undoneBy.number, by };
    }
    if (forcedKeys.has(key)) return undefined;
    const foreign = (after === undefined ? foreignKeys : neighborKeys).get(key);
    if (foreign !== undefined) return { kind: 'source', change, why: foreign };
    const replacesRollback = record !== undefined && origin?.isRollback && !isLastApplied(record, after?.value);
    if (why === undefined || undoneBy !== undefined || replacesRollback) return undefined;
    return { kind: 'edit', change, why, release: origin?.release.number, by: origin?.release.record.by };
  };
  const settled: ApplyPlan = { ...plan, changes: [], conflicts: [] };
  const all = [...plan.changes.map((change) => ({ change, why: undefined })), ...plan.conflicts];
  for (const { change, why } of all.sort((a, b) => (a.change.key < b.change.key ? -1 : 1))) {
    const conflict = judge(change, why);
    if (conflict === undefined) settled.changes.push(change);
    else settled.conflicts.push(conflict);
  }
  if (!force) settled.repeatedKeys = settled.changes.map(({ key }) => key).filter((key) => repeated.has(key));
  return settled;
}

/** Covers the keys that are not as the last apply left them. */
function findOrigins(plan: ApplyPlan, { current, owned, origins }: ConflictInput): Map<ByteString, ValueOrigin> {
  const found = new Map<ByteString, ValueOrigin>();
  if (origins === undefined) return found;
  for (const key of new Set([...owned.keys(), ...plan.conflicts.map(({ change }) => change.key)])) {
    const [record, pair] = [owned.get(key), current.get(key)];
    if (isLastApplied(record, pair?.value)) continue;
    const origin = origins.find(key, pair && toEntry(pair), (value) =>
      isLastApplied(record, value === undefined ? undefined : fromByteString(value)),
    );
    if (origin !== undefined) found.set(key, origin);
  }
  return found;
}

/** Returns the keys for which the directory has a value that a rollback undid. */
function findRepeatedKeys(
  origins: ReadonlyMap<ByteString, ValueOrigin>,
  { wanted, owned }: ConflictInput,
): Set<ByteString> {
  const values = new Map(wanted.map(({ key, value }) => [key, value]));
  const repeated = new Set<ByteString>();
  for (const [key, { undone }] of origins) {
    const [record, value] = [owned.get(key), values.get(key)];
    if (undone === undefined || record === undefined) continue;
    if (isLastApplied(record, value) || undone.values.has(value && toByteString(value))) repeated.add(key);
  }
  return repeated;
}

/**
 * A rollback is aimed at a failed release, whose values are rejected by a check of their own. Without one, it is aimed
 * at the earliest release that it undid, because undoing only the later ones would have been enough otherwise.
 */
function isRollbackFixed(
  origins: ReadonlyMap<ByteString, ValueOrigin>,
  repeated: ReadonlySet<ByteString>,
  { owned }: ConflictInput,
): boolean {
  const changes = [...origins].flatMap(([key, { undone }]) => (undone && owned.has(key) ? { key, ...undone } : []));
  if (changes.every(({ followsFailure }) => followsFailure)) return true;
  const earliest = changes.reduce((least, { since }) => Math.min(least, since), Number.POSITIVE_INFINITY);
  return changes.some(({ key, since }) => since === earliest && !repeated.has(key));
}
