/**
 * One instance's part in a rollout, as a pure state machine. It holds rule 3 (Fail) of docs/reference/rollout-rules.md.
 * admission.ts decides when the instance moves, group-record.ts what it writes, and client/rollout runs all three.
 *
 *     stopped --start--> running --move--> trying --pass--> running, on probation until the promotion
 *                           ^                 | fail           | exit
 *                           +-- returning <---+----------------+
 *
 * An instance is steady once it has been healthy for `minHealthyMs`, which is how it passes. It remembers one fact about
 * the past: whether it was healthy when it began to move.
 */
import { isClearlyHigher } from '../traffic/judge.ts';
import { isCanaryTrack, isSameChange, type RolloutChange, type RolloutVersion } from './change.ts';
import type { Blame } from './findings.ts';
import { findRetryDelayMs, QUICK_HEALTHY_MS, RESUME_DELAY_MS, type RolloutPolicy } from './policy.ts';
import { findNewest, type RolloutRecord, type StoredHalt } from './records.ts';

/** An instance's output: the environment or the files that its application runs with. */
export interface ValueSet {
  /** Equal if and only if switching between the values needs no restart. Never leaves the host. */
  readonly id: string;
  /** Undefined unless these are known to be the store's values at some revision. */
  readonly change: RolloutChange | undefined;
}

/** The group's record as last read, and what its versions mean for this instance. Its halt may be another track's. */
export interface Outlook<V> extends RolloutRecord {
  readonly halt: StoredHalt | undefined;
  readonly stableValues: V | undefined;
  /** The ID of this instance's output for the newest version, if it is known. */
  readonly newestId: string | undefined;
  /** Whether the candidate has changed this instance's output. Otherwise, the instance cannot prove it. */
  readonly isAffected: boolean;
  /** Whether an operator has forced the newest version. */
  readonly isForced: boolean;
}

type Phase =
  /** The first values have yet to be chosen. */
  | { readonly kind: 'stopped' | 'running' }
  /** Without a turn, only an instance that is not healthy tries a version, and only one that another has passed with. */
  | { readonly kind: 'trying' | 'returning'; readonly hasTurn: boolean };

export interface Trial<V> {
  /** Undefined if the instance cannot coordinate. */
  readonly version: RolloutVersion | undefined;
  readonly wasHealthy: boolean;
  /** Where a failure ends if `stable` is unknown, or is what has failed. */
  readonly previous: V | undefined;
  readonly isAlone: boolean;
  /** Whether the move undoes the last one, which did not itself undo one. */
  readonly isUndo: boolean;
  /** Whether an operator has asked for the restart. */
  readonly isRestart: boolean;
  /** The share of failing requests for which the new values are not to blame. With 1, no finding counts against them. */
  readonly toleratedRate: number;
  /** The earlier failures of this version on this instance. */
  readonly failures: number;
}

export interface RolloutFailure<V> {
  readonly trial: Trial<V>;
  readonly values: V;
  /** A phrase that follows the instance name in a message. */
  readonly reason: string;
  readonly halt: 'pending' | 'stored' | 'none';
  /** When an instance that stays unhealthy tries again, unless the version is admitted for all of them before that. */
  readonly retry: { readonly atMs: number; readonly wasOpen: boolean };
  /** Set if a load balancer has found the instance failing real requests. */
  readonly isFinding: boolean;
}

type Health =
  /** `unchecked` is for an application that was already running. */
  | { readonly kind: 'unchecked' | 'starting' | 'unhealthy' }
  | { readonly kind: 'healthy'; readonly sinceMs: number; readonly isSteady: boolean };

export interface InstanceRolloutState<V> {
  readonly phase: Phase;
  /** The output for the live inputs. */
  readonly wanted: V;
  /** What the application runs with, or must be started with. While `stopped`, what its host has kept, if anything. */
  readonly target: V;
  /** Undefined until the record has been read. */
  readonly outlook: Outlook<V> | undefined;
  /** When the newest version was proposed or resumed. */
  readonly admittedMs: number;
  /** The last move, until it has failed or its version is no longer the candidate. */
  readonly trial: Trial<V> | undefined;
  /** The ID of values whose templates have halted the group, while the fix has reached only other hosts. */
  readonly withheldId: string | undefined;
  /** The ID of the values that the last move has left. */
  readonly undoId: string | undefined;
  /** The last restart on request that the application has had. */
  readonly restart: string | undefined;
  /** When the application was started with `target`; undefined until then. */
  readonly startedMs: number | undefined;
  readonly health: Health;
  /** The first sign of trouble since the application was last steady. */
  readonly troubleMs: number | undefined;
  /** Whether the application gets no requests even if it is healthy. */
  readonly isDrained: boolean;
  readonly failure: RolloutFailure<V> | undefined;
}

