/** Derives what to report about each set of files from the state of machine.ts. */
import { OUTAGE_REASON } from '../../model/release-report.ts';
import type { Failure } from '../events.ts';
import type { Candidate } from './candidate.ts';
import { findCheckRetryMs, findFailedCheck } from './failed-checks.ts';
import { type GroupState, hasTried, type Policy, type SetState } from './machine.ts';
import { type BatchLookup, findDueMs, indexBatches, isWaiting } from './suspects.ts';

export type SetStatus =
  /** `failure` belongs to an earlier candidate. */
  | { readonly kind: 'in-progress'; readonly failure: Failure | undefined }
  | { readonly kind: 'rolling-back'; readonly failure: Failure }
  /** The set has failed together with others, and is about to be tried apart from them. */
  | { readonly kind: 'bisecting'; readonly failure: Failure; readonly retryMs: number }
  | {
      /** With `fallback`, the service uses the second candidate. */
      readonly kind: 'failed' | 'fallback';
      /** A new object for each failed attempt. */
      readonly failure: Failure;
      /** What became of the files. */
      readonly outcome: string;
      readonly retryMs: number;
      readonly isRetrying: boolean;
    };

/** Omits the sets that have nothing left to do: their first candidate is loaded, or their render has failed. */
export function listStatuses(state: GroupState, policy: Policy): Map<string, SetStatus> {
  const findBatch = indexBatches(state.suspects);
  return new Map([...state.sets].map(([set, each]) => [set, findStatus(state, set, each, findBatch, policy)]));
}

function findStatus(
  { step, outage, pauseEndMs }: GroupState,
  set: string,
  { options, candidates = [], staged, written, disk, failedChecks, supersededFailure }: SetState,
  findBatch: BatchLookup,
  policy: Policy,
): SetStatus {
  if (step?.rollback?.restored.has(set)) return { kind: 'rolling-back', failure: step.rollback.failure };
  const isRetrying = staged !== undefined || step?.sets.has(set) === true;
  const isUsable = (each: Candidate): boolean =>
    findFailedCheck(failedChecks, each) === undefined && findBatch(each)?.isNew !== false;
  const usable = candidates.find(isUsable);
  const isFallback = usable !== undefined && written !== undefined && written.edit === undefined && disk === 'loaded';
  const blocked = usable === undefined ? candidates.at(-1) : isFallback ? candidates[0] : undefined;
  const kind = isFallback ? 'fallback' : 'failed';
  const check = blocked && findFailedCheck(failedChecks, blocked);
  if (check !== undefined)
    return { kind, failure: check.failure, outcome: '', retryMs: findCheckRetryMs(check, policy), isRetrying };
  const suspect = blocked ?? usable;
  const batch = suspect && findBatch(suspect);
  // Keys may change a large batch faster than it is bisected.
  if (batch !== undefined && (!batch.isNew || batch.candidates.length > 1)) {
    const [{ failure }, retryMs] = [batch, Math.max(findDueMs(batch, policy), pauseEndMs)];
    if (!isWaiting(batch)) return { kind: 'bisecting', failure, retryMs };
    const suspicion = batch.kind === 'rejected' ? '' : ' (other changes shared this reload)';
    const restored = isFallback ? '' : '; rolled back to the previous files';
    const death = failure.hasDied ? '; the service went down, so this content is not retried' : '';
    return { kind, failure, outcome: suspicion + death + restored, retryMs, isRetrying };
  }
  const hasFailed = usable === undefined ? disk !== 'loaded' : hasTried(outage, [usable]);
  if (outage === undefined || !hasFailed) return { kind: 'in-progress', failure: supersededFailure };
  const outcome = options.rollback && usable !== undefined ? `; ${OUTAGE_REASON}` : '';
  return { kind: 'failed', failure: outage.failure, outcome, retryMs: outage.retryMs, isRetrying };
}
