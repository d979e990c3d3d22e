/**
 * The checks, reloads and rollbacks of one service, as a pure state machine. render/reload-driver.ts runs it.
 *
 * Its unit is a set of files that are replaced together, usually one file. Each render offers a set its candidates: the
 * output of the newest template and, if that is an edit, the output of the last accepted template as a fallback. A set
 * uses its first candidate that is not waiting for a retry. If there is none, it keeps its files.
 *
 * Candidates are staged and checked next to their files at any time. All other steps run one at a time:
 *
 *     stage --> write --> reload --ok--> commit
 *                           | failed       ^
 *                           v              | ok: the candidates become suspects
 *                        restore ----> reload again
 *                                          | failed: the service is down
 *                                          v
 *                                        outage
 *
 * Sets with `rollback` are restored to the files that the service last loaded. Other sets are restored only from an edit
 * to the files before it. If nothing is restored, the first failure is already an outage. A minimum interval delays
 * reloads, but neither new writes nor a rollback.
 *
 * - A failed check or write is retried with the fast backoff (failed-checks.ts).
 * - What a running service has rejected is a suspect until it is loaded or fails a check (suspects.ts). That includes
 *   what the service has died of. Reloads alternate between suspects and other changes.
 * - A reload can be a restart, so each rollback pauses the suspects for a multiple of the time that the failure took.
 *   New content for a suspect ends that pause.
 * - A service that is down has rejected nothing, and may need new files in order to start, so an outage leaves the new
 *   files in place. While there are suspects, it leaves the previous files instead, which have worked since. A
 *   correction is no suspect during an outage.
 * - An outage is retried with the fast backoff, or the slow one if a failed reload harms the service, and at once for
 *   new content, which includes a fallback. The previous files are tried after new content, when the service returns, and
 *   after every few retries.
 *
 * Invariants:
 *
 * 1. The service is never reloaded while a set is being written or checked in place, is `unchecked`, or was left
 *    `pending` by an earlier run and has not been rendered yet.
 * 2. A set is in at most one step at a time.
 * 3. Outside an outage, a suspect shares its reload only with other suspects.
 * 4. A set stays `pending` until a reload succeeds.
 */
import { groupBy } from '../../model/grouping.ts';
import type { Failure } from '../events.ts';
import { type BackoffRange, computeDelayMs, SLOW_BACKOFF } from './backoff.ts';
import type { Candidate } from './candidate.ts';
import { type CheckRetry, findCheckRetryMs, findFailedCheck, recordCheck, reviseChecks } from './failed-checks.ts';
import {
  addSuspects,
  findDueMs,
  indexBatches,
  joinRejectedEdits,
  type RejectedReload,
  recordRejection,
  recordSuccess,
  removeSuspects,
  reviseSuspects,
  type SuspectPolicy,
  type SuspectQueue,
  selectAttempt,
} from './suspects.ts';

/** A longer failure does not lengthen the pause. */
const DISRUPTION_MS_MAX = 5_000;
/** During an outage, the previous files are tried only now and then, because the service could start with them. */
const RETRIES_PER_ROLLBACK = 4;
/** At boot, the service could read the files during an attempt, and fail to start. */
const START_DELAY_MS = 5_000;

export interface Policy extends SuspectPolicy {
  readonly fastBackoff: BackoffRange;
  /** Whether what an earlier run has rolled back is tried at once, as it must be in a run that cannot wait. */
  readonly retriesAtStart: boolean;
  /** The pause after a rollback, relative to the time from the failed reload to the end of the rollback. */
  readonly pauseFactor: number;
  /** How long a staged set waits for the checks of other sets, in order to share their reload. */
  readonly slowCheckWaitMs: number;
  /** How long the service gets to read its files after an unconfirmed reload, before a check in place replaces them. */
  readonly unconfirmedReloadWaitMs: number;
  /** If false, written files stay `pending`. */
  readonly canReload: boolean;
}

export interface SetOptions {
  readonly rollback: boolean;
  /** Whether the `write` step includes a check of the files in place. */
  readonly checksInPlace: boolean;
  readonly minReloadIntervalMs: number;
}

