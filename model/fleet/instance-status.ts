/** The operator's view of an instance: its keys in all layouts, its failure record, its override and its holds. */
import { InvalidRecord } from '../invalid-record.ts';
import { isUsable, mergeRecords } from '../services/catalog.ts';
import type { FailedCheck, FailureRecord } from '../services/failure.ts';
import { parseWriterNode } from '../services/hold-marker.ts';
import {
  formatEndpoint,
  type Instance,
  type InstanceName,
  parseWeightAttribute,
  readNodeFromId,
  type ServiceState,
} from '../services/instance.ts';
import type { InstanceRecord } from '../services/layout.ts';
import { listNodeNames } from '../services/node-drain.ts';
import type { Override } from '../services/override.ts';
import type { InstancePart } from './records.ts';

/**
 * - `invalid`: the instance has keys, but no output can parse any of them.
 * - `expired`: its keys have expired without its agent deregistering it.
 * - `held`: it has expired, and a reader reports that it still serves it.
 */
export type InstanceState = ServiceState | 'invalid' | 'expired' | 'held';

export const STATE_LABELS: Readonly<Record<InstanceState, string>> = {
  up: 'healthy',
  failing: 'unhealthy',
  starting: 'starting',
  draining: 'draining',
  maintenance: 'maintenance',
  invalid: 'invalid',
  expired: 'expired',
  held: 'held',
};

/** Whether the instance is in use although no health check confirms that it works. */
export const isUnchecked = ({ state, instance }: Pick<InstanceStatus, 'state' | 'instance'>): boolean =>
  state === 'up' && instance?.unchecked === true;

export const formatState = (status: Pick<InstanceStatus, 'state' | 'instance'>): string =>
  isUnchecked(status) ? 'unchecked' : STATE_LABELS[status.state];

/** A reader's report that it is still serving an expired instance. */
export interface InstanceHold {
  readonly node: string;
  /** ISO 8601. */
  readonly since: string;
}

export interface InstanceStatus extends InstanceName {
  readonly node: string | undefined;
  /** The Kubernetes cluster of its node. */
  readonly cluster?: string | undefined;
  /** `ip:port`; undefined if no record has it. */
  readonly address: string | undefined;
  /** Additional addresses by tag. */
  readonly addresses: Instance['addresses'];
  readonly zone: string | undefined;
  /** The weight while it is healthy; undefined if only the address is registered. */
  readonly weight: number | undefined;
  readonly tags: Instance['tags'];
  readonly attrs: Instance['attrs'];
  readonly state: InstanceState;
  /** When the state began, in Unix milliseconds; undefined if no record has that time. */
  readonly since: number | undefined;
  /** The reason for the state in one line, or ''. Contains text from users and checks. */
  readonly detail: string;
  /** The record merged from all layouts; undefined if none is valid. */
  readonly instance: Instance | undefined;
  /** Whether the instance is registered as usable. With `--max-withdrawn`, this includes some unhealthy instances. */
  readonly isInUse: boolean;
  readonly override: Override;
  /** An override drains the instance, but no agent has applied it, so the instance still receives traffic. */
  readonly isOverridePending: boolean;
  /** The names under which its node is drained. Undefined if there are none. */
  readonly drainedNodes?: readonly string[] | undefined;
  readonly checks: readonly FailedCheck[];
  /** Set if only the record of its crash is left. */
  readonly hasCrashed?: true | undefined;
  /** The nodes whose readers hold the instance. */
  readonly heldBy: readonly string[];
  /** Invalid records, which agents and readers ignore. */
  readonly errors: readonly { readonly key: string; readonly reason: string }[];
  /** The instance's keys, one per layout. */
  readonly keys: readonly string[];
  /** The lease of the first key, in decimal; `0` for none. */
  readonly lease: string;
}

