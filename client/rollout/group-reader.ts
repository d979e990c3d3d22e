/** Reads everything that an instance's decisions depend on, in one transaction whose size is independent of the group's. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue, RangeResponse } from '../../core/wire/messages.ts';
import { formatPauseKey } from '../../model/releases/key-layout.ts';
import { isDrainedByName } from '../../model/rollouts/availability.ts';
import type { RolloutChange } from '../../model/rollouts/change.ts';
import { formatResumeKey, parsePause, parseResumption, type Waiver } from '../../model/rollouts/controls.ts';
import type { Group } from '../../model/rollouts/decisions.ts';
import { type Blame, findBlame } from '../../model/rollouts/findings.ts';
import { type Baseline, parseBaseline, parseCall, parseHalt } from '../../model/rollouts/records.ts';
import { type Finding, formatFindingPrefix, parseTrafficRecord } from '../../model/traffic/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { filterReadable, isDenial, isPermitted } from '../kv/denial.ts';
import { decodeText, prefixRange, type RequestRange } from '../kv/key.ts';
import { get } from '../kv/txn.ts';
import { type GroupKeys, indexByName, parseRecordName, toSingleKeyRange } from './group-keys.ts';

/** What the instance's permissions let it see. */
export interface Visibility {
  /** The prefixes whose pauses the instance cannot see. */
  readonly unpausable: readonly string[];
  readonly readsFindings: boolean;
}

export interface GroupSnapshot extends Group, Visibility {
  readonly revision: number;
  /** The IDs of the halts that an operator has lifted. Undefined if the user lacks permission to read them. */
  readonly resumedHaltIds: readonly string[] | undefined;
  /** The prefixes that are known not to be paused. */
  readonly unpaused: readonly string[];
  /** How the instance is failing real requests, if it is. */
  readonly blame: Blame | undefined;
  /** The changes that an operator has resumed despite a finding. */
  readonly acceptedChanges: readonly RolloutChange[];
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
    const { id, prefixes, overrideName, registration } = this.#reader;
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
    const success = [
      ...(['members', 'unhealthy', 'turns', 'alive'] as const).map((section) => get(keys.section(section), COUNT_ONLY)),
      ...(['members', 'unhealthy'] as const).map((section) => get(keys.record(section, keyName), COUNT_ONLY)),
      ...(['queue', 'priorityQueue', 'turns', 'alive'] as const).map((section) => get(keys.record(section, id))),
      get(keys.record('calls', keyName)),
      get(keys.section('halts')),
      get(keys.section('baselines')),
      ...controls.map((range) => get(range)),
    ];
    const response = await this.#client
      .txn({ success }, options)
      .catch((error: unknown) => this.#dropDeniedControls(error, controls, options));
    if (response === undefined) return this.read(member, change, options);
    const ranges = response.responses.map(({ response_range }) => response_range as RangeResponse);
    const [members = 0, unhealthy = 0, turns = 0, alive = 0, ownMember = 0, ownUnhealthy = 0] = ranges.map(
      ({ count }) => count,
    );
    const [ticket = [], priorityTicket = [], ownTurn = [], ownAlive = [], calls = [], halts = [], baselines = []] =
      ranges.slice(6).map(({ kvs }) => kvs);
    const byControl = new Map(controls.map((range, at) => [range, ranges.at(at - controls.length)!.kvs]));
    const resumption = byControl.get(resumeKey)?.map(({ value }) => parseResumption(decodeText(value)));
    const ownOverrides = indexByName((overrides && byControl.get(overrides)) ?? []);
    const findings = findingRanges.flatMap((range) => byControl.get(range) ?? []).flatMap(toFinding);
    const selectOwn = (waivers: readonly Waiver[] = []): RolloutChange[] =>
      waivers.flatMap(({ group, change: waived }) => (group === keys.name.group ? waived : []));
    this.#isAlone = members === ownMember;
    return {
      revision: response.header!.revision,
      prefix: keys.name.prefix,
      members: members - ownMember,
      unhealthy: unhealthy - ownUnhealthy,
      turnCount: turns - ownTurn.length,
      hasAbandonedTurns: turns - ownTurn.length > alive - ownAlive.length,
      halts: halts.flatMap((stored) => {
        const halt = parseHalt(decodeText(stored.value));
        return halt?.change.track === parseRecordName(stored) ? { ...halt, revision: stored.mod_revision } : [];
      }),
      baselines: new Map(baselines.flatMap(toBaselineEntry)),
      pauses: pausable.flatMap(
        (range) => byControl.get(range)?.map(({ value }) => parsePause(range.prefix, decodeText(value))) ?? [],
      ),
      unpaused: pausable.filter((range) => byControl.get(range)?.length === 0).map(({ prefix }) => prefix),
      unpausable: allPrefixes.filter(
        (prefix) => !pausable.some((range) => range.prefix === prefix && byControl.has(range)),
      ),
      resumedHaltIds: resumption?.flatMap((each) => each.halts),
      waivers: selectOwn(resumption?.[0]?.waivers),
      acceptedChanges: selectOwn(resumption?.[0]?.accepted),
      readsFindings: findingRanges.some((range) => byControl.has(range)),
      blame: registration && findBlame(findings, registration.id, this.#isAlone),
      isDrainedByName: overrideName !== undefined && isDrainedByName(overrideName, ownOverrides),
      keyName,
      ticket: ticket[0] ?? priorityTicket[0],
      isTurnStored: ownTurn.length > 0,
      turnLease: ownAlive[0]?.lease,
      unansweredCall: calls.find(({ value }) => !parseCall(decodeText(value)).isAnswered),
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

function toBaselineEntry(stored: KeyValue): [string, Baseline][] {
  const baseline = parseBaseline(decodeText(stored.value));
  if (baseline === undefined) return [];
  // After a restore, an instance can record a revision that the store has not reached.
  const revision = Math.min(baseline.change.revision, stored.mod_revision);
  return [[parseRecordName(stored), { ...baseline, change: { ...baseline.change, revision } }]];
}
