/**
 * One instance's role in a rollout, as a pure state machine. decisions.ts adds the decisions that involve its group,
 * and client/rollout runs both.
 *
 *     starting --stable--> running --turn--> restarting --stable--> probation --turn--> restarting ...
 *                             |                  | exit, unhealthy,     | exit
 *                             | cure             | deadline, finding    |
 *                             v                  v                      |
 *                           curing           recovering <---------------+
 *
 * `curing` and `recovering` lead back to `running`. An instance is stable once it has been healthy for `minHealthyMs`,
 * or for {@link QUICK_HEALTHY_MS} in a quick turn.
 *
 * Invariants:
 *
 * 1. A healthy application is stopped for a change only during a turn. The instance keeps the turn until it is stable
 *    on either the new or the previous values, so neither a failure nor a newer change frees a turn early.
 * 2. A failure that halts the rollout stays `pending` until the halt is stored, and the turn is kept until then.
 * 3. An instance does not retry values that failed until their halt is gone.
 * 4. `previous` always refers to values that the instance ran before the rollout, never those of an unfinished turn.
 * 5. An instance that was unhealthy before the change never halts the rollout.
 *    It returns to its previous values if an untested change does not cure it, and ends on the new ones if neither do.
 *    If it exits with both, it alternates between them.
 * 6. A turn or cure that begins during a halt moves to `fallback`, never to the halted values. Only an instance that
 *    fails to start with the previous values tries the halted ones, once.
 * 7. A finding halts the rollout only if it is clearly worse than any that the instance had before it was healthy with
 *    the new values. It does so at most once per turn, and never if the turn leads back to earlier values.
 */

import { isClearlyHigher } from '../traffic/judge.ts';
import { isCanaryTrack, type RolloutChange } from './change.ts';
import type { Blame } from './findings.ts';
import { CURE_RETRY_MS, PROBATION_MS, QUICK_HEALTHY_MS, RETRY_DELAY_MS, type RolloutPolicy } from './policy.ts';

/** The values that an application runs with. */
export interface ValueSet {
  /** Equal if and only if switching between the values needs no restart. Never leaves the process. */
  readonly id: string;
  /** Undefined unless these are known to be the store's values at some revision. */
  readonly change: RolloutChange | undefined;
}

interface TurnDetails<V> {
  readonly previous: V;
  readonly isAlone: boolean;
  /** Whether the turn undoes the instance's last turn, which did not itself undo one. */
  readonly isUndo: boolean;
  /** Set for an undo, once another instance is known to be healthy with its values. */
  readonly isQuick?: boolean;
  /** The share of failing requests for which the new values are not to blame. With 1, no finding counts against them. */
  readonly toleratedRate: number;
}

type Phase<V> =
  /** The first run. With `isFallback`, it uses the group's baseline instead of the newest values. */
  | { readonly kind: 'starting'; readonly isFallback: boolean }
  | { readonly kind: 'running' }
  /** Holds a turn while moving to new values. */
  | ({ readonly kind: 'restarting' } & TurnDetails<V>)
  /** Has completed its turn, but can still halt the rollout. */
  | ({ readonly kind: 'probation' } & TurnDetails<V>)
  /** Holds a turn while reverting to the previous values. */
  | { readonly kind: 'recovering' }
  /** Was unhealthy, and is moving to new values without a turn. With `isFinal`, it keeps them if it stays unhealthy. */
  | { readonly kind: 'curing'; readonly previous: V; readonly isFinal?: boolean };

export interface RolloutFailure<V> {
  readonly values: V;
  readonly previous: V;
  /** A phrase that follows the instance name in a message. */
  readonly reason: string;
  readonly halt: 'pending' | 'recorded' | 'none';
  /** Set if the values have merely failed to cure the instance, which may have another cause. */
  readonly isInconclusive?: boolean;
  /** Set once `previous` has failed too. The first exit or failed check after this time retries the values. */
  readonly retryMs?: number;
  /** Set if a load balancer has found the instance failing real requests. */
  readonly isFinding?: boolean;
}