/** Returns undefined if there is no evidence that the instance exists, such as when only a weight override is left. */
export function buildInstanceStatus(
  { name, id }: InstanceName,
  parts: readonly InstancePart[],
  holds: readonly InstanceHold[] = [],
): InstanceStatus | undefined {
  const facts = collectFacts(parts);
  const { records, storedParts, failure, override, errors } = facts;
  const record = records.length > 1 ? mergeRecords(records)[0] : records[0];
  const instance = record?.instance;
  const state = chooseState(facts, instance, holds.length > 0);
  if (state === undefined) return undefined;
  const { attrs = {}, addresses = {}, tags = [] } = instance ?? {};
  const isInUse = instance !== undefined && isUsable(instance);
  const owner = readNodeFromId(id);
  const status = {
    name,
    id,
    node: instance?.node ?? facts.remoteNode ?? (failure?.agent || undefined) ?? owner ?? facts.writerNode,
    cluster: facts.remoteNode !== undefined || attrs.cluster === owner ? owner : undefined,
    address: instance === undefined ? failure?.address || undefined : formatEndpoint(instance),
    addresses,
    zone: attrs.zone ?? failure?.zone,
    // An unusable instance is stored with weight 0, so show the weight it will have once it is usable again.
    weight: record?.layout !== 'json' ? undefined : isInUse ? record.instance.weight : parseWeightAttribute(attrs),
    tags,
    attrs,
    state,
    since: parseTime(state === 'failing' ? failure?.since : state === 'held' ? holds[0]?.since : undefined),
    detail: '',
    instance,
    isInUse,
    override,
    isOverridePending: isInUse && override.state !== undefined,
    checks: failure?.checks ?? [],
    hasCrashed: failure?.exited,
    heldBy: state === 'held' ? [...new Set(holds.map(({ node }) => node))] : [],
    errors,
    keys: storedParts.map(({ key }) => key),
    lease: storedParts[0]?.lease ?? '0',
  };
  status.detail = describeState(status);
  return status;
}

/** Returns `status` itself unless one of the `drained` nodes covers the instance. */
export function applyNodeDrains(status: InstanceStatus, drained: ReadonlySet<string>): InstanceStatus {
  const { node, cluster, override, isInUse, state } = status;
  const drainedNodes = listNodeNames(node, cluster).filter((name) => drained.has(name));
  if (drainedNodes.length === 0) return status;
  if (override.state !== undefined || !(isInUse || state === 'draining')) return { ...status, drainedNodes };
  const detail = isInUse ? 'draining requested, but still in use' : 'its node is drained';
  return { ...status, drainedNodes, isOverridePending: isInUse, detail };
}

interface InstanceFacts {
  readonly records: InstanceRecord[];
  readonly storedParts: InstancePart[];
  readonly errors: InstanceStatus['errors'][number][];
  failure?: FailureRecord;
  override: Override;
  isMarked: boolean;
  writerNode?: string | undefined;
  remoteNode?: string | undefined;
}

function collectFacts(parts: readonly InstancePart[]): InstanceFacts {
  const facts: InstanceFacts = { records: [], storedParts: [], errors: [], override: {}, isMarked: false };
  for (const part of parts) {
    if (part.kind === 'marker') {
      facts.isMarked = true;
      facts.remoteNode = part.remoteNode;
      facts.writerNode = parseWriterNode(part.writer);
      continue;
    }
    const { kind, record, key } = part;
    if (kind === 'instance') facts.storedParts.push(part);
    if (record instanceof InvalidRecord) facts.errors.push({ key, reason: record.reason });
    else if (kind === 'instance') facts.records.push(record);
    else if (kind === 'override') facts.override = record;
    else facts.failure = record;
  }
  // An instance that is registered has started again.
  if (facts.failure?.exited && facts.storedParts.length > 0) delete facts.failure;
  return facts;
}

function chooseState(facts: InstanceFacts, instance: Instance | undefined, isHeld: boolean): InstanceState | undefined {
  const { storedParts, failure, override, isMarked } = facts;
  if (instance !== undefined && isUsable(instance)) return failure === undefined ? 'up' : 'failing';
  if (instance !== undefined) return override.state ?? instance.state;
  if (storedParts.length > 0) return 'invalid';
  // The `address` layout has no key for a drained or unhealthy instance, so fall back to these records.
  if (override.state !== undefined) return override.state;
  if (failure !== undefined) return 'failing';
  if (isHeld) return 'held';
  return isMarked ? 'expired' : undefined;
}

function describeState(status: InstanceStatus): string {
  const { state, instance, isInUse, override, checks, heldBy, errors } = status;
  if (status.isOverridePending) return `${override.state} requested, but still in use`;
  if (state === 'held') return `expired; held by ${heldBy.join(', ')}`;
  if (state === 'expired') return 'its agent stopped renewing it';
  if (state === 'invalid') return errors[0]?.reason ?? '';
  const hostCheck = instance?.host?.checks.find((check) => check.status === 'critical');
  if (state === 'failing') {
    const output = takeFirstLine(checks[0]?.output || checks[0]?.check || hostCheck?.output || hostCheck?.name || '');
    return isInUse ? `still in use (--max-withdrawn): ${output}` : output;
  }
  if (errors[0] !== undefined) return `invalid record ignored: ${errors[0].reason}`;
  return instance === undefined ? 'not registered' : takeFirstLine(hostCheck?.notes ?? '');
}

const takeFirstLine = (text: string): string => text.split('\n', 1)[0] ?? '';

export function parseTime(iso: string | undefined): number | undefined {
  const ms = iso === undefined ? Number.NaN : Date.parse(iso);
  return Number.isNaN(ms) ? undefined : ms;
}
