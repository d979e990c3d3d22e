/**
 * Updates either the state or the weight of overrides while preserving the other field, even with concurrent writers.
 */

import { decodeText, prefixRange } from '../../../client/kv/key.ts';
import { del, get, getKeyValueAt, nested, put, unchanged, unchangedSince } from '../../../client/kv/txn.ts';
import type { Compare, KeyValue, RequestOp } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { nestWrites, OPERATIONS_MAX, splitIntoChunks } from '../../../model/nested-writes.ts';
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

/** Each instance has two keys, and nested transactions can hold 4,096 writes if there are at most 64 conditions. */
const BATCH_INSTANCES_MAX = 2_000;
const CONDITIONS_MAX = 64;
/** Above this many services, the conditions cover all services so that they fit in one transaction. */
const SERVICES_MAX = 8;
/** Concurrent commands for one service conflict, and each conflict means that one of them has succeeded. */
const ATTEMPTS_MAX = 50;
const RETRY_STEP_MS = 20;

export type TargetInstance = Pick<InstanceStatus, 'name' | 'id' | 'node'> &
  Partial<Pick<InstanceStatus, 'instance' | 'drainedNodes'>>;

export type Edit =
  | { readonly weight: number | undefined }
  | { readonly update: (before: DrainReasons, target: TargetInstance) => DrainReasons; readonly isResume?: true };

export interface OverrideResult extends InstanceName {
  readonly before: Override;
  readonly after: Override;
  /** The node whose drain covers the instance after the write. */
  readonly drainedNode: string | undefined;
  readonly isChanged: boolean;
}

export interface WriteOptions {
  /** Resolves with additional conditions, most important first. Rejects if the write must not proceed. */
  readonly guard?: (() => Promise<readonly Compare[]>) | undefined;
  /** Applied in the same transaction as the overrides. */
  readonly nodeWrite?: RequestOp | undefined;
}

/** Returns undefined if conditions must cover all services. */
export function listConditionServices(instances: readonly InstanceName[]): string[] | undefined {
  const names = new Set(instances.map(({ name }) => name));
  return names.size > SERVICES_MAX ? undefined : [...names];
}

/** Updates up to {@link BATCH_INSTANCES_MAX} instances in a single transaction. */
export async function writeOverrides(
  context: Context,
  instances: readonly TargetInstance[],
  edit: Edit,
  { guard, nodeWrite }: WriteOptions = {},
): Promise<OverrideResult[]> {
  const all: OverrideResult[] = [];
  const addOutcome = (error: unknown): never => {
    if (error instanceof CommandError)
      error.message += all.length === 0 ? '; nothing was changed' : `; only ${all.length} instances were changed`;
    throw error;
  };
  for (const batch of instances.length === 0 ? [[]] : splitIntoChunks(instances, BATCH_INSTANCES_MAX)) {
    const otherWrites = nodeWrite !== undefined && all.length === 0 ? [nodeWrite] : [];
    let written: OverrideResult[] | undefined;
    for (let attempt = 0; written === undefined; attempt++) {
      if (attempt === ATTEMPTS_MAX) throw new CommandError('the overrides keep changing; run the command again');
      if (attempt > 0) await sleep(Math.random() * attempt * RETRY_STEP_MS, context.io.signal);
      written = await writeBatch(context, batch, edit, (await guard?.().catch(addOutcome)) ?? [], otherWrites);
    }
    all.push(...written);
  }
  return all;
}

async function writeBatch(
  { client, call }: Context,
  instances: readonly TargetInstance[],
  edit: Edit,
  guardConditions: readonly Compare[],
  otherWrites: readonly RequestOp[],
): Promise<OverrideResult[] | undefined> {
  const roots = [OVERRIDES_PREFIX, DRAINS_PREFIX];
  const keys = instances.flatMap(({ name, id }) => roots.map((root) => `${root}${name}/${id}`));
  const pairs: (KeyValue | undefined)[] = [];
  let revision = 0;
  for (const chunk of splitIntoChunks(keys, OPERATIONS_MAX)) {
    const read = await client.txn({ success: chunk.map((key) => get(key)) }, call);
    revision ||= read.header!.revision;
    pairs.push(...chunk.map((_, index) => getKeyValueAt(read, index)));
  }
  const plans = instances.map((instance, at) => planWrites(instance, pairs[2 * at], pairs[2 * at + 1], edit));
  const conditions = [...guardConditions, ...keys.map((key, at) => unchanged(key, pairs[at]?.mod_revision ?? 0))];
  if (conditions.length > CONDITIONS_MAX) {
    // These detect any put to the keys whose own conditions do not fit.
    const services = listConditionServices(instances);
    const prefixes = roots.flatMap((root) => services?.map((name) => `${root}${name}/`) ?? root);
    conditions.unshift(...prefixes.map((prefix) => unchangedSince(prefixRange(prefix), revision)));
  }
  const compare = conditions.slice(0, CONDITIONS_MAX);
  const success = nestWrites([...otherWrites, ...plans.flatMap(({ writes }) => writes)], compare.length, nested);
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
  const drainedNode = target.drainedNodes?.[0] ?? withdrawal.node;
  return { writes, written: { name, id, before, after, drainedNode, isChanged: writes.length > 0 } };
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