export interface ApplicationExit {
  /** A phrase that follows the instance name in a message. */
  readonly reason: string;
  readonly isClean: boolean;
}

export interface MoveEvent {
  readonly kind: 'move';
  readonly to: 'newest' | 'stable';
  readonly hasTurn: boolean;
  readonly isAlone?: boolean;
  /** Set if the instance is already failing real requests. */
  readonly failureRate?: number | undefined;
}

export type InstanceEvent<V> =
  | { readonly kind: 'offer'; readonly values: V }
  | { readonly kind: 'read'; readonly outlook: Outlook<V> }
  | MoveEvent
  | { readonly kind: 'started' }
  | { readonly kind: 'drain'; readonly isDrained: boolean }
  | { readonly kind: 'health'; readonly isHealthy: boolean }
  | ({ readonly kind: 'exited' } & ApplicationExit)
  /** A load balancer has found the instance failing real requests. */
  | ({ readonly kind: 'blamed' } & Blame)
  /** The move is a rollback, or an operator has accepted its values, so findings do not count against them. */
  | { readonly kind: 'excused' }
  | { readonly kind: 'halt-stored' }
  /** The instance may not read or write the record. */
  | { readonly kind: 'uncoordinated' }
  | { readonly kind: 'tick' };

type State<V = ValueSet> = InstanceRolloutState<V>;

/** `kept` are the last values on the instance's host. With `isRunning`, the application is already using them. */
export function createInstance<V extends ValueSet>(wanted: V, kept: V, isRunning: boolean, nowMs: number): State<V> {
  return {
    phase: { kind: isRunning ? 'running' : 'stopped' },
    wanted,
    target: kept.id === wanted.id ? wanted : kept,
    outlook: undefined,
    admittedMs: nowMs,
    trial: undefined,
    withheldId: undefined,
    undoId: undefined,
    restart: undefined,
    startedMs: isRunning ? nowMs : undefined,
    health: { kind: isRunning ? 'unchecked' : 'starting' },
    troubleMs: undefined,
    isDrained: false,
    failure: undefined,
  };
}

/** The application must be started with `target` whenever the result has a new `phase` and no `startedMs`. */
export function transition<V extends ValueSet>(
  state: State<V>,
  event: InstanceEvent<V>,
  policy: RolloutPolicy,
  nowMs: number,
): State<V> {
  const { phase, trial, failure } = state;
  switch (event.kind) {
    case 'offer': {
      const { values } = event;
      const isKept = failure?.halt === 'pending' || values.id === state.wanted.id;
      const hasNoValues = phase.kind === 'stopped' && state.target.id === state.wanted.id;
      const target = hasNoValues || values.id === state.target.id ? values : state.target;
      return { ...state, wanted: values, target, failure: isKept ? failure : undefined };
    }
    case 'read':
      return followRecord(state, event.outlook, nowMs);
    case 'move':
      return move(state, event);
    case 'started': {
      // The turn of an instance that was not serving only keeps others from the candidate, which has now stopped.
      const isOver = phase.kind === 'returning' && !(phase.hasTurn && trial?.wasHealthy);
      return { ...(isOver ? endMove(state) : state), startedMs: nowMs, health: { kind: 'starting' } };
    }
    case 'drain':
      return event.isDrained === state.isDrained ? state : { ...state, isDrained: event.isDrained };
    case 'health':
      return state.startedMs === undefined ? state : noteHealth(state, event.isHealthy, policy, nowMs);
    case 'exited':
      return state.startedMs === undefined ? state : noteExit(state, event, nowMs);
    case 'blamed':
      return noteFinding(state, event, nowMs);
    case 'excused':
      return tolerate(state, 1);
    case 'halt-stored':
      return failure?.halt === 'pending' ? { ...state, failure: { ...failure, halt: 'stored' } } : state;
    case 'uncoordinated':
      return { ...state, outlook: undefined, failure: failure && { ...failure, halt: 'none' } };
    case 'tick':
      return nowMs < (findNextTickMs(state, policy) ?? Number.POSITIVE_INFINITY) ? state : tick(state, policy, nowMs);
  }
}