/** `pending` files await a reload. `unchecked` files were left by an unfinished step, and are restored. */
export type Disk = 'loaded' | 'pending' | 'unchecked';

export interface Staged {
  readonly candidate: Candidate;
  readonly sinceMs: number;
  readonly isChecked: boolean;
  /** Whether the candidate is a suspect. */
  readonly isRetry: boolean;
}

export interface SetState {
  readonly options: SetOptions;
  /** Undefined until the first render. */
  readonly candidates: readonly Candidate[] | undefined;
  readonly staged: Staged | undefined;
  /** The candidate on disk. Undefined if the files were restored or have not been compared yet. */
  readonly written: Candidate | undefined;
  readonly disk: Disk;
  readonly failedChecks: readonly CheckRetry[];
  /** The last failure of a candidate that was no longer offered by then. It only serves to be reported. */
  readonly supersededFailure?: Failure;
}

export interface ReloadFailure extends RejectedReload {
  readonly isHarmful: boolean;
  /** Whether the reload has reached a service that the previous one did not. */
  readonly hasReturned?: boolean;
}

export interface ReloadRollback {
  readonly failure: ReloadFailure;
  /** When the failed reload began. */
  readonly sinceMs: number;
  /** The candidates of the failed reload. */
  readonly tried: readonly Candidate[];
  /** During the `restore` step, the sets to restore; afterwards, those that had previous files. */
  readonly restored: ReadonlySet<string>;
}

export interface ReloadStep {
  readonly kind: 'write' | 'reload' | 'restore' | 'commit';
  readonly sets: ReadonlySet<string>;
  /** Set once the reload has failed. */
  readonly rollback?: ReloadRollback | undefined;
}

export interface Outage {
  readonly failure: ReloadFailure;
  /** The IDs that the sets have last failed with, keyed by {@link toTriedKey}. */
  readonly tried: ReadonlyMap<string, string>;
  readonly doublings: number;
  readonly retryMs: number;
}

export interface GroupState {
  /** Only the sets that have not loaded their first candidate. */
  readonly sets: ReadonlyMap<string, SetState>;
  readonly step: ReloadStep | undefined;
  readonly suspects: SuspectQueue;
  readonly outage: Outage | undefined;
  /** Whether the service needs a reload even if no set is pending. */
  readonly mustStart: boolean;
  readonly isClosed: boolean;
  readonly wasLastReloadRetry: boolean;
  readonly pauseEndMs: number;
  readonly lastReloadMs: number;
  readonly lastUnconfirmedMs: number;
  readonly lastRestoreMs: number;
}

/** The set was rolled back in an earlier run. */
export interface EarlierRejection {
  readonly candidate: Candidate;
  /** Whether it had the same content. */
  readonly isSame: boolean;
  readonly failure: RejectedReload;
}

export interface FileSetOffer {
  readonly set: string;
  readonly options: SetOptions;
  readonly candidates: readonly Candidate[] | undefined;
  /** What an earlier run left behind. */
  readonly disk?: Disk;
  readonly rejections?: readonly EarlierRejection[] | undefined;
}

export interface SetResult {
  readonly set: string;
  readonly disk: Disk;
  readonly failure?: Failure | undefined;
  /** False if the step had no files to replace. */
  readonly isChange: boolean;
}

export type GroupEvent =
  | { readonly kind: 'offer'; readonly offers: readonly FileSetOffer[] }
  /** A removed set is never offered again. */
  | { readonly kind: 'remove'; readonly sets: ReadonlySet<string> }
  | { readonly kind: 'staged' | 'written' | 'restored'; readonly results: readonly SetResult[] }
  | { readonly kind: 'reloaded'; readonly failure: ReloadFailure | undefined; readonly isConfirmed: boolean }
  | { readonly kind: 'committed' }
  /** The service is a child process whose files exist. */
  | { readonly kind: 'start' }
  /** Someone else has restarted the service during an outage. */
  | { readonly kind: 'service-replaced' }
  /** No more candidates are staged or written. */
  | { readonly kind: 'close' }
  /** Begins new work. Follows every other event, and {@link findNextTickMs}. */
  | { readonly kind: 'tick' };

