/**
 * Pure functions that decide how an instance acts within its group: when it restarts, what it starts with, and what it
 * records.
 */
import { formatCanaryKey } from '../releases/key-layout.ts';
import { isWaived } from './availability.ts';
import { isCanaryTrack, isSameChange, isStoppedBy, matchesStamps, type RolloutChange } from './change.ts';
import type { Pause } from './controls.ts';
import { hasTurn, type InstanceRolloutState, isStable, type RolloutFailure, type ValueSet } from './instance.ts';
import { countAllowedTurns, type RolloutPolicy, SUSTAINED_MS, YIELD_MS } from './policy.ts';
import type { Baseline, Halt, MemberState } from './records.ts';

export interface StoredHalt extends Halt {
  /** The revision at which the halt was written. */
  readonly revision: number;
}

/** The group at one revision. The counts exclude the instance that read them. */
export interface Group {
  /** The prefix that the group belongs to. */
  readonly prefix: string;
  readonly members: number;
  readonly unhealthy: number;
  readonly turnCount: number;
  /** Whether a turn in progress has lost its marker. */
  readonly hasAbandonedTurns: boolean;
  readonly halts: readonly StoredHalt[];
  /** By track. */
  readonly baselines: ReadonlyMap<string, Baseline>;
  /** The pauses of the prefixes that the instance reads. */
  readonly pauses: readonly Pause[];
  /** The changes that an operator has exempted from `minAvailable`. */
  readonly waivers: readonly RolloutChange[];
}

export function findHalt({ halts }: Pick<Group, 'halts'>, change: RolloutChange | undefined): StoredHalt | undefined {
  return change && halts.find((halt) => isStoppedBy(change, halt.change));
}

/**
 * Finds the pause that keeps the instance from the wanted values. The pause of a shared prefix holds back only that
 * prefix's changes, and no pause keeps an instance on a canary that has ended.
 */
export function findPause({ wanted, target }: InstanceRolloutState<ValueSet>, group: Group): Pause | undefined {
  const [from, to] = [target.change, wanted.change];
  if (to === undefined || wanted.id === target.id) return undefined;
  if (from !== undefined && isCanaryTrack(from.track) && !isCanaryTrack(to.track)) return undefined;
  return group.pauses.find(({ prefix }) => {
    if (from === undefined || group.prefix.startsWith(prefix)) return true;
    const stamps = Object.entries(to.stamps).filter(([range]) => `${range}/`.startsWith(prefix));
    return from.releases[prefix] !== to.releases[prefix] || !matchesStamps(Object.fromEntries(stamps), from.stamps);
  });
}

/** A halt, and the ID of the values that it blocks this instance from applying. */
export interface BlockingHalt {
  readonly halt: Halt;
  readonly valuesId: string;
}

/**
 * A blocking halt ends only on a resume or when the values change. `resumed` is undefined if the instance cannot see
 * resumes.
 */
export function trackBlockingHalt(
  known: BlockingHalt | undefined,
  { wanted, target, failure }: InstanceRolloutState<ValueSet>,
  group: Group,
  resumed: readonly string[] | undefined,
): BlockingHalt | undefined {
  if (resumed === undefined || (wanted.id === target.id && failure === undefined)) return undefined;
  // The keys may have been rewritten since this instance failed with them.
  const failedChange = failure?.values.id === wanted.id ? failure.values.change : undefined;
  const current = group.halts.find(
    ({ change, pause }) => !pause && (isSameChange(change, wanted.change) || isSameChange(change, failedChange)),
  );
  const blocking = current === undefined ? known : { halt: current, valuesId: wanted.id };
  if (blocking?.valuesId !== wanted.id || blocking.halt.change.track !== wanted.change?.track) return undefined;
  return resumed.includes(blocking.halt.id) ? undefined : blocking;
}

export type RolloutAction =
  | { readonly kind: 'stay'; readonly untilMs?: number }
  | { readonly kind: 'cure' }
  /** Restart again within the turn that the instance holds. */
  | { readonly kind: 'continue' }
  /** Join the queue, and call {@link hasFreeTurn} on reaching its head. */
  | { readonly kind: 'queue' };

const STAY: RolloutAction = { kind: 'stay' };

