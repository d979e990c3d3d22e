/**
 * Identifies a configuration state by revisions alone. A hash would let anyone who can read the rollout records guess
 * the values.
 */
import { encodeUtf8 } from '../byte-text.ts';
import { isIntegerUpTo, isObject, isOptionalString, isRecordOf, isString } from '../json.ts';
import { sha256 } from '../sha256.ts';

/** The latest mod revision and the key count of a range. Every put or delete changes at least one of them. */
export type Stamp = readonly [modRevision: number, count: number];

/** Keyed by range: a prefix if it ends with a slash, otherwise a single key. */
export type Stamps = Readonly<Record<string, Stamp>>;

export interface RolloutChange {
  /** Instances with the same prefixes share a track, and their canaries share another. */
  readonly track: string;
  /** The revision at which the values were read. */
  readonly revision: number;
  readonly stamps: Stamps;
  /** The release that each prefix's values belong to. */
  readonly releases: Readonly<Record<string, number>>;
  /** A digest of the inputs that are not in the store, such as templates. */
  readonly local?: string | undefined;
}

/** What a group rolls out. Each instance computes its own output for it. */
export interface RolloutVersion extends RolloutChange {
  /** Random, so that a restore cannot reuse it. */
  readonly id: string;
  /** Identifies the last restart that an operator had asked for. */
  readonly restart?: string | undefined;
}

const CANARY_SUFFIX = '-canary';

export function formatTrack(prefixes: readonly string[], isCanary: boolean): string {
  return sha256(encodeUtf8(JSON.stringify(prefixes))).slice(0, 12) + (isCanary ? CANARY_SUFFIX : '');
}

export const isCanaryTrack = (track: string): boolean => track.endsWith(CANARY_SUFFIX);

export const toBaseTrack = (track: string): string => track.replace(CANARY_SUFFIX, '');

/** Whether `current` matches `stamps` on every range that they have in common. */
export function matchesStamps(stamps: Stamps, current: Stamps): boolean {
  return Object.entries(stamps).every(([range, stamp]) => (current[range] ?? stamp).join() === stamp.join());
}

export function isSameChange(a: RolloutChange | undefined, b: RolloutChange | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  return a.track === b.track && a.local === b.local && matchesStamps(a.stamps, b.stamps);
}

/** A change that was stored without an ID is identified by its stamps. */
export function isSameVersion(a: RolloutVersion | undefined, b: RolloutVersion | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  return a.id === b.id || ([a, b].some(({ id, revision }) => id === String(revision)) && isSameChange(a, b));
}

/**
 * Whether a halt of `failed` also stops `change`. A halt stops the whole group, except for a later change to a range
 * that the failed instance does not read, such as a canary with the fix.
 */
export function isStoppedBy(change: RolloutChange, failed: RolloutChange): boolean {
  const isLater = ([range, [modRevision]]: [string, Stamp]): boolean =>
    !Object.hasOwn(failed.stamps, range) && modRevision > failed.revision;
  return !Object.entries(change.stamps).some(isLater);
}

/** Whether anything other than the keys under `prefix` is known to differ between the two. */
export function hasCauseOutside(
  { change, previous }: { change: RolloutChange; previous?: RolloutChange | undefined },
  prefix: string,
): boolean {
  if (previous === undefined) return false;
  const others = Object.entries(change.stamps).filter(([range]) => !`${range}/`.startsWith(prefix));
  return change.local !== previous.local || !matchesStamps(Object.fromEntries(others), previous.stamps);
}

const isCount = (value: unknown): boolean => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);
const isStamp = (value: unknown): boolean => Array.isArray(value) && value.length === 2 && value.every(isCount);

export const isStamps = (value: unknown): value is Stamps =>
  isRecordOf(value, isStamp) && !Object.hasOwn(value as object, '');

function isChange(value: unknown): value is RolloutChange {
  if (!isObject(value)) return false;
  const { track, revision, stamps, releases, local } = value;
  return (
    isString(track) && isCount(revision) && isStamps(stamps) && isRecordOf(releases, isCount) && isOptionalString(local)
  );
}

/** Returns undefined for anything but a change. */
export function toVersion(value: unknown): RolloutVersion | undefined {
  if (!isChange(value)) return undefined;
  const { id, restart } = value as Partial<Record<keyof RolloutVersion, unknown>>;
  return { ...value, id: isString(id) ? id : String(value.revision), restart: isString(restart) ? restart : undefined };
}
