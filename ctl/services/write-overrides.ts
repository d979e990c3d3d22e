/** Changes the state or the weight of overrides and keeps the other, even if another operator writes at the same time. */
import { textOf } from '../../client/text/entry.ts';
import { del, get, pairAt, put, unchanged } from '../../client/txn.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import {
  DRAINS_PREFIX,
  readWithdrawal,
  toOverrideState,
  type Withdrawal,
  writeWithdrawal,
} from '../../model/services/drain-record.ts';
import type { InstanceName } from '../../model/services/instance.ts';
import { OVERRIDES_PREFIX, type Override, readOverride, writeOverride } from '../../model/services/override.ts';
import { CommandError, type Context } from '../context.ts';

/** With two keys each, within etcd's default limit of 128 operations in a transaction. */
const BATCH_INSTANCES_MAX = 64;
const ATTEMPTS_MAX = 10;

export type Edit =
  | { readonly weight: number | undefined }
  | { readonly update: (before: Withdrawal) => Withdrawal; readonly isResume?: true };

export interface Written extends InstanceName {
  readonly before: Override;
  readonly after: Override;
  /** The node whose drain includes the instance afterward. */
  readonly drainedNode: string | undefined;
}

export async function writeOverrides(
  context: Context,
  instances: readonly InstanceName[],
  edit: Edit,
): Promise<Written[]> {
  const all: Written[] = [];
  for (let at = 0; at < instances.length; at += BATCH_INSTANCES_MAX) {
    let written: Written[] | undefined;
    for (let attempt = 0; written === undefined; attempt++) {
      if (attempt === ATTEMPTS_MAX) throw new CommandError('the overrides keep changing; run the command again');
      written = await writeBatch(context, instances.slice(at, at + BATCH_INSTANCES_MAX), edit);
    }
    all.push(...written);
  }
  return all;
}

async function writeBatch(
  { client, call }: Context,
  instances: readonly InstanceName[],
  edit: Edit,
): Promise<Written[] | undefined> {
  const keys = instances.flatMap(({ name, id }) =>
    [OVERRIDES_PREFIX, DRAINS_PREFIX].map((root) => `${root}${name}/${id}`),
  );
  const read = await client.txn({ success: keys.map((key) => get(key)) }, call);
  const plans = instances.map((instance, at) => plan(instance, pairAt(read, 2 * at), pairAt(read, 2 * at + 1), edit));
  const success = plans.flatMap(({ writes }) => writes);
  const compare = keys.map((key, index) => unchanged(key, pairAt(read, index)?.mod_revision ?? 0));
  const isWritten = success.length === 0 || (await client.txn({ compare, success }, call)).succeeded;
  return isWritten ? plans.map(({ written }) => written) : undefined;
}

function plan({ name, id }: InstanceName, override: KeyValue | undefined, drain: KeyValue | undefined, edit: Edit) {
  const stored = readOverride(override === undefined ? '{}' : textOf(override.value));
  const before = stored instanceof InvalidRecord ? {} : stored;
  // An older record belongs to an override that another program has deleted since.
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
