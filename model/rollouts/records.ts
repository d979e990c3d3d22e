/**
 * The stored records of a rollout group. They contain no configuration values.
 *
 * They are stored among the subscriber reports for the group's prefix, the only place where the version 0.3.0 presets
 * let an instance write. Each record is therefore also a valid report, which version 0.3.0 attributes to a prefix that
 * no configuration uses.
 */
import {
  isIntegerUpTo,
  isObject,
  isOneOf,
  isOptionalString,
  isString,
  isStringList,
  parseObjectOrEmpty,
} from '../json.ts';
import { RELEASES_PREFIX } from '../releases/prefixes.ts';
import { SUBSCRIBERS_PREFIX } from '../releases/report.ts';
import { decodeName } from '../renderer-report.ts';
import { type Change, isChange, isStamps, type Stamps } from './change.ts';

export interface GroupName {
  /** The instances' last configuration prefix, with a trailing slash. */
  readonly prefix: string;
  readonly group: string;
}

/** A group's directories. In those marked as leased, an instance's key expires when the instance disappears. */
export const SECTIONS = {
  /** Leased: a {@link Member} for each instance. */
  members: 'members/',
  /** Leased: a copy of a {@link Member} whose group belongs to another prefix. */
  readers: 'readers/',
  /** Leased: a marker for each member that is starting or unhealthy. */
  unhealthy: 'unhealthy/',
  /** Leased: a {@link Turn} for each waiting instance, in creation order. */
  queue: 'queue/',
  /** A {@link Turn} for each restart in progress. */
  held: 'turns/held/',
  /** Leased: a marker for each held turn. A turn without one is abandoned. */
  alive: 'turns/alive/',
  /** A {@link Baseline} for each track. */
  baselines: 'state/baselines/',
  /** A {@link Halt} for each halted track. */
  halts: 'state/halts/',
} as const;

export type Section = keyof typeof SECTIONS;

/** The double slash ends the configuration's prefix. */
const GROUPS_DIRECTORY = '/rollouts/';
const RESUME_NAME = 'resume';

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

/** Publishers cannot write under the reports prefix, so they list resumed halts next to the releases. */
export const formatResumeKey = (prefix: string): string => RELEASES_PREFIX + prefix + RESUME_NAME;

export const formatResumedHalts = (ids: readonly string[]): string => JSON.stringify({ halts: ids });

export function parseResumedHalts(text: string): readonly string[] {
  const { halts } = parseObjectOrEmpty(text);
  return isStringList(halts) ? (halts as string[]) : [];
}

export interface Turn {
  /** Unique for each attempt. A halt that results from the turn inherits it. */
  readonly id: string;
  readonly instance: string;
  readonly change: Change;
  /** The change that the instance ran previously. */
  readonly previous?: Change | undefined;
}

export interface Halt extends Turn {
  /** A phrase that follows the instance name in a message. */
  readonly reason: string;
}

/** The latest values with which an instance on the track has been healthy. */
export interface Baseline {
  readonly change: Change;
  /** Whether an instance has restarted with these values, which lets the other instances restart in parallel. */
  readonly isTested: boolean;
}

export const MEMBER_STATES = ['current', 'starting', 'waiting', 'restarting', 'halted', 'unhealthy'] as const;
export type MemberState = (typeof MEMBER_STATES)[number];

export interface Member extends GroupName {
  readonly instance: string;
  readonly state: MemberState;
  /** The state of this prefix that the instance last read. The instance is running it if it is `current`. */
  readonly stamps: Stamps;
  /** The release that this state belongs to. */
  readonly release?: number | undefined;
  /** Why the instance is `unhealthy`. */
  readonly reason?: string | undefined;
  /** The halt that blocks the instance if it is `halted`. `revision` is the revision of the halt record. */
  readonly halt?: (Pick<Halt, 'instance' | 'reason'> & { readonly revision: number }) | undefined;
}

export const ABANDONED_REASON = 'disappeared during its restart';

export function formatRecord(rollout: Turn | Halt | Baseline | Member | undefined): string {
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
  const [turn, { reason }] = [parseTurn(text), parseFields(text)];
  return turn !== undefined && isString(reason) ? { ...turn, reason } : undefined;
}

export function parseBaseline(text: string): Baseline | undefined {
  const { change, isTested } = parseFields(text);
  return isChange(change) ? { change, isTested: isTested === true } : undefined;
}

export function parseMember(text: string): Member | undefined {
  const fields = parseFields(text);
  const { prefix, group, instance, state, stamps, release = 0, reason, halt } = fields;
  const isValid =
    [prefix, group, instance].every(isString) &&
    isOneOf(state, MEMBER_STATES) &&
    isStamps(stamps) &&
    isIntegerUpTo(release, Number.MAX_SAFE_INTEGER) &&
    isOptionalString(reason) &&
    (halt === undefined ||
      (isObject(halt) && [halt.instance, halt.reason].every(isString) && Number.isInteger(halt.revision)));
  return isValid ? (fields as unknown as Member) : undefined;
}
