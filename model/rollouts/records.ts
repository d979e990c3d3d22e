/**
 * The stored records of a rollout group. They contain no configuration values.
 *
 * They are stored among the subscriber reports for the group's prefix, where the presets let an instance write. Each
 * record is therefore also a valid report, which readers attribute to a prefix that no configuration uses.
 */
import { isIntegerUpTo, isObject, isOneOf, isOptionalString, isString, parseObjectOrEmpty } from '../json.ts';
import { SUBSCRIBERS_PREFIX } from '../releases/report.ts';
import { decodeName } from '../renderer-report.ts';
import { isChange, isStamps, type RolloutChange, type Stamps } from './change.ts';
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
  /** A {@link Turn} for each restart in progress. */
  turns: 'turns/held/',
  /** Leased: a marker for each turn in progress. A turn without one is abandoned. */
  alive: 'turns/alive/',
  /** A {@link Baseline} for each track. */
  baselines: 'state/baselines/',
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
  readonly change: RolloutChange;
  /** The change that the instance ran previously. */
  readonly previous?: RolloutChange | undefined;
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
}

export interface Crash extends Omit<Halt, 'previous' | 'pause' | 'isFinding'> {
  /** Whether the instance had already crashed with this change, or kept crashing before it. */
  readonly isRepeat: boolean;
  /** Unix time, by the instance's clock. */
  readonly atMs: number;
}

interface Call {
  readonly isAnswered: boolean;
}

/** The latest values with which an instance on the track has been healthy. */
export interface Baseline {
  readonly change: RolloutChange;
  /** Whether an instance has restarted with these values, which lets the other instances restart in parallel. */
  readonly isTested: boolean;
}

export const MEMBER_STATES = ['current', 'starting', 'waiting', 'restarting', 'halted', 'unhealthy'] as const;
export type MemberState = (typeof MEMBER_STATES)[number];

export type Availability = 'serving' | 'drained' | 'restarting' | 'starting' | 'unhealthy';

/** Too few other instances are serving for an instance to take its turn. */
export interface Shortage {
  readonly required: number;
  readonly serving: number;
  /** Lists at most {@link UNAVAILABLE_LISTED_MAX}. `unresponsive` means that a member has not answered its call. */
  readonly unavailable: readonly { readonly instance: string; readonly cause: Availability | 'unresponsive' }[];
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
}

export const ABANDONED_REASON = 'disappeared during its restart';
/** Every halt needs a reason, although operators see the pause instead. */
export const PAUSED_REASON = 'is held back by a pause';

export function formatRecord(rollout: Turn | Halt | Crash | Call | Baseline | RolloutMember | undefined): string {
  return JSON.stringify({ runs: 0, labels: {}, process: '', node: '', rollout });
}

function parseFields(text: string): Readonly<Record<string, unknown>> {
  const { rollout } = parseObjectOrEmpty(text);
  return isObject(rollout) ? rollout : {};
}

/** The parsers return undefined for an invalid record. */
export function parseTurn(text: string): Turn | undefined {
  const { id, instance, change, previous } = parseFields(text);
  const isValid =
    isString(id) && isString(instance) && isChange(change) && (previous === undefined || isChange(previous));
  return isValid ? { id, instance, change, previous } : undefined;
}

export function parseHalt(text: string): Halt | undefined {
  const [turn, { reason, log, pause, isFinding }] = [parseTurn(text), parseFields(text)];
  if (turn === undefined || !isString(reason)) return undefined;
  return {
    ...turn,
    reason,
    ...(isString(log) && { log }),
    ...(isPause(pause) && { pause }),
    ...(isFinding === true && { isFinding }),
  };
}

export function parseCrash(text: string): Crash | undefined {
  const [halt, { isRepeat, atMs }] = [parseHalt(text), parseFields(text)];
  return halt !== undefined && isCount(atMs) ? { ...halt, isRepeat: isRepeat === true, atMs } : undefined;
}

export const parseCall = (text: string): Call => ({ isAnswered: parseFields(text).isAnswered === true });

export function parseBaseline(text: string): Baseline | undefined {
  const { change, isTested } = parseFields(text);
  return isChange(change) ? { change, isTested: isTested === true } : undefined;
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
    [reason, check].every(isOptionalString) &&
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
