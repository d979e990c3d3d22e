/** Plans a change to either the state or the weight of overrides, which preserves the other field. */
import { type ByteText, decodeUtf8, encodeUtf8 } from '../byte-text.ts';
import { InvalidRecord } from '../invalid-record.ts';
import type { RevisionCondition, StoreEntry, StoreTransaction, Write } from '../store.ts';
import {
  addServiceDrain,
  DRAINS_PREFIX,
  type DrainReasons,
  parseDrainReasons,
  serializeDrainReasons,
  toOverrideState,
} from './drain-record.ts';
import type { Instance, InstanceName } from './instance.ts';
import { formatNodeDrainKey, NODE_DRAIN_RECORD } from './node-drain.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride, serializeOverride } from './override.ts';

/** Nested transactions can hold 4,096 writes if there are at most this many conditions. */
const CONDITIONS_MAX = 64;
/** Above this many services, the conditions cover all services so that they fit in one transaction. */
const SERVICES_MAX = 8;
const ROOTS = [OVERRIDES_PREFIX, DRAINS_PREFIX];

export interface TargetInstance extends InstanceName {
  readonly node: string | undefined;
  readonly instance?: Instance | undefined;
  readonly drainedNodes?: readonly string[] | undefined;
}

export type Edit =
  | { readonly weight: number | undefined }
  | {
      readonly update: (before: DrainReasons, target: TargetInstance) => DrainReasons;
      readonly isResume?: true;
      /** Changes the node's own drain in the same transaction. */
      readonly nodeWrite?: Write;
    };

export interface OverrideResult extends InstanceName {
  readonly before: Override;
  readonly after: Override;
  /** The node whose drain covers the instance after the write. */
  readonly drainedNode: string | undefined;
  readonly isChanged: boolean;
}

export const DRAIN_EDIT: Edit = { update: (before) => addServiceDrain(before, undefined) };

/** Like {@link DRAIN_EDIT}, but the drain of a container ends when another container takes its instance ID. */
export const CONTAINER_DRAIN_EDIT: Edit = {
  update: (before, { instance }) => addServiceDrain(before, instance?.container ?? before.container),
};

export const MAINTENANCE_EDIT: Edit = { update: ({ node }) => ({ isMaintenance: true, node }) };

/**
 * Undoes the first of these that applies: `service drain`, `service maintenance`, a drain of a node that is no longer
 * drained itself.
 */
export const RESUME_EDIT: Edit = {
  isResume: true,
  update: (before, { drainedNodes }) => {
    if (before.isServiceDrain) return { ...before, isServiceDrain: false, container: undefined };
    return before.isMaintenance || drainedNodes !== undefined ? { node: before.node } : {};
  },
};

/** The instances get overrides too, because readers need those to end holds, and agents of 0.5.0 to drain. */
export const createNodeDrainEdit = (node: string): Edit => ({
  update: (before) => ({ ...before, node }),
  nodeWrite: { key: formatNodeDrainKey(node), value: NODE_DRAIN_RECORD },
});

export const createNodeResumeEdit = (node: string): Edit => ({
  isResume: true,
  update: (before) => ({ ...before, node: undefined }),
  nodeWrite: { key: formatNodeDrainKey(node), value: undefined },
});

export const staysOutOfService = ({ after, drainedNode }: OverrideResult): boolean =>
  after.state !== undefined || drainedNode !== undefined;

/** Returns undefined if conditions must cover all services. */
export function listConditionServices(instances: readonly InstanceName[]): string[] | undefined {
  const names = new Set(instances.map(({ name }) => name));
  return names.size > SERVICES_MAX ? undefined : [...names];
}

/** Holds if no key under `prefix` has been put after `revision`. */
export function requireUnchangedPrefix(prefix: string, revision: number): RevisionCondition {
  return { key: encodeUtf8(prefix), isPrefix: true, operator: 'less', modRevision: revision + 1 };
}