export const INITIAL_STATE: GroupState = {
  sets: new Map(),
  step: undefined,
  suspects: [],
  outage: undefined,
  mustStart: false,
  isClosed: false,
  wasLastReloadRetry: false,
  pauseEndMs: Number.NEGATIVE_INFINITY,
  lastReloadMs: Number.NEGATIVE_INFINITY,
  lastUnconfirmedMs: Number.NEGATIVE_INFINITY,
  lastRestoreMs: Number.NEGATIVE_INFINITY,
};

const NEW_SET = {
  candidates: undefined,
  staged: undefined,
  written: undefined,
  disk: 'loaded',
  failedChecks: [],
} as const;

/** The driver must run each new `step` and each new `staged` of the result, and report their outcomes. */
export function transition(state: GroupState, event: GroupEvent, policy: Policy, nowMs: number): GroupState {
  switch (event.kind) {
    case 'offer':
      return offerCandidates(state, event.offers, policy, nowMs);
    case 'remove':
      return { ...state, sets: new Map([...state.sets].filter(([set]) => !event.sets.has(set))) };
    case 'staged':
      return finishStaging(state, event.results, nowMs);
    case 'written':
      return beginReload(finishWrite(state, event.results, nowMs), policy, nowMs);
    case 'reloaded':
      if (event.failure !== undefined) return handleFailedReload(state, event.failure, policy, nowMs);
      return {
        ...state,
        step: { ...state.step!, kind: 'commit' },
        lastUnconfirmedMs: event.isConfirmed ? state.lastUnconfirmedMs : nowMs,
      };
    case 'restored':
      return finishRestore({ ...state, lastRestoreMs: nowMs }, event.results, policy, nowMs);
    case 'committed':
      return commit(state, policy, nowMs);
    case 'start':
      return { ...state, mustStart: true };
    case 'service-replaced':
      return { ...state, outage: undefined };
    case 'close':
      return { ...state, isClosed: true, mustStart: false };
    case 'tick':
      return beginStep(prune(beginStaging(prune(state), policy, nowMs)), policy, nowMs);
  }
}

/** When the next `tick` is due, if no event comes first. */
export function findNextTickMs(state: GroupState, policy: Policy, nowMs: number): number {
  const times = [
    ...state.suspects.map((batch) => findDueMs(batch, policy)),
    ...[...state.sets.values()].flatMap(({ options, staged, disk, failedChecks }) => [
      ...failedChecks.map((check) => findCheckRetryMs(check, policy)),
      state.lastReloadMs + options.minReloadIntervalMs,
      staged?.isChecked ? staged.sinceMs + policy.slowCheckWaitMs : nowMs,
      staged?.isChecked ? state.lastUnconfirmedMs + policy.unconfirmedReloadWaitMs : nowMs,
      disk === 'unchecked' ? state.lastRestoreMs + policy.fastBackoff.minMs : nowMs,
    ]),
    state.outage?.retryMs ?? nowMs,
    state.pauseEndMs,
  ];
  return times.reduce((next, time) => (time > nowMs ? Math.min(next, time) : next), Number.POSITIVE_INFINITY);
}

function offerCandidates(
  state: GroupState,
  offers: readonly FileSetOffer[],
  policy: Policy,
  nowMs: number,
): GroupState {
  const sets = new Map(state.sets);
  const newEdits: Candidate[] = [];
  for (const { set, options, candidates, disk } of offers) {
    const earlier: Omit<SetState, 'options'> = sets.get(set) ?? NEW_SET;
    const failedChecks = reviseChecks(earlier.failedChecks, candidates ?? []);
    sets.set(set, { ...earlier, options, candidates, failedChecks, disk: disk ?? earlier.disk });
    const [newest] = candidates ?? [];
    if (newest?.edit !== undefined && newest.edit !== earlier.candidates?.[0]?.edit) newEdits.push(newest);
  }
  let suspects = joinRejectedEdits(state.suspects, newEdits);
  const earlier = policy.canReload ? offers.flatMap(({ rejections }) => rejections ?? []) : [];
  for (const group of groupBy(earlier, ({ isSame, failure }) => `${isSame} ${failure.hasDied}`).values()) {
    const { isSame, failure } = group[0]!;
    suspects = addSuspects(suspects, {
      candidates: group.map(({ candidate }) => candidate),
      failure,
      kind: isSame && (failure.hasDied || !policy.retriesAtStart) ? 'rejected' : 'untried',
      isNew: !isSame,
      failedMs: nowMs + (policy.retriesAtStart ? 0 : START_DELAY_MS),
    });
  }
  return { ...state, sets, suspects };
}

