/** Operator-side rollout logic: the progress of each group under a configuration, and what has halted it. */
import { type ByteText, decodeUtf8 } from '../byte-text.ts';
import type { Subscriber } from '../releases/subscribers.ts';
import type { StoreEntry } from '../store.ts';
import type { RolloutVersion } from './change.ts';
import {
  ABANDONED_REASON,
  type Crash,
  formatGroupPrefix,
  type GroupName,
  type Halt,
  type HaltSummary,
  parseCrash,
  parseHalt,
  parseMember,
  parseProcessId,
  parseRecordKey,
  parseTurn,
  parseVersions,
  type RolloutMember,
  type Shortage,
  type Turn,
} from './records.ts';

export interface ReportedHalt extends HaltSummary {
  /** Undefined if the group belongs to another prefix, whose publishers can resume it. */
  readonly record: (Turn & Pick<Halt, 'wasProven'>) | undefined;
}

export interface MemberRecord extends RolloutMember {
  /** Distinguishes processes that share an instance name. A member's copies have the same value. */
  readonly processKey: string;
}

export interface GroupProgress extends GroupName {
  /** One per process, sorted by name. */
  readonly members: readonly MemberRecord[];
  /** Includes the copies that members keep under their other prefixes, which have different stamps. */
  readonly records: readonly MemberRecord[];
  /** The number of restarts in progress. */
  readonly turns: number;
  readonly halts: readonly ReportedHalt[];
  /** The changes that wait until more instances are serving. Empty if the group belongs to another prefix. */
  readonly blocked: readonly RolloutVersion[];
  /** The candidates that no instance has passed with. Empty if the group belongs to another prefix. */
  readonly unproven: readonly RolloutVersion[];
  /** The last restart that an operator has asked for. Set by `readRollouts`. */
  readonly restart?: string | undefined;
  /** The instances that keep crashing outside a rollout. */
  readonly crashes: readonly Crash[];
  /** The instances that kept crashing before the last write. Set by `withoutEndedHalts`. */
  readonly crashedEarlier?: readonly string[];
}

interface GroupAccumulator extends GroupName {
  readonly members: Map<string, MemberRecord>;
  readonly records: MemberRecord[];
  readonly halts: ReportedHalt[];
  readonly blocked: RolloutVersion[];
  readonly unproven: RolloutVersion[];
  readonly crashes: Crash[];
  readonly turns: Map<string, ReportedHalt | undefined>;
  readonly alive: Set<string>;
  hasOwnMembers: boolean;
}

type StoredEntry = Pick<StoreEntry, 'key' | 'value' | 'modRevision'>;

const toText = (bytes: ByteText): string => decodeUtf8(bytes) ?? '';

/** Skips entries that are not valid rollout records. The result includes resumed halts; see {@link withoutResumedHalts}. */
export function summarizeRollouts(entries: Iterable<StoredEntry>): GroupProgress[] {
  const groups = new Map<string, GroupAccumulator>();
  const findOrCreateGroup = ({ prefix, group }: GroupName): GroupAccumulator => {
    const id = formatGroupPrefix({ prefix, group });
    const found: GroupAccumulator = groups.get(id) ?? {
      prefix,
      group,
      members: new Map(),
      records: [],
      halts: [],
      blocked: [],
      unproven: [],
      crashes: [],
      turns: new Map(),
      alive: new Set(),
      hasOwnMembers: false,
    };
    groups.set(id, found);
    return found;
  };
  for (const { key, value, modRevision: revision } of entries) {
    const recordKey = parseRecordKey(toText(key));
    if (recordKey === undefined) continue;
    const { section, name } = recordKey;
    if (section === 'members' || section === 'readers') {
      const text = toText(value);
      const member = parseMember(text);
      if (member === undefined) continue;
      // Any reader of a shared prefix can write a copy, so only a key's own location reliably identifies its group.
      const group = findOrCreateGroup(section === 'members' ? recordKey : member);
      // Processes compete for a shared name under each prefix separately, so the name of a key does not identify them.
      const processKey = `${member.instance}@${parseProcessId(text) ?? name}`;
      const record = { ...member, processKey };
      group.records.push(record);
      group.hasOwnMembers ||= section === 'members';
      if (section === 'members' || !group.members.has(processKey)) group.members.set(processKey, record);
    } else if (section === 'alive') findOrCreateGroup(recordKey).alive.add(name);
    else if (section === 'turns') {
      const turn = parseTurn(toText(value));
      findOrCreateGroup(recordKey).turns.set(
        name,
        turn && !turn.wasUnhealthy
          ? { instance: turn.instance, reason: ABANDONED_REASON, revision, record: turn }
          : undefined,
      );
    } else if (section === 'halts') {
      const halt = parseHalt(toText(value));
      if (halt?.change.track !== name) continue;
      const {
        id: _id,
        change: _change,
        previous: _previous,
        isRestart: _isRestart,
        wasProven: _wasProven,
        ...summary
      } = halt;
      findOrCreateGroup(recordKey).halts.push({ ...summary, revision, record: halt });
    } else if (section === 'versions') {
      const { candidate, isProven } = parseVersions(toText(value));
      if (candidate !== undefined && !isProven) findOrCreateGroup(recordKey).unproven.push(candidate);
    } else if (section === 'blocked') {
      const turn = parseTurn(toText(value));
      if (turn !== undefined) findOrCreateGroup(recordKey).blocked.push(turn.change);
    } else if (section === 'crashes') {
      const crash = parseCrash(toText(value));
      if (crash?.isRepeat) findOrCreateGroup(recordKey).crashes.push(crash);
    }
  }
  // The versions outlive their group.
  const isPresent = ({ records, halts, blocked, crashes, turns, alive }: GroupAccumulator): boolean =>
    records.length + halts.length + blocked.length + crashes.length + turns.size + alive.size > 0;
  return [...groups]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([, group]) => (isPresent(group) ? toProgress(group) : []));
}

