/**
 * The stored records of a rollout group. They contain no configuration values.
 *
 * They are stored among the subscriber reports for the group's prefix, where the presets let an instance write. Each
 * record is therefore also a valid report, which readers attribute to a prefix that no configuration uses.
 */
import { isIntegerUpTo, isObject, isOneOf, isOptionalString, isString, parseObjectOrEmpty } from '../json.ts';
import { SUBSCRIBERS_PREFIX } from '../releases/report.ts';
import { decodeName } from '../renderer-report.ts';
import { isStamps, type RolloutChange, type Stamps, toVersion, type RolloutVersion } from './change.ts';
import { isPause, type Pause } from './controls.ts';

export interface GroupName {
  /** The instances' last configuration prefix, with a trailing slash. */
  readonly prefix: string;
  readonly group: string;
}

/** A group's directories. In those marked as leased, an instance's key expires when the instance disappears. */
export const SECTIONS = {
  /** Leased: a {@link RolloutMember} for each instance. */
  members: 'members/',
  /** Leased: a copy of a {@link RolloutMember} whose group belongs to another prefix. */
  readers: 'readers/',
  /** Leased: a marker for each member that is starting or unhealthy. */
  unhealthy: 'unhealthy/',
  /** Leased: a {@link Turn} for each waiting instance, in creation order. */
  queue: 'queue/',
  /** Leased: the same for instances that are not serving, which must not wait behind a blocked one. */
  priorityQueue: 'priority-queue/',
  /** Leased: a {@link Call} for each member that the head of the queue has asked whether it is serving. */
  calls: 'calls/',
  /** Leased: a {@link Turn} for each member that has a {@link Shortage}. */
  blocked: 'blocked/',
  /** A {@link Crash} for each instance that has crashed recently. Its lease is never renewed. */
  crashes: 'crashes/',
  /** A {@link Turn} for each restart in progress. It has a lease only if its loss must not halt the rollout. */
  turns: 'turns/held/',
  /** Leased: a marker for each turn in progress. A turn without one is abandoned. */
  alive: 'turns/alive/',
  /** One key, which each turn rewrites. */
  lastTurn: 'last-turn/',
  /** A {@link Seat} for each instance that has served. */
  seats: 'seats/',
  /** The {@link StoredVersions} of each track. */
  versions: 'state/baselines/',
  /** A {@link Halt} for each halted track. */
  halts: 'state/halts/',
} as const;

export type Section = keyof typeof SECTIONS;

/** The double slash ends the configuration's prefix. */
const GROUPS_DIRECTORY = '/rollouts/';

export function formatGroupPrefix({ prefix, group }: GroupName): string {
  return `${SUBSCRIBERS_PREFIX}${prefix}${GROUPS_DIRECTORY}${encodeURIComponent(group)}/`;
}

export interface RecordKey extends GroupName {
  readonly section: Section;
  readonly name: string;
}

/** Returns undefined for any other key. */
export function parseRecordKey(key: string): RecordKey | undefined {
  const end = key.lastIndexOf(`/${GROUPS_DIRECTORY}`) + 1;
  if (!key.startsWith(SUBSCRIBERS_PREFIX) || end <= SUBSCRIBERS_PREFIX.length) return undefined;
  const [, group = '', directory, name = ''] =
    /^([^/]+)\/(.+\/)([^/]+)$/.exec(key.slice(end + GROUPS_DIRECTORY.length)) ?? [];
  const section = (Object.keys(SECTIONS) as Section[]).find((candidate) => SECTIONS[candidate] === directory);
  if (section === undefined) return undefined;
  return { prefix: key.slice(SUBSCRIBERS_PREFIX.length, end), group: decodeName(group), section, name };
}

export interface Turn {
  /** Unique for each attempt. A halt that results from the turn inherits it. */
  readonly id: string;
  readonly instance: string;
  /** Has the stamps that the instance had read. */
  readonly change: RolloutVersion;
  /** The change that the instance ran previously. */
  readonly previous?: RolloutChange | undefined;
  /** Set if an operator has asked for the restart. */
  readonly isRestart?: boolean | undefined;
  /** Set if the instance was not healthy before the turn. */
  readonly wasUnhealthy?: boolean | undefined;
}

