/** Reads everything that an instance's decisions depend on, in one transaction whose size is independent of the group's. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue, RangeResponse, RequestOp } from '../../core/wire/messages.ts';
import { formatPauseKey } from '../../model/releases/key-layout.ts';
import type { Group } from '../../model/rollouts/admission.ts';
import { isDrainedByName } from '../../model/rollouts/availability.ts';
import type { RolloutChange, RolloutVersion } from '../../model/rollouts/change.ts';
import { formatResumeKey, parsePause, parseResumption, type Waiver } from '../../model/rollouts/controls.ts';
import { type Blame, findBlame } from '../../model/rollouts/findings.ts';
import type { Tracks } from '../../model/rollouts/group-record.ts';
import { parseCall, parseHalt, parseVersions, type Section } from '../../model/rollouts/records.ts';
import { type Finding, formatFindingPrefix, parseTrafficRecord } from '../../model/traffic/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { filterReadable, isDenial, isPermitted } from '../kv/denial.ts';
import { decodeText, prefixRange, type RequestRange } from '../kv/key.ts';
import { get } from '../kv/txn.ts';
import { type GroupKeys, indexByName, LAST_TURN_NAME, parseRecordName, toSingleKeyRange } from './group-keys.ts';

/** What the instance's permissions let it see. */
export interface Visibility {
  /** The prefixes whose pauses the instance cannot see. */
  readonly unpausable: readonly string[];
  readonly readsFindings: boolean;
}

export interface GroupSnapshot extends Group, Tracks, Visibility {
  readonly revision: number;
  /** The IDs of the halts that an operator has lifted. */
  readonly resumedHaltIds: readonly string[];
  /** The versions that an operator has forced. */
  readonly forced: readonly RolloutVersion[];
  /** The last restart that an operator has asked for. */
  readonly restart: string | undefined;
  /** The number of instances in either queue. */
  readonly waiting: number;
  readonly lastTurnRevision: number;
  readonly seats: number;
  readonly hasSeat: boolean;
  /** The prefixes that are known not to be paused. */
  readonly unpaused: readonly string[];
  /** How the instance is failing real requests, if it is. */
  readonly blame: Blame | undefined;
  /** The versions that an operator has resumed despite a finding. */
  readonly accepted: readonly RolloutVersion[];
  /** Whether an override matches this instance by name. */
  readonly isDrainedByName: boolean;
  /** This instance's own records, as currently stored. */
  readonly keyName: string;
  readonly ticket: KeyValue | undefined;
  readonly isTurnStored: boolean;
  readonly turnLease: bigint | undefined;
  readonly unansweredCall: KeyValue | undefined;
  /** The keys with which operators and load balancers control the instance. */
  readonly controls: readonly RequestRange[];
}

interface Reader {
  /** Identifies this process's ticket and turn. */
  readonly id: string;
  readonly instance: string;
  readonly prefixes: readonly string[];
  /** The name under which to look for overrides. Undefined if the instance knows whether it is drained. */
  readonly overrideName: string | undefined;
  /** Undefined if findings must not halt a rollout. */
  readonly registration: RegisteredName | undefined;
}

/** The name under which load balancers know an instance. */
export interface RegisteredName {
  readonly service: string;
  readonly id: string;
}

const COUNT_ONLY = { count_only: true } as const;
/** Keeps the read within etcd's default limit of 128 operations. */
const PAUSABLE_PREFIXES_MAX = 64;

export class GroupReader {
  readonly #client: EtcdClient;
  readonly #keys: GroupKeys;
  readonly #reader: Reader;
  /** The controls that the user lacks permission to read. An instance can take turns without them. */
  readonly #deniedKeys = new Set<string>();
  /** The change during which they were denied. The next one checks the permissions again. */
  #deniedRevision: number | undefined;
  /** Whether the last read found no other member. Only then do the findings about whole routes matter. */
  #isAlone = true;

  constructor(client: EtcdClient, keys: GroupKeys, reader: Reader) {
    this.#client = client;
    this.#keys = keys;
    this.#reader = reader;
  }