/** Forgets finished sets, superseded suspects, and an outage that has nothing left to load. */
function prune(state: GroupState): GroupState {
  const isFinished = (set: string, { candidates, staged, written, disk }: SetState): boolean =>
    disk === 'loaded' &&
    staged === undefined &&
    !state.step?.sets.has(set) &&
    (candidates?.[0] === undefined || candidates[0] === written);
  const sets = new Map([...state.sets].filter(([set, each]) => !isFinished(set, each)));
  const suspects = reviseSuspects(state.suspects, listOffered({ ...state, sets }));
  const hasNewContent = suspects.some((batch) => batch.isNew && !state.suspects.includes(batch));
  const pauseEndMs = hasNewContent ? Number.NEGATIVE_INFINITY : state.pauseEndMs;
  const outage = hasPendingWork(state) ? state.outage : undefined;
  const corrections = outage === undefined ? [] : listCorrections(suspects);
  return { ...state, sets, suspects: removeSuspects(suspects, corrections), outage, pauseEndMs };
}

const listCorrections = (suspects: SuspectQueue): Candidate[] =>
  suspects.flatMap(({ isNew, candidates }) => candidates.filter(({ isCorrection }) => isNew && isCorrection));

/** A staged candidate is written even if a newer one is offered, so that steady changes cannot starve a slow check. */
function beginStaging(state: GroupState, policy: Policy, nowMs: number): GroupState {
  const { outage, step, isClosed } = state;
  const findBatch = indexBatches(state.suspects);
  const findInAttempt = indexBatches(nowMs < state.pauseEndMs ? [] : selectAttempt(state.suspects, policy, nowMs));
  const mustReloadFirst = isReloadDue(state, policy, nowMs);
  const stage = (
    set: string,
    { options, candidates, staged, written, disk, failedChecks }: SetState,
  ): Staged | undefined => {
    if (step?.sets.has(set) || staged?.isChecked === false) return staged;
    if (isClosed || disk === 'unchecked') return undefined;
    // A staged retry is dropped once it is no longer next.
    if (staged !== undefined && (!staged.isRetry || findInAttempt(staged.candidate))) return staged;
    const due = (candidates ?? []).filter((each) => {
      if (findBatch(each) !== undefined) return findInAttempt(each) !== undefined;
      const check = findFailedCheck(failedChecks, each);
      return check === undefined || findCheckRetryMs(check, policy) <= nowMs;
    });
    const candidate = due.find((each) => !hasTried(outage, [each])) ?? due[0];
    if (candidate === undefined || candidate === written) return undefined;
    const isRetry = findBatch(candidate) !== undefined;
    // A reload waits for the pending sets that are staged, so staging them again and again would starve it.
    if (disk === 'pending' && ((isRetry && !outage) || (written !== undefined && mustReloadFirst))) return undefined;
    if (options.rollback && state.suspects.length > 0 && isBackingOff(outage, [candidate], nowMs)) return undefined;
    return { candidate, sinceMs: nowMs, isChecked: false, isRetry };
  };
  return updateSets(state, state.sets.keys(), (each, set) => ({ staged: stage(set, each) }));
}

