/** Decides when an instance moves, and to which version: rules 2 (Admit), 4 (Halt) and 5 (Start). */
import { formatCanaryKey } from '../releases/key-layout.ts';
import { matchesStamps } from './change.ts';
import type { Pause } from './controls.ts';
import {
  hasTurn,
  type InstanceRolloutState,
  isBehind,
  isOpen,
  isProven,
  type MoveEvent,
  type ValueSet,
} from './instance.ts';
import { countAllowedTurns, type RolloutPolicy, SUSTAINED_MS } from './policy.ts';
import { findNewest, type MemberState } from './records.ts';

type State = InstanceRolloutState<ValueSet>;

/** The group at one revision. The counts exclude the instance that read them. */
export interface Group {
  /** The prefix that the group belongs to. */
  readonly prefix: string;
  readonly members: number;
  /** The members that are starting or unhealthy, and have no turn. */
  readonly unhealthy: number;
  /** The serving members that wait for a turn, and whether too few others are serving for them. */
  readonly queued: number;
  readonly isBlocked: boolean;
  readonly turnCount: number;
  /** Whether a turn in progress has lost its marker. */
  readonly hasAbandonedTurns: boolean;
  /** The pauses of the prefixes that the instance reads. */
  readonly pauses: readonly Pause[];
}

export type MoveDecision =
  | { readonly kind: 'stay'; readonly untilMs?: number; readonly awaitsTurns?: boolean }
  /** `free` needs no turn. `take` takes one at once, or keeps the one that it has. `queue` waits for {@link hasFreeTurn}. */
  | { readonly kind: 'free' | 'take' | 'queue'; readonly to: MoveEvent['to'] };

const STAY: MoveDecision = { kind: 'stay' };

const admitAt = (dueMs: number, nowMs: number, admission: MoveDecision): MoveDecision =>
  nowMs < dueMs ? { kind: 'stay', untilMs: dueMs } : admission;

function runsEndedCanary({ wanted, target }: State): boolean {
  const [from, to] = [target.change, wanted.change];
  if (from === undefined || to === undefined || wanted.id === target.id) return false;
  return Object.entries(from.releases).some(
    ([prefix, release]) => Object.hasOwn(from.stamps, formatCanaryKey(prefix)) && to.releases[prefix] !== release,
  );
}

/**
 * Finds the pause that keeps the instance from the wanted values. The pause of a shared prefix holds back only that
 * prefix's changes, and no pause keeps an instance on a canary that has ended.
 */
export function findPause(state: State, group: Group): Pause | undefined {
  const { phase, wanted, outlook } = state;
  const stable = outlook?.stableValues ?? wanted;
  const isStart = phase.kind === 'stopped';
  const isHeld = isStart ? outlook?.stable !== undefined && outlook.stableValues?.id !== wanted.id : isBehind(state);
  const [from, to] = [isStart ? outlook?.stable : state.target.change, wanted.change];
  if (!isHeld || to === undefined || (runsEndedCanary(state) && stable.id === wanted.id)) return undefined;
  return group.pauses.find(({ prefix }) => {
    if (from === undefined || group.prefix.startsWith(prefix)) return true;
    const stamps = Object.entries(to.stamps).filter(([range]) => `${range}/`.startsWith(prefix));
    return from.releases[prefix] !== to.releases[prefix] || !matchesStamps(Object.fromEntries(stamps), from.stamps);
  });
}

export function decideMove(state: State, group: Group, policy: RolloutPolicy, nowMs: number): MoveDecision {
  const { phase, outlook, wanted, health, troubleMs, failure, trial } = state;
  if (outlook === undefined || failure?.halt === 'pending') return STAY;
  const isHalted = outlook.halt !== undefined || findPause(state, group) !== undefined;
  if (phase.kind === 'stopped') return decideStart(state, isHalted, group.turnCount === 0);
  if (isHalted) return decideDuringHalt(state, nowMs);
  if (!isBehind(state) || wanted.id !== outlook.newestId || health.kind === 'unchecked') return STAY;
  if (wanted.id === state.withheldId && wanted.id !== state.target.id) return STAY;
  // Otherwise, steady bad changes could outrun every verdict, and the application would never get `stable` again.
  if (state.startedMs === undefined) return STAY;
  if (nowMs < state.admittedMs) return { kind: 'stay', untilMs: state.admittedMs };
  if (hasTurn(state)) {
    if (trial?.version?.id === findNewest(outlook)?.id) return STAY;
    // Others may have filled the limit while this turn was not stored, as after a restore.
    const isAdmitted = hasFreeTurn(state, group, policy) || (isProven(state) && health.kind !== 'healthy');
    return isAdmitted ? { kind: 'take', to: 'newest' } : { kind: 'stay', awaitsTurns: true };
  }
  if (health.kind === 'healthy') {
    // A program without checks is healthy between two crashes, and a failure of its turn would prove nothing.
    const isUntroubled = troubleMs === undefined && failure === undefined;
    const isTrusted = health.isSteady || (isUntroubled && (group.members === 0 || isProven(state)));
    return isTrusted ? { kind: 'queue', to: 'newest' } : STAY;
  }
  const isRetry = failure !== undefined && failure.retry.wasOpen === isOpen(state);
  const isStarting = isRetry ? health.kind === 'starting' : troubleMs === undefined;
  // Only values that are known to be `stable` get the whole deadline. A snapshot can be of any age.
  if (isStarting && (isRetry || (!isOpen(state) && outlook.stableValues?.change !== undefined))) return STAY;
  const dueMs = Math.max((troubleMs ?? Number.NEGATIVE_INFINITY) + SUSTAINED_MS, isRetry ? failure.retry.atMs : 0);
  return admitAt(dueMs, nowMs, { kind: isOpen(state) ? 'free' : 'queue', to: 'newest' });
}