type Health =
  /** The application has not been healthy since it started, or has not started yet. */
  | { readonly kind: 'unknown' }
  | { readonly kind: 'healthy'; readonly sinceMs: number; readonly isStable: boolean }
  | { readonly kind: 'unhealthy' };

export interface InstanceRolloutState<V> {
  readonly phase: Phase<V>;
  /** The newest valid values. */
  readonly wanted: V;
  /** The time from which the instance tries to move to `wanted`. */
  readonly wantedSinceMs: number;
  /** Like `wantedSinceMs`, but a change that replaces a pending one resets it only if it ends a halt. */
  readonly behindSinceMs: number;
  /** Whether `wanted` is unchanged since the instance started. */
  readonly isFirstWanted: boolean;
  /** The values that the application is running with, or must be started with. */
  readonly target: V;
  /** The group's previous values, if `target` belongs to an ended canary and a halt blocks `wanted`. Tried once. */
  readonly fallback: V | undefined;
  /** When the application was started with `target`; undefined until then. */
  readonly startedMs: number | undefined;
  readonly health: Health;
  /** The first failed check since the application was last stable, and when it was last known to be healthy before that. */
  readonly trouble: { readonly sinceMs: number; readonly healthyMs: number } | undefined;
  /** Whether the application gets no requests even if it is healthy. */
  readonly isDrained: boolean;
  readonly failure: RolloutFailure<V> | undefined;
  /** Whether a restart with `target` has succeeded but has not been reported to the group yet. */
  readonly hasPassed: boolean;
}

export interface ApplicationExit {
  /** A phrase that follows the instance name in a message. */
  readonly reason: string;
  readonly isClean: boolean;
  /** Set for a failed reload, which shows only that the application is not healthy. */
  readonly isInconclusive?: boolean;
  /** Whether other instances are still moving to the same change, or have failed with it. */
  readonly isRollingOut: boolean;
  /** Whether a halt blocks the wanted values. */
  readonly isHalted: boolean;
}

export type InstanceEvent<V> =
  | { readonly kind: 'offer'; readonly values: V }
  /**
   * `turn`, `cure` and `bypass` move to `wanted`: with a turn, because the instance is unhealthy, or because it cannot
   * coordinate, respectively. With `isHalted`, the first two move to `fallback` instead. `failureRate` is set if
   * the instance is already failing real requests.
   */
  | {
      readonly kind: 'turn';
      readonly isAlone: boolean;
      readonly isHalted: boolean;
      readonly failureRate?: number | undefined;
    }
  | { readonly kind: 'cure'; readonly isHalted: boolean }
  | { readonly kind: 'bypass' }
  | { readonly kind: 'fallback'; readonly values: V }
  /** Another instance is healthy with `target`. */
  | { readonly kind: 'confirmed' }
  | { readonly kind: 'started' }
  | { readonly kind: 'drain'; readonly isDrained: boolean }
  /** `healthyMs` is the time of the last successful check, if the checks are not continuous. */
  | { readonly kind: 'health'; readonly isHealthy: boolean; readonly healthyMs?: number | undefined }
  /** Follows a transition to unhealthy, once it is known whether the rollout is still in progress. */
  | ({ readonly kind: 'degraded' } & Pick<ApplicationExit, 'isRollingOut'>)
  | ({ readonly kind: 'exited' } & ApplicationExit)
  /** `target` has failed outside a turn, and the application has since recovered with `values`. */
  | { readonly kind: 'restored'; readonly values: V; readonly reason: string }
  /** A load balancer has found the instance failing real requests. */
  | ({ readonly kind: 'blamed' } & Blame & Pick<ApplicationExit, 'isRollingOut'>)
  /** The turn is a rollback, or an operator has accepted its values, so findings do not count against them. */
  | { readonly kind: 'excused' }
  /** A finding about another instance has halted the rollout of `target`. */
  | { readonly kind: 'recalled' }
  | { readonly kind: 'tick' }
  /** The application is not expected to recover by itself, so an unhealthy cure need not wait for its deadline. */
  | { readonly kind: 'expired' }
  | { readonly kind: 'halt-recorded' }
  /** The halt was resumed, or a newer change has replaced it. */
  | { readonly kind: 'halt-lifted' }
  /** Any halt of the group has ended. What follows is a new attempt, which a host that has failed meanwhile must not halt. */
  | { readonly kind: 'unhalted' }
  | { readonly kind: 'pass-recorded' };

