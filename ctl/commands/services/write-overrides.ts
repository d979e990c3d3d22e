/**
 * Updates either the state or the weight of overrides while preserving the other field, even with concurrent writers.
 */

import { textOf } from '../../../client/kv/key.ts';
import { del, get, nested, pairAt, put, unchanged } from '../../../client/kv/txn.ts';
import type { Compare, KeyValue } from '../../../core/wire/messages.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { nestWrites } from '../../../model/nested-writes.ts';
import {
  DRAINS_PREFIX,
  readWithdrawal,
  toOverrideState,
  type Withdrawal,
  writeWithdrawal,
} from '../../../model/services/drain-record.ts';
import type { InstanceName } from '../../../model/services/instance.ts';
import { OVERRIDES_PREFIX, type Override, readOverride, writeOverride } from '../../../model/services/override.ts';
import { CommandError, type Context } from '../../context/context.ts';

/** Each instance has two keys, so this stays within etcd's default limit of 128 operations per transaction. */
const BATCH_INSTANCES_MAX = 64;
/** Nested transactions can hold 4,096 writes as long as there are at most 64 conditions. */
const GUARDED_INSTANCES_MAX = 2_048;
const GUARDED_CONDITIONS_MAX = 64;
const ATTEMPTS_MAX = 10;

export type Edit =
  | { readonly weight: number | undefined }
  | { readonly update: (before: Withdrawal) => Withdrawal; readonly isResume?: true };

export interface Written extends InstanceName {
  readonly before: Override;
  readonly after: Override;
  /** The node whose drain covers the instance after the write. */
  readonly drainedNode: string | undefined;
}

/** Resolves with additional conditions for the write, most important first. Rejects if the write must not proceed. */
export type Guard = () => Promise<readonly Compare[]>;

/** If `guard` is given, all instances are updated in a single transaction. */
export async function writeOverrides(
  context: Context,
  instances: readonly InstanceName[],
  edit: Edit,
  guard?: Guard,
): Promise<Written[]> {
  if (guard !== undefined && instances.length > GUARDED_INSTANCES_MAX)
    throw new CommandError(`--min-remaining is limited to changes of ${GUARDED_INSTANCES_MAX} instances`);
  const size = guard === undefined ? BATCH_INSTANCES_MAX : GUARDED_INSTANCES_MAX;
  const all: Written[] = [];
  for (let at = 0; at < instances.length; at += size) {
    let written: Written[] | undefined;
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
  instances: readonly InstanceName[],
  edit: Edit,
  guarded: readonly Compare[] | undefined,
): Promise<Written[] | undefined> {
  const keys = instances.flatMap(({ name, id }) =>
    [OVERRIDES_PREFIX, DRAINS_PREFIX].map((root) => `${root}${name}/${id}`),
  );
  const pairs: (KeyValue | undefined)[] = [];
  for (let at = 0; at < keys.length; at += 2 * BATCH_INSTANCES_MAX) {
    const success = keys.slice(at, at + 2 * BATCH_INSTANCES_MAX).map((key) => get(key));
    const read = await client.txn({ success }, call);
    pairs.push(...success.map((_, index) => pairAt(read, index)));
  }
  const plans = instances.map((instance, at) => plan(instance, pairs[2 * at], pairs[2 * at + 1], edit));
  const own = keys.map((key, index) => unchanged(key, pairs[index]?.mod_revision ?? 0));
  // Truncating is safe because the guard's first conditions detect any put to these keys.
  const compare = guarded === undefined ? own : [...guarded, ...own].slice(0, GUARDED_CONDITIONS_MAX);
  const success = nestWrites(
    plans.flatMap(({ writes }) => writes),
    compare.length,
    nested,
  );
  const isWritten = success.length === 0 || (await client.txn({ compare, success }, call)).succeeded;
  return isWritten ? plans.map(({ written }) => written) : undefined;
}

function plan({ name, id }: InstanceName, override: KeyValue | undefined, drain: KeyValue | undefined, edit: Edit) {
  const stored = readOverride(override === undefined ? '{}' : textOf(override.value));
  const before = stored instanceof InvalidRecord ? {} : stored;
  // A drain record older than the override belongs to a previous override that another client has since deleted.
  const isCurrent = drain !== undefined && drain.mod_revision >= (override?.create_revision ?? 0);
  const earlier = readWithdrawal(before.state, isCurrent ? textOf(drain.value) : undefined);
  const isState = 'update' in edit;
  const withdrawal = isState ? edit.update(earlier) : earlier;
  const after = { state: toOverrideState(withdrawal), weight: isState ? before.weight : edit.weight };
  // A weight change or a partial resume must not make a temporary drain permanent, and a new drain must not expire.
  const lease = isState && !edit.isResume ? 0n : (override?.lease ?? 0n);
  const writes = [
    ...update(`${OVERRIDES_PREFIX}${name}/${id}`, override, writeOverride(after), lease),
    ...update(`${DRAINS_PREFIX}${name}/${id}`, drain, writeWithdrawal(withdrawal), 0n, !isCurrent),
  ];
  return { writes, written: { name, id, before, after, drainedNode: withdrawal.node } };
}

function update(key: string, stored: KeyValue | undefined, value: string | undefined, lease: bigint, force = false) {
  if (value === undefined) return stored === undefined ? [] : [del(key)];
  const isSame = stored !== undefined && textOf(stored.value) === value && stored.lease === lease;
  return isSame && !force ? [] : [put(key, Buffer.from(value), lease)];
}
