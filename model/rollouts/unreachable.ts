/** Finds the instances that a configuration's reports omit, because they have lost the store and stopped reporting. */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import type { Fleet } from '../fleet/fleet.ts';
import type { InstanceStatus } from '../fleet/instance-status.ts';
import { EVERY_SERVICE, type NodeRecord } from '../fleet/node-record.ts';
import type { ProcessStatus } from '../fleet/node-status.ts';
import type { Subscriber } from '../releases/subscribers.ts';
import type { GroupProgress } from './progress.ts';

/** Instance IDs. An agent's registered instance is omitted if a report has the name of its node. */
export interface UnreachableInstances {
  /** A reader reports that it holds them, or a renderer that may hold them is unreachable too. */
  readonly held: readonly string[];
  /** Includes an agent's held instances if a report has the name of their node, because it may be theirs. */
  readonly expired: readonly string[];
  /** Registered, but not reporting under their ID. They may report under another name. */
  readonly silent: readonly string[];
  /** The silent instances that get traffic and, according to their agent, read the configuration. */
  readonly unconfirmed: readonly string[];
  /** The unconfirmed instances whose service reports under its IDs, but only on other nodes. */
  readonly missing: readonly string[];
}

/** What is known about the instances that read keys under `prefixes`. */
export interface Readership {
  readonly prefixes: readonly ByteText[];
  readonly subscribers: readonly Subscriber[];
  readonly groups: readonly GroupProgress[];
}

const overlaps = (keys: readonly string[], prefixes: readonly ByteText[]): boolean =>
  keys
    .map(encodeUtf8)
    .some((key) => prefixes.some((prefix) => key.startsWith(prefix) || (key.endsWith('/') && prefix.startsWith(key))));

/** Only node records outlive a lost instance. The other sources cover applications and older agents. */
export function findReadingServices(
  { prefixes, subscribers }: Readership,
  processes: readonly NodeRecord[],
  declared: Iterable<readonly [service: string, keys: readonly string[]]>,
): Set<string> {
  const reads = [...processes.flatMap(({ reads = {} }) => Object.entries(reads)), ...declared];
  return new Set([
    ...reads.flatMap(([service, keys]) => (overlaps(keys, prefixes) ? service : [])),
    ...subscribers.flatMap(({ reporters }) => reporters.flatMap(({ service }) => service ?? [])),
  ]);
}

/** `services` must be limited to those that {@link findReadingServices} returns. */
export function findUnreachable(
  { prefixes, subscribers, groups }: Readership,
  { services, nodes }: Fleet,
): UnreachableInstances {
  const found: Record<keyof UnreachableInstances, string[]> = {
    held: [],
    expired: [],
    silent: [],
    unconfirmed: [],
    missing: [],
  };
  const members = groups.flatMap((group) => group.members.map(({ instance }) => instance));
  const reporting = new Set([...subscribers.map(({ name }) => name), ...members]);
  const unreachableUses = new Set(
    nodes.flatMap(({ processes }) => processes.flatMap(({ state, uses }) => (state === 'alive' ? [] : uses))),
  );
  // Only agents have `details`. `exec` registers and reports over one connection, so it cannot lose just its report.
  const agentsByNode = new Map(nodes.map(({ name, processes }) => [name, processes.filter(({ details }) => details)]));
  const findDeclaringAgents = ({ node = '', name }: InstanceStatus): ProcessStatus[] =>
    (agentsByNode.get(node) ?? []).filter(({ reads }) =>
      Object.entries(reads ?? {}).some(([service, keys]) => service === name && overlaps(keys, prefixes)),
    );
  for (const { name, instances } of services) {
    const mayBeHeld = unreachableUses.has(name) || unreachableUses.has(EVERY_SERVICE);
    const reportingNodes = new Set(instances.filter(({ id }) => reporting.has(id)).map(({ node }) => node));
    for (const instance of instances.filter(({ id }) => !reporting.has(id))) {
      const { id, node = '', state, isInUse } = instance;
      const agents = findDeclaringAgents(instance);
      const mayReportAsNode = agents.length > 0 && reporting.has(node);
      if (state === 'held' || state === 'expired') {
        const isHeld = state === 'held' || mayBeHeld;
        found[isHeld && !mayReportAsNode ? 'held' : 'expired'].push(id);
      } else if (mayReportAsNode) continue;
      else found.silent.push(id);
      if (!isInUse || !agents.some((agent) => agent.state === 'alive')) continue;
      found.unconfirmed.push(id);
      // One process can have several IDs, and agents declare reads per service, so a report may cover its whole node.
      if (reportingNodes.size > 0 && !reportingNodes.has(node)) found.missing.push(id);
    }
  }
  return found;
}
