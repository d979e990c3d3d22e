/** The candidates of one set that have failed a check or a write. Neither disturbs the service, so retries are fast. */
import type { Failure } from '../events.ts';
import { type BackoffRange, computeDelayMs } from './backoff.ts';
import { type Candidate, isSameChange } from './candidate.ts';

export interface CheckRetry {
  readonly candidate: Candidate;
  readonly failure: Failure;
  readonly doublings: number;
  readonly failedMs: number;
}

export const findFailedCheck = (checks: readonly CheckRetry[], candidate: Candidate): CheckRetry | undefined =>
  checks.find((check) => isSameChange(check.candidate, candidate));

export const findCheckRetryMs = (check: CheckRetry, { fastBackoff }: { fastBackoff: BackoffRange }): number =>
  check.failedMs + computeDelayMs(fastBackoff, check.doublings);

/** Without a `failure`, the candidate has passed. */
export function recordCheck(
  checks: readonly CheckRetry[],
  candidate: Candidate,
  failure: Failure | undefined,
  nowMs: number,
): CheckRetry[] {
  const earlier = findFailedCheck(checks, candidate);
  const others = checks.filter((check) => check !== earlier);
  const doublings = earlier === undefined ? 0 : earlier.doublings + 1;
  return failure === undefined ? others : [...others, { candidate, failure, doublings, failedMs: nowMs }];
}

/** Keeps those that are still `offered`. A key may have corrected an edit's output, so its backoff starts again. */
export const reviseChecks = (checks: readonly CheckRetry[], offered: readonly Candidate[]): CheckRetry[] =>
  offered.flatMap((candidate) => {
    const check = findFailedCheck(checks, candidate);
    return check === undefined || check.candidate.id === candidate.id
      ? (check ?? [])
      : { ...check, candidate, doublings: 0 };
  });