/** Whether the instance runs a canary that has ended, and a halt keeps it from moving to the wanted values. */
export function needsFallback({ wanted, target }: InstanceRolloutState<ValueSet>, group: Group): boolean {
  const [from, to] = [target.change, wanted.change];
  if (from === undefined || to === undefined || wanted.id === target.id) return false;
  const hasEndedCanary = Object.entries(from.releases).some(
    ([prefix, release]) => Object.hasOwn(from.stamps, formatCanaryKey(prefix)) && to.releases[prefix] !== release,
  );
  return hasEndedCanary && findHalt(group, to) !== undefined;
}

/** During a halt, the instance would move to its fallback, about which a failure of the wanted values says nothing. */
const findOwnFailure = (
  { wanted, failure }: InstanceRolloutState<ValueSet>,
  group: Group,
): RolloutFailure<ValueSet> | undefined =>
  findHalt(group, wanted.change) && failure?.halt !== 'pending' ? undefined : failure;

export function decideAction(state: InstanceRolloutState<ValueSet>, group: Group, nowMs: number): RolloutAction {
  const { wanted, target, health, wantedSinceMs } = state;
  if (wanted.id === target.id || wanted.change === undefined) return STAY;
  if (findHalt(group, wanted.change) && state.fallback === undefined) return STAY;
  if (findPause(state, group)) return STAY;
  const failure = findOwnFailure(state, group);
  if (failure !== undefined && failure.halt !== 'none') return STAY;
  if (nowMs < wantedSinceMs) return { kind: 'stay', untilMs: wantedSinceMs };
  if (hasTurn(state)) {
    // Several healthy instances must not move to an untested change together.
    return health.kind !== 'healthy' || group.turnCount === 0 || isChangeTested(state, group)
      ? { kind: 'continue' }
      : STAY;
  }
  // Until the previous values are stable, a second failure of the change would prove nothing.
  if (failure !== undefined && health.kind === 'healthy' && !health.isStable) return STAY;
  return health.kind === 'healthy' ? { kind: 'queue' } : decideCure(state, group, nowMs);
}

/** Decides whether an instance that is behind and not healthy restarts without a turn. */
function decideCure(state: InstanceRolloutState<ValueSet>, group: Group, nowMs: number): RolloutAction {
  const { phase, health, trouble } = state;
  const failure = findOwnFailure(state, group);
  // These values have failed to cure the instance. It retries once, after the previous values have had their chance.
  const mayRetry = state.startedMs !== undefined && (phase.kind !== 'curing' || isChangeTested(state, group));
  if (failure !== undefined && (!failure.isInconclusive || !mayRetry)) return STAY;
  if (trouble !== undefined) {
    if (nowMs < trouble.sinceMs + SUSTAINED_MS) return { kind: 'stay', untilMs: trouble.sinceMs + SUSTAINED_MS };
    // The failure of a shared dependency must not release an untested change to the instances that were waiting.
    if (trouble.healthyMs > state.behindSinceMs && !isChangeTested(state, group)) return { kind: 'queue' };
  }
  if (group.members === 0)
    return health.kind === 'unknown' && phase.kind !== 'curing' ? { kind: 'queue' } : { kind: 'cure' };
  if (health.kind === 'unhealthy' || phase.kind === 'curing') return { kind: 'cure' };
  // An application that is still starting is not yet unhealthy, and must not spread a change that it has just avoided.
  // Files that it found on disk can be of any age, so they get no such protection once the group runs the change.
  const isOutdated = state.target.change === undefined && isBaseline(state.wanted.change, group);
  if ((state.isFirstWanted && !isOutdated) || state.startedMs === undefined) return STAY;
  const untilMs = state.startedMs + YIELD_MS;
  return nowMs < untilMs ? { kind: 'stay', untilMs } : { kind: 'cure' };
}

/** Whether the instance at the head of the queue is within `maxParallel`. */
export function hasFreeTurn(state: InstanceRolloutState<ValueSet>, group: Group, policy: RolloutPolicy): boolean {
  const allowed = isChangeTested(state, group) ? countAllowedTurns(policy.maxParallel, group.members + 1) : 1;
  return group.turnCount < allowed && !group.hasAbandonedTurns;
}

/** Instances that are not serving go first. Returns the time until which this one waits for them, if it must. */
export function findYieldDeadline(
  state: InstanceRolloutState<ValueSet>,
  group: Group,
  isDrainedPeerBehind: boolean,
  nowMs: number,
): number | undefined {
  if (state.health.kind === 'unhealthy' || isWaived(state, group.waivers)) return undefined;
  const untilMs = state.wantedSinceMs + YIELD_MS;
  return (group.unhealthy > 0 || isDrainedPeerBehind) && nowMs < untilMs ? untilMs : undefined;
}