export interface Halt extends Turn {
  /** A phrase that follows the instance name in a message. */
  readonly reason: string;
  /** Which log has the program's output, such as `roster exec on host-1`. */
  readonly log?: string | undefined;
  /** Set if `instance` has not failed, but was the first that a pause held back. */
  readonly pause?: Pause | undefined;
  /** Set if a load balancer has found `instance` failing real requests. */
  readonly isFinding?: boolean | undefined;
  /** Set if the version was proven, and has not been found to harm an instance that passes its checks. */
  readonly wasProven?: boolean | undefined;
}

export interface StoredHalt extends Halt {
  /** The revision at which the halt was written. */
  readonly revision: number;
}

export interface Crash extends Pick<Halt, 'id' | 'instance' | 'reason' | 'log'> {
  readonly change: RolloutChange;
  /** Whether the instance had already crashed with this change, or kept crashing before it and has failed to start. */
  readonly isRepeat: boolean;
  /** Unix time, by the instance's clock. */
  readonly atMs: number;
}

interface Call {
  readonly isAnswered: boolean;
}

export interface StoredVersions {
  /** Undefined in a first deployment. */
  readonly stable: RolloutVersion | undefined;
  readonly candidate: RolloutVersion | undefined;
  /** Whether a serving instance has passed with the candidate since it was proposed or last halted. */
  readonly isProven: boolean;
}

/** `stable` is stored as `change`. */
type EncodedVersions = Omit<StoredVersions, 'stable'> & { readonly change: RolloutVersion | undefined };

/** One track's state. Its two keys are read and written together. */
export interface RolloutRecord extends StoredVersions {
  readonly halt: Halt | undefined;
}

export const findNewest = (record: StoredVersions | undefined): RolloutVersion | undefined =>
  record?.candidate ?? record?.stable;

/** Lets a group remember a member that has vanished. */
export interface Seat {
  /** Unix time, by the instance's clock. */
  readonly seenMs: number;
  /** Set if the member was stopped, so that it does not take another member's place when it is started again. */
  readonly hasLeft: boolean;
}

export const MEMBER_STATES = ['current', 'starting', 'waiting', 'restarting', 'halted', 'unhealthy'] as const;
export type MemberState = (typeof MEMBER_STATES)[number];

export type Availability = 'serving' | 'drained' | 'restarting' | 'starting' | 'unhealthy';

/** Too few other instances are serving for an instance to take its turn. */
export interface Shortage {
  readonly required: number;
  readonly serving: number;
  /** Lists at most {@link UNAVAILABLE_LISTED_MAX}. `unresponsive` means that a member has not answered its call. */
  readonly unavailable: readonly {
    readonly instance: string;
    readonly cause: Availability | 'unresponsive' | 'vanished';
  }[];
}

export const UNAVAILABLE_LISTED_MAX = 10;

export interface HaltSummary extends Pick<Halt, 'instance' | 'reason' | 'log' | 'pause' | 'isFinding'> {
  /** The revision of the halt record. */
  readonly revision: number;
  /** In a member's record: whether something other than the record's prefix has changed too. */
  readonly hasOtherCause?: boolean | undefined;
}

export interface RolloutMember extends GroupName {
  readonly instance: string;
  readonly state: MemberState;
  /** The state of this prefix that the instance last read. The instance is running it if it is `current`. */
  readonly stamps: Stamps;
  /** The release that this state belongs to. */
  readonly release?: number | undefined;
  /** Why the instance is `unhealthy`, or has failed with values that were meant to cure it. */
  readonly reason?: string | undefined;
  /** The halt that blocks the instance if it is `halted`. */
  readonly halt?: HaltSummary | undefined;
  readonly availability: Availability;
  /** The release of this prefix that the application is running, if known. */
  readonly runs?: number | undefined;
  /** The health check that the application is not passing. */
  readonly check?: string | undefined;
  readonly shortage?: Shortage | undefined;
  /** Set if the instance cannot see a pause of this prefix, usually for lack of permission. */
  readonly ignoresPause?: boolean | undefined;
  /** Set if the instance reads the load balancers' findings about it, so that they can halt a rollout. */
  readonly readsFindings?: boolean | undefined;
  /** Set while a failure would still return the instance to `stable`, although it has passed. */
  readonly isOnProbation?: boolean | undefined;
  /** The last restart on request that the application has had, or empty. Undefined if the instance ignores such requests. */
  readonly restart?: string | undefined;
}