  /** `member` is the last segment of this instance's member key, if it has written one. */
  async read(
    member: string | undefined,
    change: RolloutChange | undefined,
    options: CallOptions,
  ): Promise<GroupSnapshot> {
    const keys = this.#keys;
    const { id, instance, prefixes, overrideName, registration } = this.#reader;
    if (change !== undefined && change.revision !== this.#deniedRevision) this.#deniedKeys.clear();
    this.#deniedRevision = change?.revision ?? this.#deniedRevision;
    const keyName = member ?? id;
    // A release's prefix can contain the prefix that the instance reads.
    const allPrefixes = [...new Set([...Object.keys(change?.releases ?? {}), ...prefixes.toReversed()])];
    const pausable = allPrefixes
      .slice(0, PAUSABLE_PREFIXES_MAX)
      .map((prefix) => ({ prefix, ...toSingleKeyRange(formatPauseKey(prefix)) }));
    const resumeKey = toSingleKeyRange(formatResumeKey(keys.name.prefix));
    const overrides = overrideName === undefined ? undefined : keys.overrides(overrideName);
    const findingRanges = registration === undefined ? [] : listFindingRanges(registration, this.#isAlone);
    const controls = [resumeKey, ...pausable, ...(overrides ? [overrides] : []), ...findingRanges].filter(
      ({ key }) => !this.#deniedKeys.has(key),
    );
    const count = (section: Section): RequestOp => get(keys.section(section), COUNT_ONLY);
    const getOwn = (section: Section, name: string): RequestOp => get(keys.record(section, name));
    const requests = {
      members: count('members'),
      unhealthy: count('unhealthy'),
      turns: count('turns'),
      alive: count('alive'),
      queue: count('queue'),
      priorityQueue: count('priorityQueue'),
      blocked: count('blocked'),
      seats: count('seats'),
      ownMember: get(keys.record('members', keyName), COUNT_ONLY),
      ownUnhealthy: getOwn('unhealthy', keyName),
      ownSeat: getOwn('seats', encodeURIComponent(instance)),
      ticket: getOwn('queue', id),
      priorityTicket: getOwn('priorityQueue', id),
      ownTurn: getOwn('turns', id),
      ownAlive: getOwn('alive', id),
      call: getOwn('calls', keyName),
      lastTurn: getOwn('lastTurn', LAST_TURN_NAME),
      halts: get(keys.section('halts')),
      versions: get(keys.section('versions')),
    };
    const success = [...Object.values(requests), ...controls.map((range) => get(range))];
    const response = await this.#client
      .txn({ success }, options)
      .catch((error: unknown) => this.#dropDeniedControls(error, controls, options));
    if (response === undefined) return this.read(member, change, options);
    const ranges = response.responses.map(({ response_range }) => response_range as RangeResponse);
    const read = Object.fromEntries(Object.keys(requests).map((name, at) => [name, ranges[at]])) as Record<
      keyof typeof requests,
      RangeResponse
    >;
    const [members, turnCount] = [read.members.count - read.ownMember.count, read.turns.count - read.ownTurn.count];
    const byControl = new Map(controls.map((range, at) => [range, ranges.at(at - controls.length)!.kvs]));
    const [resumption] = byControl.get(resumeKey)?.map(({ value }) => parseResumption(decodeText(value))) ?? [];
    const ownOverrides = indexByName((overrides && byControl.get(overrides)) ?? []);
    const findings = findingRanges.flatMap((range) => byControl.get(range) ?? []).flatMap(toFinding);
    const selectOwn = (waivers: readonly Waiver[] = []): RolloutVersion[] =>
      waivers.flatMap(({ group, change: waived }) => (group === keys.name.group ? waived : []));
    this.#isAlone = members === 0;
    return {
      revision: response.header!.revision,
      prefix: keys.name.prefix,
      members,
      unhealthy: read.unhealthy.count - read.ownUnhealthy.count,
      queued: read.queue.count - read.ticket.count,
      waiting: read.queue.count + read.priorityQueue.count,
      isBlocked: read.blocked.count > 0,
      turnCount,
      hasAbandonedTurns: turnCount > read.alive.count - read.ownAlive.count,
      lastTurnRevision: read.lastTurn.kvs[0]?.mod_revision ?? 0,
      seats: read.seats.count,
      hasSeat: read.ownSeat.count > 0,
      halts: read.halts.kvs.flatMap((stored) => {
        const halt = parseHalt(decodeText(stored.value));
        return halt?.change.track === parseRecordName(stored) ? { ...halt, revision: stored.mod_revision } : [];
      }),
      versions: new Map(
        read.versions.kvs.map((stored) => [parseRecordName(stored), parseVersions(decodeText(stored.value))]),
      ),
      pauses: pausable.flatMap(
        (range) => byControl.get(range)?.map(({ value }) => parsePause(range.prefix, decodeText(value))) ?? [],
      ),
      unpaused: pausable.filter((range) => byControl.get(range)?.length === 0).map(({ prefix }) => prefix),
      unpausable: allPrefixes.filter(
        (prefix) => !pausable.some((range) => range.prefix === prefix && byControl.has(range)),
      ),
      resumedHaltIds: resumption?.halts ?? [],
      forced: selectOwn(resumption?.waivers),
      accepted: selectOwn(resumption?.accepted),
      restart: resumption?.restart,
      readsFindings: findingRanges.some((range) => byControl.has(range)),
      blame: registration && findBlame(findings, registration.id, this.#isAlone),
      isDrainedByName: overrideName !== undefined && isDrainedByName(overrideName, ownOverrides),
      keyName,
      ticket: read.ticket.kvs[0] ?? read.priorityTicket.kvs[0],
      isTurnStored: read.ownTurn.count > 0,
      turnLease: read.ownAlive.kvs[0]?.lease,
      unansweredCall: read.call.kvs.find(({ value }) => !parseCall(decodeText(value)).isAnswered),
      controls: controls.map(({ key, range_end }) => ({ key, range_end })),
    };
  }

  /** Rethrows `error` unless only controls were denied. */
  async #dropDeniedControls(
    error: unknown,
    controls: readonly RequestRange[],
    options: CallOptions,
  ): Promise<undefined> {
    if (!isDenial(error) || !(await isPermitted(this.#client, get(this.#keys.state), options))) throw error;
    const readable = await filterReadable(this.#client, controls, options);
    if (readable.length === controls.length) throw error;
    for (const range of controls) if (!readable.includes(range)) this.#deniedKeys.add(range.key);
  }
}

function listFindingRanges({ service, id }: RegisteredName, isAlone: boolean): RequestRange[] {
  return [formatFindingPrefix(service, id), ...(isAlone ? [formatFindingPrefix(service)] : [])].map(prefixRange);
}

function toFinding({ key, value }: KeyValue): Finding[] {
  const record = parseTrafficRecord(byteStringToUtf8(key), decodeText(value));
  return record?.kind === 'finding' ? [record.finding] : [];
}
