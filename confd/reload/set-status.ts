/** Derives what to report about each set of files from the state of machine.ts. */
import type { Failure } from '../events.ts';
import { type GroupState, hasTried, type Policy, type SetState } from './machine.ts';
import { findRetryMs, indexRetries, isBisecting, type RetryLookup } from './retries.ts';

export type SetStatus =
  /** `failure` belongs to an earlier candidate. */
  | { readonly kind: 'in-progress'; readonly failure: Failure | undefined }
  /** `isSoleSuspect` means that the failed reload had no other change than the set's first candidate. */
  | { readonly kind: 'rolling-back'; readonly failure: Failure; readonly isSoleSuspect: boolean }
  /** The set has failed together with others, and is about to be tried apart from them. */
  | { readonly kind: 'bisecting'; readonly failure: Failure; readonly retryMs: number }
  | {
      /** With `fallback`, the service uses the second candidate. */
      readonly kind: 'failed' | 'fallback';
      /** A new object for each failed attempt. */
      readonly failure: Failure;
      /** What became of the files. */
      readonly outcome: string;
      /** Whether the files failed on their own, and the service then loaded the previous ones. */
      readonly isRolledBack?: boolean;
      readonly retryMs: number;
      readonly isRetrying: boolean;
    };

/** Omits the sets that have nothing left to do: their first candidate is loaded, or their render has failed. */
export function listStatuses(state: GroupState, policy: Policy): Map<string, SetStatus> {
  const findRetry = indexRetries(state.retries);
  return new Map([...state.sets].map(([set, each]) => [set, findStatus(state, set, each, findRetry, policy)]));
}

function findStatus(
  { step, outage, pauseEndMs }: GroupState,
  set: string,
  { candidates = [], staged, written, disk, supersededFailure }: SetState,
  findRetry: RetryLookup,
  policy: Policy,
): SetStatus {
  if (step?.rollback?.restored.has(set)) {
    const { failure, tried } = step.rollback;
    return { kind: 'rolling-back', failure, isSoleSuspect: step.sets.size === 1 && tried[0]?.id === candidates[0]?.id };
  }
  const isRetrying = staged !== undefined || step?.sets.has(set) === true;
  const usable = candidates.find((candidate) => findRetry(candidate)?.isChanged ?? true);
  const isFallback = usable !== undefined && written !== undefined && written.edit === undefined && disk === 'loaded';
  const blocked = usable === undefined ? candidates.at(-1) : isFallback ? candidates[0] : undefined;
  const { retry, batch } = (blocked && findRetry(blocked)) ?? {};
  if (retry !== undefined && batch !== undefined) {
    const retryMs = Math.max(findRetryMs(retry, policy), retry.cause === 'rollback' ? pauseEndMs : 0);
    if (batch.hasFailed || !isBisecting(retry)) {
      const suspicion = batch.hasFailed ? '' : ' (other changes shared this reload)';
      const restored = retry.cause === 'rollback' && !isFallback ? '; rolled back to the previous files' : '';
      const kind = isFallback ? 'fallback' : 'failed';
      const isRolledBack = batch.hasFailed && retry.cause === 'rollback';
      return { kind, failure: batch.failure, outcome: suspicion + restored, isRolledBack, retryMs, isRetrying };
    }
    if (outage === undefined) return { kind: 'bisecting', failure: batch.failure, retryMs };
  }
  const changed = outage === undefined ? usable && findRetry(usable) : undefined;
  if (changed !== undefined && !changed.batch.hasFailed) {
    const retryMs = Math.max(findRetryMs(changed.retry, policy), pauseEndMs);
    return { kind: 'bisecting', failure: changed.batch.failure, retryMs };
  }
  const hasFailed = usable === undefined ? disk !== 'loaded' || retry !== undefined : hasTried(outage, [usable]);
  if (outage === undefined || !hasFailed) return { kind: 'in-progress', failure: supersededFailure };
  return { kind: 'failed', failure: outage.failure, outcome: '', retryMs: outage.retryMs, isRetrying };
}
