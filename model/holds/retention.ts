/** Pure rules for a single missing instance: whether it can be held, and for how long. */
import { hasOnlyTcpRoutes } from '../routes/tcp-port.ts';
import { isUsable } from '../services/catalog.ts';
import type { TrackedInstance } from './tracked-instance.ts';

/** Expiries within this time count as one event. */
export const EXPIRY_WINDOW_MS = 60_000;

export interface HoldPolicy {
  /** Maximum duration of any hold, usually 24 hours. 0 disables holds. */
  readonly maxMs: number;
  /** Whether held instances must accept connections. */
  readonly isProbing: boolean;
  /** How long the guard keeps instances whose deregistration is indistinguishable from expiry, usually a minute. */
  readonly guardMs: number;
}

export interface ListFacts {
  /** False if the reader cannot read the markers or overrides, and so could hold a deregistered or drained instance. */
  readonly canReadRecords: boolean;
  /** The reader has been denied access to them since startup. Saved holds are not listed until it can check them. */
  readonly isSuspended: boolean;
  isDrained(id: string): boolean;
}

export function needsProbe({ mark, instance }: TrackedInstance, { isProbing }: HoldPolicy): boolean {
  return isProbing && mark?.fixedMs === undefined && !hasOnlyTcpRoutes(instance);
}

/** Whether the rules in list-rules.ts apply to the instance. */
export function isHoldable(tracked: TrackedInstance, facts: ListFacts, policy: HoldPolicy, nowMs: number): boolean {
  const { state, mark, instance } = tracked;
  if (facts.isSuspended) return false;
  if (state.kind === 'held' || state.kind === 'agedReserve') return true;
  if (mark === undefined || !facts.canReadRecords || nowMs >= computeHoldDeadlineMs(tracked, policy)) return false;
  return !needsProbe(tracked, policy) || (instance.protocol === 'tcp' && instance.port !== 0);
}

/** When the instance leaves its current state: a recent reserve ages, and any other instance is released. */
export function computeRetentionDeadlineMs(tracked: TrackedInstance, facts: ListFacts, policy: HoldPolicy): number {
  if (isIneligible(tracked, facts)) return 0;
  const { kind } = tracked.state;
  const windowEndMs = tracked.missingSinceMs + EXPIRY_WINDOW_MS;
  if (kind === 'held' || kind === 'agedReserve') return computeHoldDeadlineMs(tracked, policy);
  if (kind === 'recentReserve') return Math.min(windowEndMs, computeHoldDeadlineMs(tracked, policy));
  // Even an unmarked instance is remembered, because its marker may be about to arrive.
  return Math.max(windowEndMs, computeGuardDeadlineMs(tracked, policy));
}

/** Returns 0 unless the guard applies. The guard covers instances that the hold rules could not decide on. */
export function computeGuardDeadlineMs(tracked: TrackedInstance, { guardMs }: HoldPolicy): number {
  return tracked.isUndecided && tracked.mark?.fixedMs === undefined ? tracked.missingSinceMs + guardMs : 0;
}

function computeHoldDeadlineMs({ missingSinceMs, mark }: TrackedInstance, { maxMs }: HoldPolicy): number {
  return missingSinceMs + Math.min(maxMs, mark?.fixedMs ?? maxMs);
}

/** A ruled-out instance is released immediately, from any state, and not even the guard lists it. */
function isIneligible(tracked: TrackedInstance, facts: ListFacts): boolean {
  const { instance, mark } = tracked;
  // A saved instance without a marker may have been deregistered while the reader was stopped.
  const isDeregistered = mark === undefined ? tracked.isFromDisk : mark.state === 'retracted';
  return (
    isDeregistered ||
    mark?.fixedMs === 0 ||
    !isUsable(instance) ||
    tracked.isOnProbation ||
    tracked.isSuperseded(tracked.missingSinceMs) ||
    facts.isDrained(instance.id)
  );
}
