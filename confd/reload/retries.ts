/** The table of candidates that have failed, and when each is retried. machine.ts states the rules. */
import { groupBy } from '../../model/grouping.ts';
import type { Failure } from '../events.ts';

/** One possible content for a set of files that are replaced together. */
export interface Candidate {
  readonly set: string;
  readonly resource: string;
  /** Identifies the content. */
  readonly id: string;
  /** Identifies a template edit that has not been loaded yet. Such a candidate is followed by a fallback. */
  readonly edit: string | undefined;
  /** Equal for candidates that the same keys have changed, which tend to be all valid or all bad. */
  readonly trigger?: string | undefined;
}

/** Doubles from the minimum to the maximum. */
export interface BackoffRange {
  readonly minMs: number;
  readonly maxMs: number;
}

export interface RetryTiming {
  readonly fastBackoff: BackoffRange;
  /** Delays each retry after a rollback, so that hosts that failed together do not retry together. */
  readonly rollbackJitterMs: number;
  /** From 0 to 1. Selects the single candidates of a bisection, so that each run tries different ones. */
  readonly samplePosition: number;
}

/** The backoff for a reload that can disturb a working service. */
export const SLOW_BACKOFF: BackoffRange = { minMs: 60_000, maxMs: 3_600_000 };
/** After this many failures in a row, bisection tries single candidates, in case all of them are bad. */
const BATCH_FAILURES_MAX = 2;
/** After this many of those have failed in a row, it continues with the slow backoff. */
export const SINGLE_FAILURES_MAX = 5;

interface Batch {
  readonly candidates: readonly Candidate[];
  readonly failure: Failure;
  /** False for half of a failed batch. */
  readonly hasFailed: boolean;
}

export interface Retry {
  readonly cause: 'check' | 'rollback';
  /** Tried one at a time, in this order. */
  readonly batches: readonly Batch[];
  readonly failureStreak: number;
  readonly doublings: number;
  readonly lastMs: number;
}

/** A candidate is in at most one batch. */
export type RetryTable = readonly Retry[];
export interface RetryEntry {
  readonly retry: Retry;
  readonly batch: Batch;
  /** The version that has failed. */
  readonly candidate: Candidate;
  /** Whether the content has changed since then. Never true for an edit. */
  readonly isChanged: boolean;
}

export type RetryLookup = (candidate: Candidate) => RetryEntry | undefined;

export const computeDelayMs = ({ minMs, maxMs }: BackoffRange, doublings: number): number =>
  Math.min(minMs * 2 ** doublings, maxMs);

export const isBisecting = ({ batches, failureStreak }: Retry): boolean =>
  !batches[0]!.hasFailed && failureStreak < BATCH_FAILURES_MAX + SINGLE_FAILURES_MAX;

export function findRetryMs(retry: Retry, { fastBackoff, rollbackJitterMs }: RetryTiming): number {
  if (isBisecting(retry)) return retry.lastMs;
  if (retry.cause === 'check') return retry.lastMs + computeDelayMs(fastBackoff, retry.doublings);
  return retry.lastMs + computeDelayMs(SLOW_BACKOFF, retry.doublings) + rollbackJitterMs;
}

/** Candidates that fail alone may depend on each other, so they are retried together. */
export const isNextInRetry = ({ retry: { batches }, batch }: RetryEntry): boolean =>
  batch === batches[0] || batches[0]!.hasFailed;

/** An edit keeps its entry when the keys change its output, and so does anything that has been rolled back. */
export function indexRetries(table: RetryTable): RetryLookup {
  if (table.length === 0) return () => undefined;
  const index = new Map<string, RetryEntry>();
  for (const retry of table) {
    for (const batch of retry.batches) {
      for (const candidate of batch.candidates) {
        const { set, id, edit } = candidate;
        const key = `${set} ${edit ?? (retry.cause === 'check' ? id : '')}`;
        index.set(key, { retry, batch, candidate, isChanged: false });
      }
    }
  }
  return ({ set, id, edit }) => {
    const entry = index.get(`${set} ${edit ?? id}`) ?? index.get(`${set} ${edit ?? ''}`);
    return entry && edit === undefined && entry.candidate.id !== id ? { ...entry, isChanged: true } : entry;
  };
}