function beginStep(state: GroupState, policy: Policy, nowMs: number): GroupState {
  if (state.step !== undefined) return state;
  const unchecked = selectSets(state, ({ disk }) => disk === 'unchecked');
  if (unchecked.size > 0 && nowMs >= state.lastRestoreMs + policy.fastBackoff.minMs)
    return { ...state, step: { kind: 'restore', sets: unchecked } };
  const sets = selectWrites(state, policy, nowMs);
  const isReading = nowMs < state.lastUnconfirmedMs + policy.unconfirmedReloadWaitMs;
  if (sets.size > 0 && !(isReading && listSets(state, sets).some(({ options }) => options.checksInPlace)))
    return { ...state, step: { kind: 'write', sets } };
  return beginReload(state, policy, nowMs);
}

/** Returns either a retry or new changes. A retry whose turn it is holds back new changes until it can be reloaded. */
function selectWrites(state: GroupState, policy: Policy, nowMs: number): ReadonlySet<string> {
  const isChecking = (isRetry: boolean): boolean =>
    selectSets(state, ({ staged }) => staged?.isRetry === isRetry && !staged.isChecked).size > 0;
  const retry = selectSets(state, ({ staged }) => staged?.isRetry === true);
  const changes = selectSets(state, ({ staged }) => staged?.isRetry === false && staged.isChecked);
  const isRetryNext = changes.size === 0 || !state.wasLastReloadRetry;
  if (retry.size > 0 && !isChecking(true) && isRetryNext && (state.outage || !hasPendingWork(state)))
    return hasIntervalPassed(state, retry, nowMs) ? retry : new Set();
  const hasWaited = listSets(state, changes).some(({ staged }) => nowMs >= staged!.sinceMs + policy.slowCheckWaitMs);
  return hasWaited || !isChecking(false) ? changes : new Set();
}

function beginReload(state: GroupState, policy: Policy, nowMs: number): GroupState {
  const sets = selectSets(state, ({ disk }) => disk === 'pending');
  if (!isReloadDue(state, policy, nowMs) || listSets(state, sets).some(({ staged }) => staged !== undefined))
    return state;
  const wasLastReloadRetry = listWritten(state, sets).some(indexBatches(state.suspects));
  return { ...state, step: { kind: 'reload', sets }, lastReloadMs: nowMs, wasLastReloadRetry };
}

function isReloadDue(state: GroupState, policy: Policy, nowMs: number): boolean {
  const pending = selectSets(state, ({ disk }) => disk === 'pending');
  const blockers = selectSets(state, ({ disk, candidates }) => disk === 'unchecked' || candidates === undefined);
  if (!policy.canReload || !hasPendingWork(state) || blockers.size > 0) return false;
  return !isBackingOff(state.outage, listWritten(state, pending), nowMs) && hasIntervalPassed(state, pending, nowMs);
}

function finishStaging(state: GroupState, results: readonly SetResult[], nowMs: number): GroupState {
  return applyResults(state, results, nowMs, ({ staged }, { isChange }) =>
    isChange ? { staged: { ...staged!, isChecked: true } } : { staged: undefined, written: staged!.candidate },
  );
}

function finishWrite(state: GroupState, results: readonly SetResult[], nowMs: number): GroupState {
  const failed = results.flatMap(({ set, failure }) => (failure === undefined ? [] : set));
  const idle = updateSets({ ...state, step: undefined }, failed, () => ({ written: undefined }));
  return applyResults(idle, results, nowMs, ({ staged }) => ({ staged: undefined, written: staged!.candidate }));
}

/** Records the failures of staged candidates, and applies `succeed` to the other sets. */
function applyResults(
  state: GroupState,
  results: readonly SetResult[],
  nowMs: number,
  succeed: (each: SetState, result: SetResult) => Partial<SetState>,
): GroupState {
  const bySet = new Map(results.filter(({ set }) => state.sets.has(set)).map((result) => [result.set, result]));
  const failures: [Candidate, Failure][] = [];
  const cleared: Candidate[] = [];
  const next = updateSets(state, bySet.keys(), (each, set) => {
    const result = bySet.get(set)!;
    const [{ failure, disk }, { candidate, isRetry }] = [result, each.staged!];
    const change = failure === undefined ? succeed(each, result) : { staged: undefined };
    // A check in place is still to come.
    if (change.staged !== undefined) return { ...change, disk };
    if (failure !== undefined) failures.push([candidate, failure]);
    if (failure !== undefined || !(isRetry && disk === 'pending')) cleared.push(candidate);
    const failedChecks = reviseChecks(recordCheck(each.failedChecks, candidate, failure, nowMs), each.candidates ?? []);
    return { ...change, disk, failedChecks };
  });
  return noteSuperseded({ ...next, suspects: removeSuspects(state.suspects, cleared) }, failures);
}