/** The keys that {@link planOverrides} reads: the override and the drain record of each target. */
export const listOverrideKeys = (targets: readonly InstanceName[]): ByteText[] =>
  targets.flatMap(({ name, id }) => ROOTS.map((root) => encodeUtf8(`${root}${name}/${id}`)));

export interface StoredOverrides {
  readonly entries: ReadonlyMap<ByteText, StoreEntry | undefined>;
  readonly revision: number;
}

export interface OverridePlan extends StoreTransaction {
  /** In the order of the targets. */
  readonly results: readonly OverrideResult[];
}

/** `guard` has additional conditions, most important first. The transaction fails if an override has changed. */
export function planOverrides(
  targets: readonly TargetInstance[],
  edit: Edit,
  { entries, revision }: StoredOverrides,
  guard: readonly RevisionCondition[],
): OverridePlan {
  const plans = targets.map((target) => planWrites(target, entries, edit));
  const own = listOverrideKeys(targets).map(
    (key): RevisionCondition => ({ key, operator: 'equals', modRevision: entries.get(key)?.modRevision ?? 0 }),
  );
  const conditions = [...guard, ...own];
  if (conditions.length > CONDITIONS_MAX) {
    // These detect any put to the keys whose own conditions do not fit.
    const services = listConditionServices(targets);
    const prefixes = ROOTS.flatMap((root) => services?.map((name) => `${root}${name}/`) ?? root);
    conditions.unshift(...prefixes.map((prefix) => requireUnchangedPrefix(prefix, revision)));
  }
  return {
    conditions: conditions.slice(0, CONDITIONS_MAX),
    writes: [...('update' in edit && edit.nodeWrite ? [edit.nodeWrite] : []), ...plans.flatMap(({ writes }) => writes)],
    results: plans.map(({ result }) => result),
  };
}

function planWrites(target: TargetInstance, entries: StoredOverrides['entries'], edit: Edit) {
  const { name, id } = target;
  const [overrideKey = '', drainKey = ''] = listOverrideKeys([target]);
  const [override, drain] = [entries.get(overrideKey), entries.get(drainKey)];
  const stored = parseOverride(override?.value ?? '{}');
  const before = stored instanceof InvalidRecord ? {} : stored;
  const { createRevision = 0, modRevision = 0 } = override ?? {};
  const previous = parseDrainReasons(
    { state: before.state, createRevision, modRevision },
    drain && { value: decodeUtf8(drain.value) ?? '', modRevision: drain.modRevision },
  );
  const isStateEdit = 'update' in edit;
  const withdrawal = isStateEdit ? edit.update(previous, target) : previous;
  const after = { state: toOverrideState(withdrawal), weight: isStateEdit ? before.weight : edit.weight };
  // A weight change or a partial resume must not make a temporary drain permanent, and a new drain must not expire.
  const lease = override === undefined || (isStateEdit && !edit.isResume) ? 0n : 'keep';
  const record = serializeDrainReasons(withdrawal);
  const isRecordChanged = record !== serializeDrainReasons(previous);
  // A container's drain needs both keys at one revision: the record must be no older, and agents watch the override.
  const isPaired = withdrawal.container !== undefined;
  const overrideWrite = { key: overrideKey, value: serializeOverride(after), lease } as const;
  const overrideWrites = omitIfStored(overrideWrite, override, isPaired && isRecordChanged);
  const forcesRecord = isRecordChanged || (isPaired && overrideWrites.length > 0);
  const drainWrite = { key: drainKey, value: record && encodeUtf8(record), lease: 0n };
  const writes = [...overrideWrites, ...omitIfStored(drainWrite, drain, forcesRecord)];
  const drainedNode = target.drainedNodes?.[0] ?? withdrawal.node;
  return { writes, result: { name, id, before, after, drainedNode, isChanged: writes.length > 0 } };
}

function omitIfStored(write: Write, stored: StoreEntry | undefined, force: boolean): Write[] {
  if (write.value === undefined) return stored === undefined ? [] : [write];
  const isSame = stored?.value === write.value && (write.lease === 'keep' || stored.leaseId === write.lease);
  return isSame && !force ? [] : [write];
}
