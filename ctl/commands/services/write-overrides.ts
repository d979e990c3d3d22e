/**
 * Updates either the state or the weight of overrides while preserving the other field, even with concurrent writers.
 */

import { decodeText } from '../../../client/kv/key.ts';
import { del, get, getKeyValueAt, nested, put, unchanged } from '../../../client/kv/txn.ts';
import type { Compare, KeyValue } from '../../../core/wire/messages.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { nestWrites } from '../../../model/nested-writes.ts';
import {
  DRAINS_PREFIX,
  type DrainReasons,
  parseDrainReasons,
  serializeDrainReasons,
  toOverrideState,
} from '../../../model/services/drain-record.ts';
import type { InstanceName } from '../../../model/services/instance.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride, serializeOverride } from '../../../model/services/override.ts';
import { CommandError, type Context } from '../../context/context.ts';

/** Each instance has two keys, so this stays within etcd's default limit of 128 operations per transaction. */
const BATCH_INSTANCES_MAX = 64;
/** Nested transactions can hold 4,096 writes as long as there are at most 64 conditions. */
const GUARDED_INSTANCES_MAX = 2_048;
const GUARDED_CONDITIONS_MAX = 64;
const ATTEMPTS_MAX = 10;

export type TargetInstance = Pick<InstanceStatus, 'name' | 'id' | 'node'> & Partial<Pick<InstanceStatus, 'instance'>>;

export type Edit =
  | { readonly weight: number | undefined }
  | { readonly update: (before: DrainReasons, target: TargetInstance) => DrainReasons; readonly isResume?: true };

export interface OverrideResult extends InstanceName {
  readonly before: Override;
  readonly after: Override;
  /** The node whose drain covers the instance after the write. */
  readonly drainedNode: string | undefined;
}

/** Resolves with additional conditions for the write, most important first. Rejects if the write must not proceed. */
type Guard = () => Promise<readonly Compare[]>;

/** If `guard` is given, all instances are updated in a single transaction. */
export async function writeOverrides(
  context: Context,
  instances: readonly TargetInstance[],
  edit: Edit,
  guard?: Guard,
): Promise<OverrideResult[]> {
  if (guard !== undefined && instances.length > GUARDED_INSTANCES_MAX)
    throw new CommandError(`--min-remaining is limited to changes of ${GUARDED_INSTANCES_MAX} instances`);
  const size = guard === undefined ? BATCH_INSTANCES_MAX : GUARDED_INSTANCES_MAX;
  const all: OverrideResult[] = [];
  for (let at = 0; at < instances.length; at += size) {
    let written: OverrideResult[] | undefined;
    for (let attempt = 0; written === undefined; attempt++) {
      if (attempt === ATTEMPTS_MAX) throw new CommandError('the overrides keep changing; run the command again');
      written = await writeBatch(context, instances.slice(at, at + size), edit, await guard?.());
    }
    all.push(...written);
  }
  return all;
}

async function writeBatch(
  { client, call }: Context,
  instances: readonly TargetInstance[],
  edit: Edit,
  guardConditions: readonly Compare[] | undefined,
): Promise<OverrideResult[] | undefined> {
  const keys = instances.flatMap(({ name, id }) =>
    [OVERRIDES_PREFIX, DRAINS_PREFIX].map((root) => `${root}${name}/${id}`),
  );
  const pairs: (KeyValue | undefined)[] = [];
  for (let at = 0; at < keys.length; at += 2 * BATCH_INSTANCES_MAX) {
    const success = keys.slice(at, at + 2 * BATCH_INSTANCES_MAX).map((key) => get(key));
    const read = await client.txn({ success }, call);
    pairs.push(...success.map((_, index) => getKeyValueAt(read, index)));
  }
  const plans = instances.map((instance, at) => planWrites(instance, pairs[2 * at], pairs[2 * at + 1], edit));
  const keyConditions = keys.map((key, index) => unchanged(key, pairs[index]?.mod_revision ?? 0));
  // Truncating is safe because the guard's first conditions detect any put to these keys.
  const compare =
    guardConditions === undefined
      ? keyConditions
      : [...guardConditions, ...keyConditions].slice(0, GUARDED_CONDITIONS_MAX);
  const success = nestWrites(
    plans.flatMap(({ writes }) => writes),
    compare.length,
    nested,
  );
  const isWritten = success.length === 0 || (await client.txn({ compare, success }, call)).succeeded;
  return isWritten ? plans.map(({ written }) => written) : undefined;
}

function planWrites(target: TargetInstance, override: KeyValue | undefined, drain: KeyValue | undefined, edit: Edit) {
  const { name, id } = target;
  const stored = parseOverride(override === undefined ? '{}' : decodeText(override.value));
  const before = stored instanceof InvalidRecord ? {} : stored;
  const { create_revision: createRevision = 0, mod_revision: modRevision = 0 } = override ?? {};
  const previous = parseDrainReasons(
    { state: before.state, createRevision, modRevision },
    drain && { value: decodeText(drain.value), modRevision: drain.mod_revision },
  );
  const isStateEdit = 'update' in edit;
  const withdrawal = isStateEdit ? edit.update(previous, target) : previous;
  const after = { state: toOverrideState(withdrawal), weight: isStateEdit ? before.weight : edit.weight };
  // A weight change or a partial resume must not make a temporary drain permanent, and a new drain must not expire.
  const lease = isStateEdit && !edit.isResume ? 0n : (override?.lease ?? 0n);
  const record = serializeDrainReasons(withdrawal);
  const isRecordChanged = record !== serializeDrainReasons(previous);
  // A container's drain needs both keys at one revision: the record must be no older, and agents watch the override.
  const isPaired = withdrawal.container !== undefined;
  const overrideKey = `${OVERRIDES_PREFIX}${name}/${id}`;
  const overrideOps = buildUpdateOps(
    overrideKey,
    override,
    serializeOverride(after),
    lease,
    isPaired && isRecordChanged,
  );
  const forcesRecord = isRecordChanged || (isPaired && overrideOps.length > 0);
  const writes = [...overrideOps, ...buildUpdateOps(`${DRAINS_PREFIX}${name}/${id}`, drain, record, 0n, forcesRecord)];
  return { writes, written: { name, id, before, after, drainedNode: withdrawal.node } };
}

function buildUpdateOps(
  key: string,
  stored: KeyValue | undefined,
  value: string | undefined,
  lease: bigint,
  force: boolean,
) {
  if (value === undefined) return stored === undefined ? [] : [del(key)];
  const isSame = stored !== undefined && decodeText(stored.value) === value && stored.lease === lease;
  return isSame && !force ? [] : [put(key, Buffer.from(value), lease)];
}