/**
 * Whether an undo or a cure has just learned that its values work for another instance. Even previous values may no
 * longer work, so an undo is not quick before then.
 */
export function isNewlyConfirmed({ phase, target }: InstanceRolloutState<ValueSet>, group: Group): boolean {
  const isOpen =
    phase.kind === 'curing' ? !phase.isFinal : phase.kind === 'restarting' && phase.isUndo && !phase.isQuick;
  return isOpen && isBaseline(target.change, group);
}

const isBaseline = (change: RolloutChange | undefined, { baselines }: Group): boolean =>
  isSameChange(change && baselines.get(change.track)?.change, change);

function isChangeTested({ wanted, target }: InstanceRolloutState<ValueSet>, { baselines }: Group): boolean {
  const baseline = wanted.change && baselines.get(wanted.change.track);
  // If the stamps do not explain the difference, the cause is local, so results from other instances do not apply.
  return (
    baseline?.isTested === true &&
    isSameChange(baseline.change, wanted.change) &&
    !isSameChange(target.change, wanted.change)
  );
}

/** Returns the baseline that the instance should store, if any. */
export function decideBaseline(state: InstanceRolloutState<ValueSet>, group: Group): Baseline | undefined {
  const { phase, target, wanted, health, hasPassed } = state;
  const { change } = target;
  if (change === undefined || health.kind !== 'healthy' || findHalt(group, change)) return undefined;
  const stored = group.baselines.get(change.track);
  // A drained instance gets no requests, so its restart proves nothing.
  if (state.isDrained && (stored !== undefined || phase.kind !== 'starting')) return undefined;
  const isStored = isSameChange(stored?.change, change);
  if (hasPassed) return isStored && stored?.isTested ? undefined : { change, isTested: true };
  // A release number can arrive after its keys, and is the only way to find the values once their history is compacted.
  if (stored !== undefined && isStored && hasLaterReleases(change, stored.change)) return { ...stored, change };
  if (isStored || phase.kind === 'restarting' || phase.kind === 'curing') return undefined;
  if (stored === undefined) return isCanaryTrack(change.track) ? undefined : { change, isTested: false };
  // The change did not affect this instance, or the instance started with it.
  const isNewer = target.id === wanted.id && change.revision > stored.change.revision;
  return isNewer && isStable(state) ? { change, isTested: false } : undefined;
}

function hasLaterReleases({ releases }: RolloutChange, { releases: stored }: RolloutChange): boolean {
  const gains = Object.keys({ ...releases, ...stored }).map((key) => (releases[key] ?? 0) - (stored[key] ?? 0));
  return gains.some((gain) => gain > 0) && gains.every((gain) => gain >= 0);
}

export type StartDecision =
  /** `isFirst` is true if no instance is running, so the baseline no longer describes the group. */
  | { readonly kind: 'newest'; readonly isFirst: boolean }
  /** Without `change`, the only fallback is the instance's own snapshot. */
  | { readonly kind: 'baseline'; readonly change: RolloutChange | undefined };

/** `stableTrack` is the instance's track when it is not a canary. */
export function decideStart(newest: RolloutChange, stableTrack: string, group: Group): StartDecision {
  const change = group.baselines.get(stableTrack)?.change;
  if (findHalt(group, newest)) return { kind: 'baseline', change };
  if (isBaseline(newest, group) || change === undefined) return { kind: 'newest', isFirst: false };
  return group.members === 0 ? { kind: 'newest', isFirst: true } : { kind: 'baseline', change };
}

export function toMemberState(state: InstanceRolloutState<ValueSet>, group: Pick<Group, 'halts'>): MemberState {
  const { phase, wanted, target, health, failure } = state;
  const isBehind = wanted.id !== target.id;
  if ((isBehind || failure !== undefined) && findHalt(group, wanted.change)) return 'halted';
  if (hasTurn(state) || phase.kind === 'curing') return 'restarting';
  if (phase.kind === 'starting') return 'starting';
  if (health.kind !== 'healthy') return isBehind && failure === undefined ? 'waiting' : 'unhealthy';
  return isBehind || failure?.halt === 'pending' ? 'waiting' : 'current';
}