/** Whether `candidates` were tried at `atMs` only because their content had changed. */
export function isUnscheduled(
  table: RetryTable,
  candidates: readonly Candidate[],
  timing: RetryTiming,
  atMs: number,
): boolean {
  const entries = candidates.map(indexRetries(table));
  // Even if several retries are due, only one at a time is scheduled.
  const isEarly = (entry: RetryEntry): boolean =>
    entry.retry !== entries[0]!.retry || !isNextInRetry(entry) || findRetryMs(entry.retry, timing) > atMs;
  return entries.every((entry): entry is RetryEntry => entry?.isChanged === true) && entries.some(isEarly);
}

/** A single set gets a retry of its own. Otherwise, each bisection continues where it was, and its next step is due. */
export function recordUnscheduledRollback(
  table: RetryTable,
  candidates: readonly Candidate[],
  failure: Failure,
  timing: RetryTiming,
  nowMs: number,
): RetryTable {
  if (candidates.length === 1)
    return recordRollback(removeCandidates(table, candidates), candidates, failure, timing, nowMs);
  const find = indexRetries(table);
  const tried = new Map(candidates.map((candidate) => [find(candidate)?.candidate, candidate]));
  const isAffected = ({ batches: [next] }: Retry): boolean =>
    !next!.hasFailed && next!.candidates.some((candidate) => tried.has(candidate));
  return mapBatches(
    table.map((retry) => (isAffected(retry) ? { ...retry, lastMs: Number.NEGATIVE_INFINITY } : retry)),
    (batch) => batch.map((candidate) => tried.get(candidate) ?? candidate),
  );
}

/** A few suspects that change for a reason of their own may have been corrected, so they get a retry of their own. */
export function separateChanged(table: RetryTable, changed: readonly Candidate[], nowMs: number): RetryTable {
  const find = indexRetries(table);
  const suspects = changed.filter((candidate) => find(candidate)?.isChanged);
  const separated = [...groupBy(suspects, (candidate) => find(candidate)!.retry)].flatMap(([{ batches }, own]) => {
    const half = batches.flatMap(({ candidates }) => candidates).length / 2;
    const few = own.length > half ? partition(own, 'trigger').slice(1).flat() : own;
    return few.length > half ? [] : few.map((candidate) => find(candidate)!);
  });
  if (separated.length === 0) return table;
  const candidates = separated.map(({ candidate }) => candidate);
  return recordSuspects(removeCandidates(table, candidates), candidates, separated[0]!.batch.failure, nowMs);
}

export function recordFailedChecks(
  table: RetryTable,
  failures: readonly (readonly [Candidate, Failure])[],
  nowMs: number,
): RetryTable {
  if (failures.length === 0) return table;
  const find = indexRetries(table);
  const added = failures.map(([candidate, failure]): Retry => {
    const earlier = find(candidate)?.retry;
    const doublings = earlier?.cause === 'check' ? earlier.doublings + 1 : 0;
    const batches = [{ candidates: [candidate], failure, hasFailed: true }];
    return { cause: 'check', batches, failureStreak: 0, doublings, lastMs: nowMs };
  });
  const failed = failures.map(([candidate]) => candidate);
  return [...removeCandidates(table, failed), ...added];
}

/** The service has rejected `candidates` in one reload, and works without them. */
export function recordRollback(
  table: RetryTable,
  candidates: readonly Candidate[],
  failure: Failure,
  { samplePosition }: RetryTiming,
  nowMs: number,
): RetryTable {
  if (candidates.length === 0) return table;
  const earlier = findBisection(table, candidates);
  const remaining = removeCandidates(earlier === undefined ? [] : [earlier], candidates)[0]?.batches ?? [];
  const halves = bisect(candidates).map((half) => ({ candidates: half, failure, hasFailed: candidates.length === 1 }));
  const batches = [...remaining, ...halves];
  const untried = batches.filter(({ hasFailed }) => !hasFailed);
  const failureStreak = earlier === undefined || earlier.batches[0]!.hasFailed ? 1 : earlier.failureStreak + 1;
  const find = indexRetries(table);
  const isRepeat = earlier !== undefined && !candidates.some((candidate) => find(candidate)?.isChanged);
  const retry: Retry = {
    cause: 'rollback',
    batches: [
      ...(failureStreak < BATCH_FAILURES_MAX ? untried : startWithSingle(untried, samplePosition)),
      ...batches.filter(({ hasFailed }) => hasFailed),
    ],
    failureStreak,
    doublings: isRepeat ? earlier.doublings + Number(!isBisecting(earlier)) : 0,
    lastMs: nowMs,
  };
  const others = table.filter((other) => other !== earlier);
  return [...removeCandidates(others, candidates), retry];
}