function handleFailedReload(state: GroupState, failure: ReloadFailure, policy: Policy, nowMs: number): GroupState {
  const { step, outage } = state;
  const { sets: reloaded, rollback } = step!;
  if (rollback !== undefined) return recordOutage(state, rollback, policy, nowMs, failure.hasDied);
  const tried = listWritten(state, reloaded);
  const triesPrevious =
    state.suspects.length > 0 ||
    failure.hasReturned ||
    !hasTried(outage, tried) ||
    (outage!.doublings + 1) % RETRIES_PER_ROLLBACK === 0;
  // After a failed write, the files on disk may still be those of an edit.
  const mayBeEdit = ({ written }: SetState): boolean => written === undefined || written.edit !== undefined;
  const isRestored = (each: SetState): boolean => triesPrevious && (each.options.rollback || mayBeEdit(each));
  const sets = selectSets(state, (each, set) => reloaded.has(set) && isRestored(each));
  const begun = {
    failure: { ...failure, hasDied: false },
    sinceMs: state.lastReloadMs,
    tried,
    restored: new Set<string>(),
  };
  if (sets.size === 0) return recordOutage(state, begun, policy, nowMs);
  // The other sets stay in the step, so that nothing is staged for them.
  return { ...state, step: { kind: 'restore', sets: reloaded, rollback: { ...begun, restored: sets } } };
}

export const listRestored = ({ tried, restored }: ReloadRollback): Candidate[] =>
  tried.filter(({ set }) => restored.has(set));

function finishRestore(state: GroupState, results: readonly SetResult[], policy: Policy, nowMs: number): GroupState {
  const { sets, rollback } = state.step!;
  const disks = new Map(
    results.flatMap(({ set, disk, isChange }) => (isChange || !rollback ? [[set, disk] as const] : [])),
  );
  const next = updateSets(state, disks.keys(), (_each, set) => ({ written: undefined, disk: disks.get(set)! }));
  if (rollback === undefined) return { ...next, step: undefined };
  if (disks.size === 0 || [...disks.values()].includes('unchecked')) return recordOutage(next, rollback, policy, nowMs);
  const step: ReloadStep = { kind: 'reload', sets, rollback: { ...rollback, restored: new Set(disks.keys()) } };
  return { ...next, step, lastReloadMs: nowMs };
}

function commit(state: GroupState, policy: Policy, nowMs: number): GroupState {
  const { sets, rollback } = state.step!;
  const suspects = recordSuccess(state.suspects, listWritten(state, sets));
  const next: GroupState = {
    ...updateSets(state, sets, () => ({ disk: 'loaded' })),
    // The attempts during an outage have proved nothing.
    suspects: state.outage === undefined ? suspects : suspects.map((batch) => ({ ...batch, doublings: 0 })),
    step: undefined,
    outage: undefined,
    mustStart: false,
  };
  return rollback === undefined ? next : reject(next, listRestored(rollback), rollback, policy, nowMs);
}

function reject(
  state: GroupState,
  rejected: readonly Candidate[],
  { failure, sinceMs }: ReloadRollback,
  policy: Policy,
  nowMs: number,
): GroupState {
  const suspects = recordRejection(state.suspects, rejected, failure, nowMs);
  const pauseEndMs = nowMs + policy.pauseFactor * Math.min(nowMs - sinceMs, DISRUPTION_MS_MAX);
  return noteSuperseded({ ...state, suspects, pauseEndMs }, rejected.length === 1 ? [[rejected[0]!, failure]] : []);
}