/** Rule 5. Also decides for an instance that can read the record, but not write it. */
export function decideStart(state: State, isHalted: boolean, isTurnFree: boolean): MoveDecision {
  const { wanted, target, outlook } = state;
  const stable = outlook?.stableValues;
  if (stable?.id === wanted.id) return { kind: 'free', to: 'newest' };
  if (isHalted) return stable !== undefined || target.id !== wanted.id ? { kind: 'free', to: 'stable' } : STAY;
  if (outlook?.stable === undefined || isOpen(state)) return { kind: 'free', to: 'newest' };
  if (isTurnFree && wanted.id === outlook.newestId) return { kind: 'take', to: 'newest' };
  return { kind: 'free', to: stable === undefined ? 'newest' : 'stable' };
}

/** Rule 4. The instances of a canary that has ended also return to `stable`, in turn, unless that is what has failed. */
function decideDuringHalt(state: State, nowMs: number): MoveDecision {
  const { phase, wanted, target, health, troubleMs = nowMs, failure, outlook } = state;
  const { stableValues: stable, newestId, halt, candidate } = outlook ?? {};
  if (phase.kind !== 'running' || stable === undefined) return STAY;
  const sustainedMs = troubleMs + SUSTAINED_MS;
  if (stable.id === target.id) {
    // A password in `stable` may have been revoked since the candidate was proven.
    const wasProven = halt?.wasProven && halt.change.id === candidate?.id && halt.change.local === wanted.change?.local;
    const isCure = health.kind === 'unhealthy' && wasProven && wanted.id === newestId && wanted.id !== stable.id;
    const dueMs = Math.max(sustainedMs, failure?.halt === 'none' ? failure.retry.atMs : 0);
    return isCure ? admitAt(dueMs, nowMs, { kind: 'free', to: 'newest' }) : STAY;
  }
  if (health.kind === 'unhealthy') return admitAt(sustainedMs, nowMs, { kind: 'free', to: 'stable' });
  const hasFailed = stable.id === failure?.values.id || (stable.id === newestId && !halt?.pause);
  return health.kind === 'healthy' && runsEndedCanary(state) && !hasFailed ? { kind: 'queue', to: 'stable' } : STAY;
}

/** Whether the other instances' turns leave room for this one's within the group's limit. */
export function hasFreeTurn(state: State, group: Group, policy: RolloutPolicy): boolean {
  const isTested = isProven(state) || state.outlook?.halt !== undefined;
  const allowed = isTested ? countAllowedTurns(policy.maxParallel, group.members + 1) : 1;
  return group.turnCount < allowed && !group.hasAbandonedTurns;
}

/**
 * Only a healthy instance can show that a candidate is bad, so the others leave the first turn to one if it can take it.
 * Returns the time until which this instance waits.
 */
export function findYieldDeadline({ health, admittedMs }: State, group: Group): number {
  if (health.kind === 'healthy' || group.isBlocked || group.unhealthy >= group.members) return 0;
  return group.queued > 0 ? Number.POSITIVE_INFINITY : admittedMs + SUSTAINED_MS;
}

export function toMemberState(state: State): MemberState {
  const { phase, health, troubleMs, failure, outlook } = state;
  const isPending = phase.kind === 'stopped' || isBehind(state);
  if ((isPending || failure !== undefined) && outlook?.halt !== undefined) return 'halted';
  if (hasTurn(state) || (phase.kind === 'trying' && troubleMs !== undefined)) return 'restarting';
  if (troubleMs === undefined && !(health.kind === 'healthy' && health.isSteady)) return 'starting';
  if (health.kind !== 'healthy') return isPending && failure === undefined ? 'waiting' : 'unhealthy';
  return isPending || failure?.halt === 'pending' ? 'waiting' : 'current';
}