/** `candidates` are due at once, but are tried apart from other changes. */
export function recordSuspects(
  table: RetryTable,
  candidates: readonly Candidate[],
  failure: Failure,
  nowMs: number,
): RetryTable {
  if (candidates.length === 0) return table;
  const batches = [{ candidates, failure, hasFailed: false }];
  return [...table, { cause: 'rollback', batches, failureStreak: 0, doublings: 0, lastMs: nowMs }];
}

/** `candidates` have passed their checks, or the service has loaded them. */
export function recordSuccess(table: RetryTable, candidates: readonly Candidate[], nowMs: number): RetryTable {
  const earlier = findBisection(table, candidates);
  const restarted = { failureStreak: 0, doublings: 0, lastMs: nowMs };
  const [rest] = removeCandidates(earlier === undefined ? [] : [earlier], candidates);
  const others = table.filter((retry) => retry !== earlier);
  return [...removeCandidates(others, candidates), ...(rest === undefined ? [] : [{ ...rest, ...restarted }])];
}

export function removeCandidates(table: RetryTable, candidates: readonly Candidate[]): RetryTable {
  const find = indexRetries(table);
  const removed = new Set(candidates.map((candidate) => find(candidate)?.candidate));
  return mapBatches(table, (batch) => batch.filter((candidate) => !removed.has(candidate)));
}

/** Keeps only the `wanted` candidates, and resets the backoff of every retry whose content changes. */
export function reviseRetries(table: RetryTable, wanted: readonly Candidate[]): RetryTable {
  const find = indexRetries(table);
  const current = new Map(wanted.map((candidate) => [find(candidate)?.candidate, candidate]));
  const hasChanged = ({ candidates }: Batch): boolean => candidates.some((each) => current.get(each)?.id !== each.id);
  if (!table.some(({ batches }) => batches.some(hasChanged))) return table;
  return mapBatches(
    table.map((retry) => (retry.batches.some(hasChanged) ? { ...retry, doublings: 0 } : retry)),
    (batch) => batch.filter((each) => current.has(each)).map((each) => (each.edit ? current.get(each)! : each)),
  );
}

/** A new `for_each` file does not give a rejected edit another try. */
export function joinRejectedEdits(table: RetryTable, added: readonly Candidate[]): RetryTable {
  const joining = groupBy(added, ({ edit }) => edit);
  return mapBatches(table, (batch, { cause }) => {
    const edit = batch.find((candidate) => candidate.edit !== undefined && joining.has(candidate.edit))?.edit;
    if (edit === undefined || cause === 'check') return batch;
    const joined = [...batch, ...joining.get(edit)!];
    joining.delete(edit);
    return joined;
  });
}

function findBisection(table: RetryTable, candidates: readonly Candidate[]): Retry | undefined {
  const find = indexRetries(table.filter(({ cause }) => cause === 'rollback'));
  return candidates.map(find).find((entry) => entry !== undefined)?.retry;
}

/** Separates resources first, so that many bad `for_each` files cannot delay another resource. */
function bisect(candidates: readonly Candidate[]): (readonly Candidate[])[] {
  if (candidates.length === 1) return [candidates];
  const parts = [
    partition(candidates, 'resource'),
    partition(candidates, 'trigger'),
    partition(candidates, 'set'),
  ].find(({ length }) => length > 1)!;
  const middle = parts[0]!.length > 2 * parts[1]!.length ? 1 : Math.floor(parts.length / 2);
  return [parts.slice(0, middle).flat(), parts.slice(middle).flat()];
}

/** The largest part comes first. */
const partition = (candidates: readonly Candidate[], field: keyof Candidate): Candidate[][] =>
  [...groupBy(candidates, (candidate) => candidate[field]).values()].sort((a, b) => b.length - a.length);

function startWithSingle([first, ...others]: readonly Batch[], position: number): Batch[] {
  if (first === undefined) return [];
  const single = first.candidates[Math.floor(first.candidates.length * position)]!;
  const rest = first.candidates.filter((candidate) => candidate !== single);
  return [{ ...first, candidates: [single] }, ...others, ...(rest.length > 0 ? [{ ...first, candidates: rest }] : [])];
}

/** Drops the batches and retries that become empty. */
function mapBatches(
  table: RetryTable,
  change: (candidates: readonly Candidate[], retry: Retry) => readonly Candidate[],
): RetryTable {
  return table.flatMap((retry) => {
    const batches = retry.batches
      .map((batch) => ({ ...batch, candidates: change(batch.candidates, retry) }))
      .filter(({ candidates }) => candidates.length > 0);
    return batches.length === 0 ? [] : { ...retry, batches };
  });
}