export const isSteady = ({ health }: State): boolean => health.kind === 'healthy' && health.isSteady;

export const hasTurn = ({ phase }: State): boolean => 'hasTurn' in phase && phase.hasTurn;

export const runsCanary = ({ change }: ValueSet): boolean => isCanaryTrack(change?.track ?? '');

export const needsRestart = ({ outlook, restart }: State): boolean =>
  (findNewest(outlook)?.restart ?? restart) !== restart;

/** Whether the application needs a restart in order to run the live inputs. */
export const isBehind = (state: State): boolean => state.wanted.id !== state.target.id || needsRestart(state);

/** Whether another instance has passed with what this one wants. Their results say nothing about this host's own inputs. */
export function isProven({ outlook, wanted, target, phase }: State): boolean {
  const isLocal = phase.kind !== 'trying' && wanted.id !== target.id && isSameChange(wanted.change, target.change);
  if (outlook?.newestId !== wanted.id || isLocal) return false;
  return outlook.candidate === undefined || (outlook.isProven && outlook.candidate.local === wanted.change?.local);
}

/** Whether instances that are not healthy may all move at once. */
export const isOpen = (state: State): boolean => isProven(state) || state.outlook?.isForced === true;

/** Whether the finding is clearly worse than what the instance's last move tolerates. */
export const isNewBlame = ({ trial }: State, { failureRate }: Blame): boolean =>
  trial !== undefined && isClearlyHigher(failureRate, trial.toleratedRate);

/** When the next `tick` is due. */
export function findNextTickMs(state: State, policy: RolloutPolicy): number | undefined {
  const { phase, trial, health, startedMs, target, wanted } = state;
  // Even previous values may no longer work, so an undo is quick only once they are proven.
  const isQuick = phase.kind === 'trying' && trial?.isUndo && target.id === wanted.id && isProven(state);
  const healthyMs = isQuick ? Math.min(policy.minHealthyMs, QUICK_HEALTHY_MS) : policy.minHealthyMs;
  if (health.kind === 'healthy') return health.isSteady ? undefined : health.sinceMs + healthyMs;
  if (startedMs === undefined || (health.kind === 'unhealthy' && phase.kind === 'running')) return undefined;
  return startedMs + policy.healthyDeadlineMs;
}

function followRecord<V extends ValueSet>(state: State<V>, outlook: Outlook<V>, nowMs: number): State<V> {
  const { phase, trial, failure, outlook: known } = state;
  const newest = findNewest(outlook);
  const isNew = newest?.id !== findNewest(known)?.id;
  const isResumed = failure?.halt === 'stored' && outlook.halt === undefined;
  const isAdmitted = isNew || (known?.halt !== undefined && outlook.halt === undefined);
  const followed: State<V> = {
    ...state,
    outlook,
    withheldId: findWithheldId(state, outlook),
    admittedMs: isResumed && !isNew ? nowMs + RESUME_DELAY_MS : isAdmitted ? nowMs : state.admittedMs,
    restart: known === undefined ? (outlook.stable ?? newest)?.restart : state.restart,
    failure: failure?.halt !== 'pending' && failure?.trial.version && (isNew || isResumed) ? undefined : failure,
  };
  // One instance's failing requests show that a turn in progress would fail them too.
  const isRecalled = outlook.halt?.isFinding && outlook.halt.change.id === trial?.version?.id;
  const fallback = isRecalled && phase.kind === 'trying' && trial?.toleratedRate !== 1 && findFallback(followed);
  if (fallback) return restartWith(followed, fallback, { kind: 'returning', hasTurn: hasTurn(state) });
  return { ...followed, trial: followTrial(followed, outlook) };
}

