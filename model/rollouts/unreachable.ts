/** Finds the instances that a configuration's reports omit, because they have lost the store and stopped reporting. */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import type { Fleet } from '../fleet/fleet.ts';
import { EVERY_SERVICE, type NodeRecord } from '../fleet/node-record.ts';
import type { Subscriber } from '../releases/subscribers.ts';
import type { GroupProgress } from './progress.ts';

/** Instance IDs. */
export interface UnreachableInstances {
  /** A reader reports that it holds them, or a renderer that may hold them is unreachable too. */
  readonly held: readonly string[];
  readonly expired: readonly string[];
  /** Registered, but not reporting under their ID. They may report under another name. */
  readonly silent: readonly string[];
}

/** What is known about the instances that read keys under `prefixes`. */
export interface Readership {
  readonly prefixes: readonly ByteText[];
  readonly subscribers: readonly Subscriber[];
  readonly groups: readonly GroupProgress[];
}

/** Only node records outlive a lost instance. The other sources cover applications and older agents. */
export function findReadingServices(
  { prefixes, subscribers }: Readership,
  processes: readonly NodeRecord[],
  declared: Iterable<readonly [service: string, keys: readonly string[]]>,
): Set<string> {
  const overlaps = (key: ByteText): boolean =>
    prefixes.some((prefix) => key.startsWith(prefix) || (key.endsWith('/') && prefix.startsWith(key)));
  const reads = [...processes.flatMap(({ reads = {} }) => Object.entries(reads)), ...declared];
  return new Set([
    ...reads.flatMap(([service, keys]) => (keys.map(encodeUtf8).some(overlaps) ? service : [])),
    ...subscribers.flatMap(({ reporters }) => reporters.flatMap(({ service }) => service ?? [])),
  ]);
}

/** `services` must be limited to those that {@link findReadingServices} returns. */
export function findUnreachable({ subscribers, groups }: Readership, { services, nodes }: Fleet): UnreachableInstances {
  const [held, expired, silent]: [string[], string[], string[]] = [[], [], []];
  const members = groups.flatMap((group) => group.members.map(({ instance }) => instance));
  const reporting = new Set([...subscribers.map(({ name }) => name), ...members]);
  const unreachableUses = new Set(
    nodes.flatMap(({ processes }) => processes.flatMap(({ state, uses }) => (state === 'alive' ? [] : uses))),
  );
  for (const { name, id, state } of services.flatMap(({ instances }) => instances)) {
    if (reporting.has(id)) continue;
    const isUnknown = unreachableUses.has(name) || unreachableUses.has(EVERY_SERVICE);
    if (state === 'held' || (state === 'expired' && isUnknown)) held.push(id);
    else (state === 'expired' ? expired : silent).push(id);
  }
  return { held, expired, silent };
}
