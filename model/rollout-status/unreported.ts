/** Finds the rows of registered instances without a report. */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import type { Fleet } from '../fleet/fleet.ts';
import type { InstanceStatus } from '../fleet/instance-status.ts';
import { EVERY_SERVICE, type NodeRecord } from '../fleet/node-record.ts';
import type { ProcessStatus } from '../fleet/node-status.ts';
import { createRow, type Reports, type Row, type RowCause } from './rows.ts';

/** What is known about the instances that read keys under `prefixes`. */
export interface Readership extends Reports {
  readonly prefixes: readonly ByteText[];
  /** Instances that have reported or been held earlier. */
  readonly expected?: ReadonlySet<string>;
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
export function listUnreported(
  { prefixes, subscribers, groups, expected }: Readership,
  { services, nodes }: Fleet,
): Row[] {
  const reporting = new Set([
    ...subscribers.flatMap(({ name, reporters }) => [name, ...reporters.flatMap(({ instances = [] }) => instances)]),
    ...groups.flatMap(({ members }) => members.map(({ instance }) => instance)),
  ]);
  const unreachableUses = new Set(
    nodes.flatMap(({ processes }) => processes.flatMap(({ state, uses }) => (state === 'alive' ? [] : uses))),
  );
  // Only agents have `details`. `exec` registers and reports over one connection, so it cannot lose just its report.
  const agentsByNode = new Map(nodes.map(({ name, processes }) => [name, processes.filter(({ details }) => details)]));
  const findDeclaringAgents = ({ node = '', name }: InstanceStatus): ProcessStatus[] =>
    (agentsByNode.get(node) ?? []).filter(
      ({ reads = {} }) => Object.hasOwn(reads, name) && overlaps(reads[name] ?? [], prefixes),
    );
  return services.flatMap(({ name, instances }) => {
    const mayBeHeld = unreachableUses.has(name) || unreachableUses.has(EVERY_SERVICE);
    const reportingNodes = new Set(instances.filter(({ id }) => reporting.has(id)).map(({ node }) => node));
    const classify = (instance: InstanceStatus): RowCause | undefined => {
      const { id, node = '', state, isInUse } = instance;
      const agents = findDeclaringAgents(instance);
      const mayReportAsNode = agents.length > 0 && reporting.has(node);
      if (state === 'held' || state === 'expired')
        return (state === 'held' || mayBeHeld) && !mayReportAsNode ? 'held' : 'expired';
      if (mayReportAsNode) return undefined;
      if (!isInUse || !agents.some((agent) => agent.state === 'alive')) return expected?.has(id) ? 'silent' : undefined;
      // One process can have several IDs, and agents declare reads per service, so a report may cover its whole node.
      return reportingNodes.size > 0 && !reportingNodes.has(node) ? 'missing' : 'silent';
    };
    return instances.flatMap((instance) => {
      const cause = reporting.has(instance.id) ? undefined : classify(instance);
      return cause === undefined ? [] : createRow(instance.id, cause);
    });
  });
}

export const isHeld = ({ cause }: Row): boolean => cause === 'held';

/** Whether the instance is unreachable, and not known to be held. */
export const isLost = (row: Row): boolean => row.state === 'unreachable' && !isHeld(row);