function toProgress({
  prefix,
  group,
  members,
  records,
  halts,
  blocked,
  unproven,
  crashes,
  turns,
  alive,
  hasOwnMembers,
}: GroupAccumulator): GroupProgress {
  const abandoned = [...turns].flatMap(([name, halt]) => (alive.has(name) ? [] : (halt ?? [])));
  const copied = hasOwnMembers ? undefined : records.find(({ halt }) => halt !== undefined)?.halt;
  return {
    prefix,
    group,
    members: [...members.values()].sort((a, b) => a.instance.localeCompare(b.instance, 'en', { numeric: true })),
    records,
    turns: alive.size,
    halts: [...halts, ...abandoned, ...(copied === undefined ? [] : [{ ...copied, record: undefined }])],
    blocked,
    unproven,
    crashes,
  };
}

/** Selects the groups that read keys under `prefix`, without the records that describe their other prefixes. */
export function selectReaders(groups: readonly GroupProgress[], prefix: string): GroupProgress[] {
  const isRelevant = ({ stamps }: RolloutMember): boolean =>
    Object.keys(stamps).some((range) => range.startsWith(prefix));
  return groups.flatMap((group) => {
    const records = group.records.filter(isRelevant);
    return records.length > 0 || group.prefix.startsWith(prefix) ? { ...group, records } : [];
  });
}

/** Omits resumed halts. Instances delete these, but there may be no instance running. */
export function withoutResumedHalts(group: GroupProgress, resumed: readonly string[]): GroupProgress {
  return { ...group, halts: group.halts.filter(({ record }) => record === undefined || !resumed.includes(record.id)) };
}

/** Instances that are starting or unhealthy do not make a rollout unfinished. */
export function isRollingOut({ members, turns }: GroupProgress): boolean {
  return turns > 0 || members.some(({ state }) => state === 'waiting' || state === 'restarting');
}

/** Finds the member that is next, but cannot restart because too few others are serving. */
export const findBlockedMember = ({
  members,
}: GroupProgress): (RolloutMember & { readonly shortage: Shortage }) | undefined =>
  members.find((member): member is MemberRecord & { shortage: Shortage } => member.shortage !== undefined);

/** Whether the instance that caused the halt is healthy with the halted values again, because `stable` has failed too. */
export const hasRecovered = ({ members }: GroupProgress, { instance, record }: ReportedHalt): boolean =>
  record?.wasProven === true && members.some((each) => each.instance === instance && each.state === 'current');

/** The versions that are held back for want of serving instances, or of a proof that instances which are down cannot give. */
export function listForcible({ blocked, unproven, members }: GroupProgress): RolloutVersion[] {
  const isDown = ({ availability }: MemberRecord): boolean => availability !== 'serving' && availability !== 'drained';
  return [...blocked, ...(members.some(isDown) ? unproven : [])];
}

/** Names the members that cannot see a pause of the prefix that the groups were read for. */
export const listUnpausableNames = (groups: readonly GroupProgress[]): string[] => [
  ...new Set(groups.flatMap(({ records }) => records.flatMap((each) => (each.ignoresPause ? each.instance : [])))),
];

export const countUpdatedMembers = ({ members }: GroupProgress): number =>
  members.filter(({ state }) => state === 'current').length;

/** Lists the subscribers that do not take turns. */
export function listUnpacedSubscribers(
  subscribers: readonly Subscriber[],
  groups: readonly GroupProgress[],
): Subscriber[] {
  const paced = new Set(groups.flatMap(({ members }) => members.map(({ instance }) => instance)));
  return subscribers.filter(({ name }) => !paced.has(name));
}

/**
 * Lists the subscribers known to restart immediately: they either report this, or are missing from their service's
 * group.
 */
export function listUncoordinatedSubscribers(
  subscribers: readonly Subscriber[],
  groups: readonly GroupProgress[],
): Subscriber[] {
  const names = new Set(groups.filter(({ members }) => members.length > 0).map(({ group }) => group));
  return listUnpacedSubscribers(subscribers, groups).filter(({ reporters }) =>
    reporters.some(({ restartsAtOnce, service }) => restartsAtOnce || (service !== undefined && names.has(service))),
  );
}

/** Whether every member is unhealthy, in which case the last release is a suspect. */
export function hasOutage({ members, turns }: GroupProgress): boolean {
  const release = members[0]?.release ?? 0;
  const isDown = ({ state, check, runs }: RolloutMember): boolean =>
    state === 'unhealthy' || (state === 'restarting' && check !== undefined && runs === release);
  return release >= 2 && turns === 0 && members.every(isDown);
}