const REVERTED_SUFFIX = 'and returned to its previous values';

/** Lasts from the start of a cure until the application is stable, so that a brief recovery does not earn it a turn. */
const LASTING_TROUBLE = { sinceMs: Number.NEGATIVE_INFINITY, healthyMs: Number.NEGATIVE_INFINITY };

const nameCheck = ({ healthCheck }: RolloutPolicy): string => (healthCheck === undefined ? '' : ` (${healthCheck})`);

const isCanary = ({ change }: ValueSet): boolean => isCanaryTrack(change?.track ?? '');

export function createInstance<V extends ValueSet>(wanted: V, target: V, nowMs: number): InstanceRolloutState<V> {
  return {
    phase: { kind: 'starting', isFallback: target.id !== wanted.id },
    wanted,
    wantedSinceMs: nowMs,
    behindSinceMs: nowMs,
    isFirstWanted: true,
    target,
    fallback: undefined,
    startedMs: undefined,
    health: { kind: 'unknown' },
    trouble: undefined,
    isDrained: false,
    failure: undefined,
    hasPassed: false,
  };
}

/** The application must be started or restarted with `target` whenever the result has no `startedMs`. */
export function transition<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  event: InstanceEvent<V>,
  policy: RolloutPolicy,
  nowMs: number,
): InstanceRolloutState<V> {
  const { phase, failure, health } = state;
  switch (event.kind) {
    case 'offer':
      return offerValues(state, event.values, nowMs);
    case 'turn': {
      const values = selectNextValues(state, event);
      const isUndo = 'isUndo' in phase && !phase.isUndo && phase.previous.id === values.id;
      const previous = findPreviousValues(state);
      const isAbort = isCanary(state.target) && !isCanary(values);
      const isReturn = isUndo || isAbort || event.isHalted || previous.id === values.id;
      const toleratedRate = isReturn ? 1 : (event.failureRate ?? 0);
      const { isAlone } = event;
      return moveToTarget(state, values, { kind: 'restarting', previous, isAlone, isUndo, toleratedRate });
    }
    case 'confirmed':
      if (phase.kind === 'curing') return { ...state, phase: { ...phase, isFinal: true } };
      return phase.kind === 'restarting' ? { ...state, phase: { ...phase, isQuick: true } } : state;
    case 'cure':
      return moveToTarget(state, selectNextValues(state, event), {
        kind: 'curing',
        previous: findPreviousValues(state),
        isFinal: failure?.isInconclusive === true,
      });
    case 'bypass':
      return moveToTarget(state, state.wanted, { kind: 'running' });
    case 'fallback':
      return event.values.id === state.target.id
        ? { ...state, target: event.values }
        : { ...state, fallback: event.values };
    case 'started':
      return { ...state, startedMs: nowMs, health: { kind: 'unknown' } };
    case 'drain':
      return event.isDrained === state.isDrained ? state : { ...state, isDrained: event.isDrained };
    case 'health':
      if (!event.isHealthy && health.kind === 'unhealthy') return permitRetry(state, nowMs);
      if (state.startedMs === undefined || event.isHealthy === (health.kind === 'healthy')) return state;
      if (event.isHealthy) return { ...state, health: { kind: 'healthy', sinceMs: nowMs, isStable: false } };
      if (phase.kind === 'restarting') return fail(state, phase.previous, `became unhealthy${nameCheck(policy)}`);
      return {
        ...state,
        health: { kind: 'unhealthy' },
        trouble: state.trouble ?? { sinceMs: nowMs, healthyMs: event.healthyMs ?? nowMs },
      };
    case 'degraded':
      return isCausedByChange(state, event, nowMs)
        ? failOnProbation(state, { reason: `became unhealthy after its restart${nameCheck(policy)}` })
        : state;
    case 'blamed':
      return attributeFinding(state, event, nowMs);
    case 'excused':
      return tolerate(state, 1);
    case 'recalled':
      return phase.kind === 'restarting' ? moveToTarget(state, phase.previous, { kind: 'recovering' }) : state;
    case 'exited':
      return state.startedMs === undefined
        ? state
        : (attributeExit(state, event, nowMs) ?? recoverFromExit(state, event, nowMs));
    case 'restored':
      return revertCure(state, event.values, event.reason, {});
    case 'tick':
      return tick(state, policy, nowMs);
    case 'expired':
      return phase.kind === 'curing' && health.kind === 'unhealthy' ? missDeadline(state, policy) : state;
    case 'halt-recorded':
      return {
        ...state,
        failure: failure?.values.id === state.wanted.id ? { ...failure, halt: 'recorded' } : undefined,
      };
    case 'halt-lifted':
      return { ...state, failure: undefined, wantedSinceMs: nowMs + RETRY_DELAY_MS };
    case 'unhalted':
      return { ...state, behindSinceMs: nowMs };
    case 'pass-recorded':
      return { ...state, hasPassed: false };
  }
}

