/** Instance-side release logic: which release to run, with which values, and what to report afterward. */
import type { ByteText } from '../byte-text.ts';
import type { Rejection } from '../release-report.ts';
import type { Store } from '../store.ts';
import { type CanaryCandidate, isCanary } from './canary.ts';
import { formatReleaseKey } from './key-layout.ts';
import { parseRelease, type ReleaseRecord } from './release.ts';
import { getStableRelease, type ReleaseState } from './state.ts';
import { type CanaryChange, listCanaryChanges } from './values.ts';

const REJECTION_LENGTH_MAX = 200;

export interface Assignment {
  /** The release that the keys hold; 0 for none. */
  readonly stable: number;
  /** Set if this instance should apply the canary's changes to the keys. */
  readonly canary: number | undefined;
}

export function assignRelease(state: ReleaseState, instance: CanaryCandidate | undefined): Assignment {
  const isSelected =
    state.kind === 'canary' && instance !== undefined && isCanary(state.canary, state.prefix, instance);
  return { stable: getStableRelease(state), canary: isSelected ? state.canary.release : undefined };
}

export interface UnreadableRelease {
  readonly why: string;
}

/** Throws errors that a retry may fix. */
export async function loadRelease(
  store: Store,
  prefix: ByteText,
  release: number,
): Promise<ReleaseRecord | UnreadableRelease> {
  try {
    const [entry] = (await store.get([formatReleaseKey(prefix, release)])).entries;
    return (entry && parseRelease(entry.value)) ?? { why: `release ${release} is missing or damaged` };
  } catch (error) {
    if (store.isPermissionDenied(error)) return { why: error.message };
    throw error;
  }
}

/** An instance rejects an unreadable canary. */
export async function loadCanaryChanges(
  store: Store,
  prefix: ByteText,
  release: number,
): Promise<ReadonlyMap<ByteText, CanaryChange> | UnreadableRelease> {
  const canary = await loadRelease(store, prefix, release);
  if ('why' in canary) return canary;
  const stable = canary.replaces === undefined ? await loadRelease(store, prefix, canary.on) : undefined;
  return stable !== undefined && 'why' in stable ? stable : listCanaryChanges(canary, stable, prefix);
}

/**
 * Replaces the reason in one configuration's report if it might quote another configuration, which may belong to
 * another team.
 */
export const REDACTED_REASON = "the reason may quote another configuration, so it is only in the instance's log";

/** A profile such as `/config/web,prod/` belongs to the team that owns `/config/web/`. */
export function isSameApplication(prefix: string, other: string): boolean {
  const [a, b] = [prefix, other].map((path) => path.replace(/,[^/]*\/$/, '/'));
  return a === b;
}

interface Attempt {
  /** Why the instance rejected the canary and fell back to the keys. */
  readonly canaryError: string | undefined;
  /** Why the instance cannot use the values it ended up with. */
  readonly error: string | undefined;
}

export interface Outcome {
  /** Undefined if the instance keeps running its previous release. */
  readonly runs: number | undefined;
  readonly rejection: Rejection | undefined;
  /** Set if `runs` is a canary that does not change the instance's output. */
  readonly isUnchanged?: boolean;
}

export function buildOutcome({ stable, canary }: Assignment, { canaryError, error }: Attempt): Outcome {
  const active = canaryError === undefined ? (canary ?? stable) : stable;
  const why = canary === undefined ? error : (canaryError ?? error);
  return {
    runs: error === undefined ? active : undefined,
    rejection: why === undefined ? undefined : { release: canary ?? stable, why: why.slice(0, REJECTION_LENGTH_MAX) },
  };
}