function recordOutage(
  state: GroupState,
  rollback: ReloadRollback,
  policy: Policy,
  nowMs: number,
  hasDied = false,
): GroupState {
  const [{ failure }, earlier] = [rollback, state.outage];
  const findBatch = indexBatches(removeSuspects(state.suspects, listCorrections(state.suspects)));
  const rejected = new Set(listRestored(rollback).filter((each) => hasDied || findBatch(each) !== undefined));
  const tried = rollback.tried.filter((each) => !rejected.has(each));
  // A failed `haproxy -sf` removes the runtime socket, so later reloads cannot tell that HAProxy is running.
  const isHarmful = failure.isHarmful || earlier?.failure.isHarmful === true;
  const doublings = hasTried(earlier, tried) ? earlier!.doublings + 1 : 0;
  const ids = new Map([...(earlier?.tried ?? []), ...tried.map((each) => [toTriedKey(each), each.id] as const)]);
  for (const each of rejected) ids.delete(toTriedKey(each));
  const outage: Outage = {
    failure: { ...failure, isHarmful },
    tried: ids,
    doublings,
    retryMs: nowMs + computeDelayMs(isHarmful ? SLOW_BACKOFF : policy.fastBackoff, doublings),
  };
  const next = noteSuperseded(
    { ...state, step: undefined, outage, suspects: removeSuspects(state.suspects, tried) },
    tried.map((candidate) => [candidate, failure] as const),
  );
  return rejected.size === 0
    ? next
    : reject(next, [...rejected], { ...rollback, failure: { ...failure, hasDied } }, policy, nowMs);
}

function noteSuperseded(state: GroupState, failures: readonly (readonly [Candidate, Failure])[]): GroupState {
  const isSuperseded = ({ set, id, edit }: Candidate): boolean =>
    edit === undefined && !state.sets.get(set)?.candidates?.some((offered) => offered.id === id);
  const bySet = new Map(
    failures.flatMap(([each, failure]) => (isSuperseded(each) ? [[each.set, failure] as const] : [])),
  );
  return updateSets(state, bySet.keys(), (_each, set) => ({ supersededFailure: bySet.get(set)! }));
}

/** An edit and its fallback are remembered separately. */
const toTriedKey = ({ set, edit }: Candidate): string => (edit === undefined ? set : `${set} edit`);

export const hasTried = (outage: Outage | undefined, candidates: readonly Candidate[]): boolean =>
  outage !== undefined && candidates.every((each) => outage.tried.get(toTriedKey(each)) === each.id);

const isBackingOff = (outage: Outage | undefined, candidates: readonly Candidate[], nowMs: number): boolean =>
  hasTried(outage, candidates) && nowMs < outage!.retryMs;

export const hasPendingWork = (state: GroupState): boolean =>
  state.mustStart || selectSets(state, ({ disk }) => disk !== 'loaded').size > 0;

const hasIntervalPassed = (state: GroupState, sets: ReadonlySet<string>, nowMs: number): boolean =>
  listSets(state, sets).every(({ options }) => nowMs >= state.lastReloadMs + options.minReloadIntervalMs);

/** Only serves to revise the suspects, so it is empty if there are none. */
const listOffered = ({ sets, suspects }: GroupState): Candidate[] =>
  suspects.length === 0 ? [] : [...sets.values()].flatMap(({ candidates }) => candidates ?? []);

const listSets = (state: GroupState, sets: ReadonlySet<string>): SetState[] =>
  [...sets].flatMap((set) => state.sets.get(set) ?? []);

const listWritten = (state: GroupState, sets: ReadonlySet<string>): Candidate[] =>
  listSets(state, sets).flatMap(({ written }) => written ?? []);

function selectSets(state: GroupState, matches: (each: SetState, set: string) => boolean): ReadonlySet<string> {
  const selected = new Set<string>();
  for (const [set, each] of state.sets) if (matches(each, set)) selected.add(set);
  return selected;
}

/** Skips sets that have been removed. */
function updateSets(
  state: GroupState,
  names: Iterable<string>,
  change: (each: SetState, set: string) => Partial<SetState>,
): GroupState {
  const sets = new Map(state.sets);
  for (const set of names) {
    const each = sets.get(set);
    if (each !== undefined) sets.set(set, { ...each, ...change(each, set) });
  }
  return { ...state, sets };
}