export const isStable = ({ health }: InstanceRolloutState<ValueSet>): boolean =>
  health.kind === 'healthy' && health.isStable;

export function hasTurn({ phase }: InstanceRolloutState<ValueSet>): boolean {
  return phase.kind === 'restarting' || phase.kind === 'recovering';
}

/** Whether the finding is clearly worse than what the instance's last turn tolerates. */
export const isNewBlame = ({ phase }: InstanceRolloutState<ValueSet>, { failureRate }: Blame): boolean =>
  'toleratedRate' in phase && isClearlyHigher(failureRate, phase.toleratedRate);

/** When the next `tick` is due. */
export function findNextTickMs(state: InstanceRolloutState<ValueSet>, policy: RolloutPolicy): number | undefined {
  const { phase, health, startedMs } = state;
  const isQuick = phase.kind === 'restarting' && phase.isQuick;
  const healthyMs = isQuick ? Math.min(policy.minHealthyMs, QUICK_HEALTHY_MS) : policy.minHealthyMs;
  if (health.kind === 'healthy') return health.isStable ? undefined : health.sinceMs + healthyMs;
  const hasDeadline = health.kind === 'unknown' || phase.kind !== 'running';
  if (startedMs === undefined || !hasDeadline || phase.kind === 'probation') return undefined;
  return startedMs + policy.healthyDeadlineMs;
}

function offerValues<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  values: V,
  nowMs: number,
): InstanceRolloutState<V> {
  const target = values.id === state.target.id ? values : state.target;
  if (values.id === state.wanted.id) return { ...state, wanted: values, target };
  const failure = keepPendingFailure(state);
  return {
    ...state,
    wanted: values,
    wantedSinceMs: nowMs,
    behindSinceMs: state.wanted.id === state.target.id ? nowMs : state.behindSinceMs,
    isFirstWanted: false,
    target,
    fallback: undefined,
    failure,
    hasPassed: false,
  };
}

/** Keeps only a pending failure. Any other failure applies only to the wanted values. */
function keepPendingFailure<V>({ failure }: InstanceRolloutState<V>): RolloutFailure<V> | undefined {
  return failure?.halt === 'pending' ? failure : undefined;
}

function selectNextValues<V>(state: InstanceRolloutState<V>, { isHalted }: { readonly isHalted: boolean }): V {
  return isHalted ? (state.fallback ?? state.target) : state.wanted;
}