export const ABANDONED_REASON = 'disappeared during its restart';
/** Every halt needs a reason, although operators see the pause instead. */
export const PAUSED_REASON = 'is held back by a pause';

export const toStoredVersions = ({ stable, candidate, isProven }: RolloutRecord): EncodedVersions => ({
  change: stable,
  candidate,
  isProven,
});

export function formatRecord(
  rollout: Turn | Halt | Crash | Call | Seat | EncodedVersions | RolloutMember | undefined,
): string {
  return JSON.stringify({ runs: 0, labels: {}, process: '', node: '', rollout });
}

function parseFields(text: string): Readonly<Record<string, unknown>> {
  const { rollout } = parseObjectOrEmpty(text);
  return isObject(rollout) ? rollout : {};
}

/** The parsers return undefined for an invalid record. */
export function parseTurn(text: string): Turn | undefined {
  const { id, instance, isRestart, wasUnhealthy, ...fields } = parseFields(text);
  const [change, previous] = [toVersion(fields.change), toVersion(fields.previous)];
  if (!isString(id) || !isString(instance) || change === undefined) return undefined;
  return {
    id,
    instance,
    change,
    previous,
    ...(isRestart === true && { isRestart }),
    ...(wasUnhealthy === true && { wasUnhealthy }),
  };
}

export function parseHalt(text: string): Halt | undefined {
  const [turn, { reason, log, pause, isFinding, wasProven }] = [parseTurn(text), parseFields(text)];
  if (turn === undefined || !isString(reason)) return undefined;
  return {
    ...turn,
    reason,
    ...(isString(log) && { log }),
    ...(isPause(pause) && { pause }),
    ...(isFinding === true && { isFinding }),
    ...(wasProven === true && { wasProven }),
  };
}

export function parseCrash(text: string): Crash | undefined {
  const [halt, { isRepeat, atMs }] = [parseHalt(text), parseFields(text)];
  return halt !== undefined && isCount(atMs) ? { ...halt, isRepeat: isRepeat === true, atMs } : undefined;
}

export const parseCall = (text: string): Call => ({ isAnswered: parseFields(text).isAnswered === true });

export function parseVersions(text: string): StoredVersions {
  const { change, candidate, isProven } = parseFields(text);
  const version = toVersion(candidate);
  return { stable: toVersion(change), candidate: version, isProven: isProven === true && version !== undefined };
}

/** A damaged seat has expired. */
export function parseSeat(text: string): Seat {
  const { seenMs, hasLeft } = parseFields(text);
  return { seenMs: isCount(seenMs) ? seenMs : 0, hasLeft: hasLeft === true };
}

export function parseMember(text: string): RolloutMember | undefined {
  const fields = parseFields(text);
  const { prefix, group, instance, state, stamps, release = 0, runs = 0, reason, check } = fields;
  const { halt, availability, shortage } = fields;
  const isValid =
    [prefix, group, instance].every(isString) &&
    isOneOf(state, MEMBER_STATES) &&
    isStamps(stamps) &&
    [release, runs].every(isCount) &&
    [reason, check, fields.restart].every(isOptionalString) &&
    (halt === undefined || isHaltSummary(halt)) &&
    // A later version may add availabilities.
    isString(availability) &&
    (shortage === undefined || isShortage(shortage));
  return isValid ? (fields as unknown as RolloutMember) : undefined;
}

/** Returns the ID of the process that wrote a member record. */
export function parseProcessId(text: string): string | undefined {
  const { process } = parseObjectOrEmpty(text);
  return isString(process) && process !== '' ? process : undefined;
}

const isCount = (value: unknown): value is number => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);

const isHaltSummary = (halt: unknown): boolean =>
  isObject(halt) &&
  [halt.instance, halt.reason].every(isString) &&
  Number.isInteger(halt.revision) &&
  isOptionalString(halt.log) &&
  (halt.pause === undefined || isPause(halt.pause));

const isShortage = (shortage: unknown): boolean =>
  isObject(shortage) &&
  [shortage.required, shortage.serving].every(isCount) &&
  Array.isArray(shortage.unavailable) &&
  shortage.unavailable.every((each) => isObject(each) && [each.instance, each.cause].every(isString));