function findWithheldId(
  { wanted, outlook: known, withheldId }: State,
  { candidate }: Outlook<ValueSet>,
): string | undefined {
  const local = wanted.change?.local;
  if (candidate === undefined) return withheldId === wanted.id ? withheldId : undefined;
  const isHaltedHere = known?.halt?.change.local === local && !known?.halt?.pause && known?.newestId === wanted.id;
  const isReplaced = isHaltedHere && candidate.id !== known?.candidate?.id;
  return candidate.local !== local && (isReplaced || withheldId === wanted.id) ? wanted.id : undefined;
}

/** A trial passes on to a newer version with the same output, and probation ends once that output is `stable`. */
function followTrial<V extends ValueSet>(state: State<V>, outlook: Outlook<V>): Trial<V> | undefined {
  const { phase, trial, target } = state;
  const { candidate, newestId, stableValues } = outlook;
  if (trial === undefined || phase.kind === 'returning') return trial;
  const isCurrent = target.id === newestId && !needsRestart(state);
  if (phase.kind === 'trying') return isCurrent ? { ...trial, version: findNewest(outlook) } : trial;
  if (candidate !== undefined && candidate.id === trial.version?.id) return trial;
  return candidate && isCurrent && target.id !== stableValues?.id ? { ...trial, version: candidate } : undefined;
}

function move<V extends ValueSet>(state: State<V>, event: MoveEvent): State<V> {
  const { phase, outlook, wanted, target, health, failure } = state;
  const stable = outlook?.stableValues;
  const values = event.to === 'newest' ? wanted : (stable ?? target);
  const isStart = phase.kind === 'stopped';
  if (!event.hasTurn && (event.to === 'stable' || (isStart && values.id === stable?.id)))
    return restartWith({ ...state, trial: undefined }, values, { kind: 'returning', hasTurn: false });
  // A second move within a turn continues the first.
  const earlier = hasTurn(state) ? state.trial : undefined;
  const wasHealthy = earlier?.wasHealthy ?? health.kind === 'healthy';
  const previous = earlier ? earlier.previous : wasHealthy || (isStart && !stable) ? target : undefined;
  const isUndo = wasHealthy && values.id === state.undoId && values.id !== target.id;
  const isReturn = isUndo || (runsCanary(target) && !runsCanary(values)) || values.id === earlier?.previous?.id;
  const newest = outlook?.newestId === wanted.id ? findNewest(outlook) : undefined;
  const trial: Trial<V> = {
    version: event.to === 'newest' ? newest : outlook?.stable,
    wasHealthy,
    previous,
    isAlone: event.isAlone === true,
    isUndo,
    isRestart: !isStart && needsRestart(state),
    toleratedRate: isReturn || !wasHealthy ? 1 : (event.failureRate ?? 0),
    failures: failure === undefined ? 0 : failure.trial.failures + 1,
  };
  const moved = { ...state, trial, undoId: isUndo ? undefined : previous?.id, failure: undefined };
  return restartWith(moved, values, { kind: 'trying', hasTurn: event.hasTurn });
}

function restartWith<V>(state: State<V>, target: V, phase: Phase): State<V> {
  const restart = findNewest(state.outlook)?.restart ?? state.restart;
  return { ...state, phase, target, restart, startedMs: undefined, health: { kind: 'starting' } };
}

const endMove = <V>(state: State<V>): State<V> => ({ ...state, phase: { kind: 'running' }, trial: undefined });

function giveUp<V>(state: State<V>, troubleMs: number): State<V> {
  return { ...endMove(state), health: { kind: 'unhealthy' }, troubleMs };
}

function findFallback<V extends ValueSet>({ outlook, trial, target }: State<V>): V | undefined {
  return [outlook?.stableValues, trial?.previous].find((values) => values !== undefined && values.id !== target.id);
}

function withFailure<V extends ValueSet>(state: State<V>, reason: string, nowMs: number, isFinding = false): State<V> {
  const { trial, failure } = state;
  if (trial === undefined || failure?.halt === 'pending') return state;
  const halt = trial.wasHealthy && trial.version !== undefined ? 'pending' : 'none';
  const retry = { atMs: nowMs + findRetryDelayMs(trial.failures), wasOpen: isOpen(state) };
  return { ...state, failure: { trial, values: state.target, reason, halt, retry, isFinding } };
}

