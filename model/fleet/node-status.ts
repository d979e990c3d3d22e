/** The operator's view of a node: its process records, rendered files and instances. */
import { InvalidRecord } from '../invalid-record.ts';
import type { InstanceStatus } from './instance-status.ts';
import type { NodeRecord, NodeRole, ReportedHold, ReportedStaleness } from './node-record.ts';
import type { NodePart } from './records.ts';

/**
 * `unknown` means that there is no evidence for either other state. `client.register` and users without permission write
 * no record.
 */
export type NodeState = 'alive' | 'unreachable' | 'unknown';

export interface ProcessStatus extends NodeRecord {
  readonly process: string;
  readonly state: NodeState;
  readonly key: string;
  /** The record's lease, in decimal. See `computeMinUnreachableSeconds`. */
  readonly lease: string;
}

export interface NodeStatus {
  readonly name: string;
  /** `unreachable` if any of its processes is. */
  readonly state: NodeState;
  readonly runs: readonly NodeRole[];
  readonly versions: readonly string[];
  /** The number of its instances in any state, including those that its agents write under other prefixes. */
  readonly instances: number;
  /** Whether `node drain` is in effect, which also covers instances that start later. */
  readonly isDrained: boolean;
  /** The number of its instances that are drained by an override or with the node. */
  readonly draining: number;
  /** The number of instances that its unreachable processes had. */
  readonly hadInstances: number;
  /** The instances of its unreachable processes that are no longer listed, by service. */
  readonly lost: ReadonlyMap<string, number>;
  /** Only from live processes, like `holds`. */
  readonly stale: readonly ReportedStaleness[];
  readonly holds: readonly ReportedHold[];
  readonly processes: readonly ProcessStatus[];
}

/**
 * Reports each process as `alive` or `unreachable`. A process becomes `unknown` only once the node's instances are
 * considered.
 */
export function buildProcessStatuses(parts: readonly NodePart[]): ProcessStatus[] {
  const live = new Set(parts.flatMap((part) => (part.kind === 'liveness' ? part.process : [])));
  return parts.flatMap((part): ProcessStatus | [] => {
    if (part.kind !== 'process' || part.record instanceof InvalidRecord) return [];
    const { process, key, lease, record } = part;
    return { ...record, process, key, lease, state: live.has(process) ? 'alive' : 'unreachable' };
  });
}

/** `instances` contains every instance that references this node. */
export function buildNodeStatus(
  name: string,
  parts: readonly NodePart[],
  instances: readonly InstanceStatus[],
): NodeStatus {
  const registered = instances.filter(isRegistered);
  const processes = markPossiblyReplaced(buildProcessStatuses(parts), registered);
  const alive = processes.filter(({ state }) => state === 'alive');
  const vanished = processes.filter(({ state }) => state === 'unreachable');
  const runs = new Set(processes.map(({ role }) => role));
  if (parts.some(({ kind }) => kind === 'file')) runs.add('renderer');
  const isKnown = alive.length > 0 && alive.length === processes.length;
  return {
    name,
    state: vanished.length > 0 ? 'unreachable' : isKnown ? 'alive' : 'unknown',
    runs: [...runs].sort(),
    versions: [...new Set([...alive, ...vanished].map(({ version }) => version))].sort(),
    instances: Math.max(
      registered.length,
      alive.reduce((sum, process) => sum + process.instances, 0),
    ),
    isDrained: parts.some(({ kind }) => kind === 'drain'),
    draining: instances.filter(
      ({ override, drainedNodes }) => override.state === 'draining' || (drainedNodes && !override.state),
    ).length,
    hadInstances: vanished.reduce((sum, { instances: had }) => sum + had, 0),
    lost: countMissingInstances(processes, instances),
    stale: alive.flatMap(({ stale }) => stale),
    holds: alive.flatMap(({ holds }) => holds),
    processes,
  };
}

/** Whether a running owner maintains a key for the instance. */
export const isRegistered = ({ keys, checks, hasCrashed }: InstanceStatus): boolean =>
  keys.length > 0 || (checks.length > 0 && !hasCrashed);

/** If all of a vanished agent's instances are still registered, an agent that writes no record may have replaced it. */
function markPossiblyReplaced(processes: ProcessStatus[], registered: readonly InstanceStatus[]): ProcessStatus[] {
  if (processes.every(({ state }) => state === 'alive')) return processes;
  const missing = countMissingInstances(processes, registered);
  return processes.map((process) => {
    const names = Object.keys(process.services);
    const isReplaced = process.state === 'unreachable' && names.length > 0 && !names.some((name) => missing.has(name));
    return isReplaced ? { ...process, state: 'unknown' } : process;
  });
}

/** Counts the instances of unreachable processes that `listed` does not account for, by service. */
function countMissingInstances(
  processes: readonly ProcessStatus[],
  listed: readonly InstanceStatus[],
): Map<string, number> {
  const missing = new Map<string, number>();
  if (!processes.some(({ state }) => state === 'unreachable')) return missing;
  const add = (counts: Map<string, number>, name: string, count: number) =>
    counts.set(name, (counts.get(name) ?? 0) + count);
  const unclaimed = new Map<string, number>();
  for (const { name } of listed) add(unclaimed, name, 1);
  for (const { state, services } of processes) {
    for (const [name, count] of Object.entries(services)) {
      if (state === 'alive') add(unclaimed, name, -count);
      else if (state === 'unreachable') add(missing, name, count);
    }
  }
  for (const [name, previousCount] of missing) {
    const count = previousCount - Math.max(0, unclaimed.get(name) ?? 0);
    if (count > 0) missing.set(name, count);
    else missing.delete(name);
  }
  return missing;
}