function moveToTarget<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  target: V,
  phase: Phase<V>,
): InstanceRolloutState<V> {
  const failure = keepPendingFailure(state);
  return {
    ...state,
    phase,
    target,
    fallback: undefined,
    startedMs: undefined,
    health: { kind: 'unknown' },
    trouble: phase.kind === 'curing' ? LASTING_TROUBLE : undefined,
    failure,
    hasPassed: false,
  };
}

function giveUp<V>(state: InstanceRolloutState<V>): InstanceRolloutState<V> {
  return { ...state, phase: { kind: 'running' }, health: { kind: 'unhealthy' } };
}

function findPreviousValues<V extends ValueSet>({ phase, target }: InstanceRolloutState<V>): V {
  return phase.kind === 'restarting' || phase.kind === 'curing' ? phase.previous : target;
}

function fail<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  previous: V,
  cause: string,
  details?: Pick<RolloutFailure<V>, 'isFinding'>,
): InstanceRolloutState<V> {
  const { target: values } = state;
  // The instance was already reverting to these values, so it has nothing else to try.
  if (previous.id === values.id) return giveUp(state);
  const failure: RolloutFailure<V> = {
    values,
    previous,
    reason: `${cause} ${REVERTED_SUFFIX}`,
    halt: 'pending',
    ...details,
  };
  return { ...moveToTarget(state, previous, { kind: 'recovering' }), failure };
}

/** The instance keeps the new values, because it has no turn in which to restart, and a shared dependency may be the cause. */
function failOnProbation<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  details: Pick<RolloutFailure<V>, 'reason' | 'isFinding'>,
): InstanceRolloutState<V> {
  const { phase, failure, target, wanted } = state;
  if (phase.kind !== 'probation' || failure !== undefined) return state;
  if (phase.previous.id === target.id || wanted.id !== target.id) return state;
  return { ...state, failure: { values: target, previous: phase.previous, halt: 'pending', ...details } };
}

function tolerate<V>(state: InstanceRolloutState<V>, toleratedRate: number): InstanceRolloutState<V> {
  const { phase } = state;
  return 'toleratedRate' in phase ? { ...state, phase: { ...phase, toleratedRate } } : state;
}

function attributeFinding<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  blame: Blame & Pick<ApplicationExit, 'isRollingOut'>,
  nowMs: number,
): InstanceRolloutState<V> {
  const { phase, target, health } = state;
  if (!isNewBlame(state, blame)) return state;
  if (health.kind === 'unknown') return tolerate(state, blame.failureRate);
  if (phase.kind === 'restarting') return fail(state, phase.previous, blame.reason, { isFinding: true });
  const judged = tolerate(state, 1);
  // A canary is under test for as long as it runs.
  return isCausedByChange(state, { isRollingOut: blame.isRollingOut || isCanary(target) }, nowMs)
    ? failOnProbation(judged, { reason: `${blame.reason} and still runs the new values`, isFinding: true })
    : judged;
}

/** The group's previous values may no longer work for a new process, so even halted values are worth one attempt. */
function leaveFallback<V extends ValueSet>(state: InstanceRolloutState<V>): InstanceRolloutState<V> {
  return moveToTarget(state, state.wanted, { kind: 'curing', previous: state.target });
}

function revertCure<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  previous: V,
  cause: string,
  details: Pick<RolloutFailure<V>, 'isInconclusive' | 'retryMs'>,
): InstanceRolloutState<V> {
  const { target: values, wanted } = state;
  const failure: RolloutFailure<V> = {
    values,
    previous,
    reason: `${cause} ${REVERTED_SUFFIX}`,
    halt: 'none',
    ...details,
  };
  const reverted = moveToTarget(state, previous, { kind: 'curing', previous });
  return { ...reverted, failure: reverted.failure ?? (values.id === wanted.id ? failure : undefined) };
}