/** Rule 3: a failed turn ends on `stable`, and halts the group if the instance was healthy before it. */
function fail<V extends ValueSet>(state: State<V>, cause: string, nowMs: number, isFinding = false): State<V> {
  const fallback = findFallback(state);
  if (fallback === undefined) {
    const failed = state.trial?.wasHealthy ? withFailure(state, cause, nowMs, isFinding) : state;
    return isFinding ? endMove(failed) : giveUp(failed, Number.NEGATIVE_INFINITY);
  }
  const failed = withFailure(state, `${cause} and returned to its previous values`, nowMs, isFinding);
  return restartWith({ ...failed, undoId: undefined }, fallback, { kind: 'returning', hasTurn: hasTurn(state) });
}

const nameCheck = ({ healthCheck }: RolloutPolicy): string => (healthCheck === undefined ? '' : ` (${healthCheck})`);

function noteHealth<V extends ValueSet>(
  state: State<V>,
  isHealthy: boolean,
  policy: RolloutPolicy,
  nowMs: number,
): State<V> {
  const { phase, trial, health } = state;
  if (!isHealthy && health.kind === 'unchecked') return { ...state, health: { kind: 'starting' } };
  if (isHealthy === (health.kind === 'healthy')) return state;
  if (isHealthy) return { ...state, health: { kind: 'healthy', sinceMs: nowMs, isSteady: false } };
  if (phase.kind === 'trying' && trial?.wasHealthy) return fail(state, `became unhealthy${nameCheck(policy)}`, nowMs);
  const unhealthy: State<V> = { ...state, health: { kind: 'unhealthy' }, troubleMs: state.troubleMs ?? nowMs };
  // The halt returns the instance to `stable` unless this is a blip.
  return phase.kind === 'running' && trial?.wasHealthy && state.failure === undefined
    ? withFailure(unhealthy, `became unhealthy after its restart${nameCheck(policy)}`, nowMs)
    : unhealthy;
}

function noteExit<V extends ValueSet>(state: State<V>, { reason, isClean }: ApplicationExit, nowMs: number): State<V> {
  const { phase, trial, outlook } = state;
  // Workers exit by design. With no group to protect, a job may also finish within its turn.
  const isByDesign =
    isClean && (phase.kind !== 'trying' || !trial?.wasHealthy || (trial.isAlone && !runsCanary(state.target)));
  if (trial !== undefined && phase.kind !== 'returning' && !isByDesign) return fail(state, reason, nowMs);
  const exited = giveUp(state, isClean ? (state.troubleMs ?? nowMs) : Number.NEGATIVE_INFINITY);
  // Rule 4 needs no answer from the store.
  const stable = outlook?.halt && !isClean && findFallback(exited);
  return stable ? restartWith(exited, stable, { kind: 'returning', hasTurn: false }) : exited;
}

function tolerate<V>(state: State<V>, toleratedRate: number): State<V> {
  return state.trial === undefined ? state : { ...state, trial: { ...state.trial, toleratedRate } };
}

/** A finding counts only if it is clearly worse than any from before the instance was healthy with the new values. */
function noteFinding<V extends ValueSet>(state: State<V>, blame: Blame, nowMs: number): State<V> {
  const { phase, health } = state;
  if (phase.kind === 'returning' || !isNewBlame(state, blame)) return state;
  if (health.kind === 'starting') return tolerate(state, blame.failureRate);
  const judged = tolerate(state, 1);
  if (phase.kind === 'trying') return fail(judged, blame.reason, nowMs, true);
  return withFailure(judged, `${blame.reason} and still runs the new values`, nowMs, true);
}

function tick<V extends ValueSet>(state: State<V>, policy: RolloutPolicy, nowMs: number): State<V> {
  const { phase, trial, health } = state;
  if (health.kind !== 'healthy') {
    const late = { ...state, troubleMs: trial?.wasHealthy ? undefined : Number.NEGATIVE_INFINITY };
    return phase.kind === 'trying'
      ? fail(late, `did not become healthy in time${nameCheck(policy)}`, nowMs)
      : giveUp(state, Number.NEGATIVE_INFINITY);
  }
  const steady: State<V> = { ...state, health: { ...health, isSteady: true }, troubleMs: undefined };
  if (phase.kind === 'running') return steady;
  return phase.kind === 'trying' && trial?.version ? { ...steady, phase: { kind: 'running' } } : endMove(steady);
}