function permitRetry<V>(state: InstanceRolloutState<V>, nowMs: number): InstanceRolloutState<V> {
  const { failure } = state;
  if (failure?.retryMs === undefined || nowMs < failure.retryMs || failure.isInconclusive) return state;
  return { ...state, failure: { ...failure, isInconclusive: true } };
}

function isCausedByChange(
  state: InstanceRolloutState<ValueSet>,
  event: { readonly isRollingOut: boolean },
  nowMs: number,
): boolean {
  return event.isRollingOut || nowMs - (state.startedMs ?? nowMs) < PROBATION_MS;
}

/** Returns undefined if the exit cannot be attributed to a change. */
function attributeExit<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  exit: ApplicationExit,
  nowMs: number,
): InstanceRolloutState<V> | undefined {
  const { phase, target } = state;
  if (!('previous' in phase) || phase.previous.id === target.id) return undefined;
  const { previous } = phase;
  if (phase.kind === 'curing') {
    const details = {
      isInconclusive: exit.isInconclusive === true,
      ...(phase.isFinal && { retryMs: nowMs + CURE_RETRY_MS }),
    };
    return exit.isClean ? undefined : revertCure(state, previous, exit.reason, details);
  }
  // Workers exit by design. With no group to protect, a job may also finish within its turn.
  if (exit.isClean && (phase.kind === 'probation' || phase.isAlone)) return undefined;
  return phase.kind === 'restarting' || isCausedByChange(state, exit, nowMs)
    ? fail(state, previous, exit.reason)
    : undefined;
}

/**
 * Newer values may fix a crash, for example after a password rotation. Any other exit is left to the application's
 * supervisor.
 */
function recoverFromExit<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  { isClean, isHalted, isInconclusive }: ApplicationExit,
  nowMs: number,
): InstanceRolloutState<V> {
  const { phase, target, wanted, failure } = state;
  if (isClean || wanted.id === target.id) return giveUp(state);
  if (wanted.id === failure?.values.id) {
    if (failure.halt !== 'none' || failure.isInconclusive || isInconclusive) return giveUp(state);
    // The application exits with both values, so either may turn out to be the ones that work.
    const { retryMs = nowMs + CURE_RETRY_MS } = failure;
    if (isHalted || nowMs < retryMs) return { ...giveUp(state), failure: { ...failure, retryMs } };
    return moveToTarget(state, wanted, { kind: 'curing', previous: target, isFinal: true });
  }
  if (phase.kind === 'starting' && phase.isFallback) return leaveFallback(state);
  return isHalted ? giveUp(state) : moveToTarget(state, wanted, { kind: 'curing', previous: target });
}

function tick<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  policy: RolloutPolicy,
  nowMs: number,
): InstanceRolloutState<V> {
  const { phase, health, wanted, target } = state;
  if (nowMs < (findNextTickMs(state, policy) ?? Number.POSITIVE_INFINITY)) return state;
  if (health.kind !== 'healthy') return missDeadline(state, policy);
  const hasPassed =
    state.hasPassed || ((phase.kind === 'restarting' || phase.kind === 'curing') && wanted.id === target.id);
  const next: Phase<V> =
    phase.kind === 'restarting' || phase.kind === 'probation' ? { ...phase, kind: 'probation' } : { kind: 'running' };
  return { ...state, phase: next, health: { ...health, isStable: true }, trouble: undefined, hasPassed };
}

function missDeadline<V extends ValueSet>(
  state: InstanceRolloutState<V>,
  policy: RolloutPolicy,
): InstanceRolloutState<V> {
  const { phase, wanted, target } = state;
  if (phase.kind === 'restarting')
    return fail(state, phase.previous, `did not become healthy in time${nameCheck(policy)}`);
  if (phase.kind === 'curing' && !phase.isFinal && phase.previous.id !== target.id)
    return revertCure(state, phase.previous, `stayed unhealthy${nameCheck(policy)}`, { isInconclusive: true });
  if (phase.kind === 'starting' && phase.isFallback && wanted.id !== target.id) return leaveFallback(state);
  return giveUp(state);
}
