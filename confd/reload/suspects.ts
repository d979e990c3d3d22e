/**
 * The candidates that a running service has rejected, in one first-in, first-out queue of batches. The next attempt is
 * the first batch that is due.
 *
 * 1. A batch that fails is halved, and the halves are appended.
 * 2. A large batch may be bad throughout, so it is halved only once a sample of it has been loaded.
 * 3. A single candidate that fails, or a batch whose samples all fail, waits for the slow backoff. Files can depend on
 *    each other, so all waiting batches are then tried as one. What the service has died of is not retried.
 * 4. New content replaces a suspect in place, and ends only its own wait.
 */
import { groupBy } from '../../model/grouping.ts';
import type { Failure } from '../events.ts';
import { computeDelayMs, SLOW_BACKOFF } from './backoff.ts';
import { type Candidate, isSameChange } from './candidate.ts';

export const SAMPLES_MAX = 5;

export interface RejectedReload extends Failure {
  readonly hasDied: boolean;
}

export interface Batch {
  readonly candidates: readonly Candidate[];
  readonly failure: RejectedReload;
  /** Both `rejected` and `sampled` batches wait, but only the former are known to fail on their own. */
  readonly kind: 'untried' | 'sampling' | 'sampled' | 'rejected';
  /** Whether the content has changed since it was rejected. */
  readonly isNew: boolean;
  /** Continues over retries, so that every candidate becomes a sample in time. */
  readonly failedSamples: number;
  readonly doublings: number;
  readonly failedMs: number;
}

/** A candidate is in at most one batch. */
export type SuspectQueue = readonly Batch[];
export type BatchLookup = (candidate: Candidate) => Batch | undefined;

export interface SuspectPolicy {
  /** Delays each retry after a rollback, so that hosts that failed together do not retry together. */
  readonly rollbackJitterMs: number;
  /** From 0 to 1. Selects the samples, so that each run tries different ones. */
  readonly samplePosition: number;
}

/** A set has at most two suspects: an edit and its fallback. */
const toKey = ({ set, edit }: Candidate): string => `${set} ${edit ?? ''}`;

export const isWaiting = ({ kind }: Batch): boolean => kind === 'sampled' || kind === 'rejected';

export function findDueMs(batch: Batch, { rollbackJitterMs }: SuspectPolicy): number {
  if (!isWaiting(batch)) return batch.failedMs;
  if (batch.failure.hasDied) return Number.POSITIVE_INFINITY;
  return batch.failedMs + computeDelayMs(SLOW_BACKOFF, batch.doublings) + rollbackJitterMs;
}

export function indexBatches(queue: SuspectQueue): BatchLookup {
  if (queue.length === 0) return () => undefined;
  const index = new Map(queue.flatMap((batch) => batch.candidates.map((each) => [toKey(each), batch] as const)));
  return (candidate) => index.get(toKey(candidate));
}

/** Returns the candidates of the next attempt, as a queue of their own. */
export function selectAttempt(queue: SuspectQueue, policy: SuspectPolicy, nowMs: number): SuspectQueue {
  const next = queue.find((batch) => findDueMs(batch, policy) <= nowMs);
  if (next === undefined) return [];
  if (isWaiting(next)) {
    // An edit would keep its fallback from ever being tried.
    const sets = new Set(next.candidates.map(({ set }) => set));
    const others = queue
      .filter((batch) => isWaiting(batch) && !batch.failure.hasDied)
      .map((batch) => withCandidates(batch, (each) => (sets.has(each.set) ? [] : [each])));
    return [next, ...others];
  }
  return [next.kind === 'sampling' ? { ...next, candidates: [selectSample(next, policy)] } : next];
}

/** Takes one candidate from each part in turn. */
function selectSample({ candidates, failedSamples }: Batch, { samplePosition }: SuspectPolicy): Candidate {
  const start = Math.floor(candidates.length * samplePosition);
  const parts = partition([...candidates.slice(start), ...candidates.slice(0, start)]);
  const part = parts[failedSamples % parts.length]!;
  return part[Math.floor(failedSamples / parts.length) % part.length]!;
}

export function addSuspects(
  queue: SuspectQueue,
  batch: Pick<Batch, 'candidates' | 'failure' | 'kind' | 'isNew' | 'failedMs'>,
): SuspectQueue {
  return dropEmpty([...queue, { ...batch, failedSamples: 0, doublings: 0 }]);
}

/** The service has rejected `tried` in one reload. */
export function recordRejection(
  queue: SuspectQueue,
  tried: readonly Candidate[],
  failure: RejectedReload,
  nowMs: number,
): SuspectQueue {
  if (tried.length === 0) return queue;
  const source = tried.map(indexBatches(queue)).reduce(pickYounger);
  const failed = { failure, isNew: false, failedMs: nowMs };
  if (source?.kind === 'sampling' && source.candidates.length > tried.length) {
    const failedSamples = source.failedSamples + 1;
    const kind = failedSamples % SAMPLES_MAX === 0 ? 'sampled' : 'sampling';
    return [...queue.filter((batch) => batch !== source), { ...source, ...failed, kind, failedSamples }];
  }
  const batch: Batch = {
    ...failed,
    candidates: tried,
    kind: tried.length === 1 ? 'rejected' : 'sampling',
    failedSamples: SAMPLES_MAX * Math.ceil((source?.failedSamples ?? 0) / SAMPLES_MAX),
    doublings: source === undefined ? 0 : source.doublings + Number(isWaiting(source)),
  };
  const isSmall = tried.length > 1 && tried.length <= SAMPLES_MAX;
  return [...removeSuspects(queue, tried), ...(isSmall ? halve(batch) : [batch])];
}

/** The service has loaded `loaded`. */
export function recordSuccess(queue: SuspectQueue, loaded: readonly Candidate[]): SuspectQueue {
  const sources = new Set(loaded.map(indexBatches(queue)));
  const isSampled = (batch: Batch): boolean => batch.kind === 'sampling' && sources.has(batch);
  const others = queue.filter((batch) => !isSampled(batch));
  return [...removeSuspects(others, loaded), ...removeSuspects(queue.filter(isSampled), loaded).flatMap(halve)];
}

export function removeSuspects(queue: SuspectQueue, removed: readonly Candidate[]): SuspectQueue {
  if (removed.length === 0) return queue;
  const keys = new Set(removed.map(toKey));
  return dropEmpty(queue.map((batch) => withCandidates(batch, (each) => (keys.has(toKey(each)) ? [] : [each]))));
}

/** Replaces each suspect with its `offered` version, and drops those that have none. */
export function reviseSuspects(queue: SuspectQueue, offered: readonly Candidate[]): SuspectQueue {
  const latest = new Map(offered.map((candidate) => [toKey(candidate), candidate]));
  const isCurrent = (each: Candidate): boolean => latest.get(toKey(each))?.id === each.id;
  const woken: Batch[] = [];
  const revised = queue.flatMap((batch): Batch[] => {
    if (batch.candidates.every(isCurrent)) return [batch];
    const select = (isSame: boolean): Batch =>
      withCandidates(batch, (each) => {
        const candidate = latest.get(toKey(each));
        return candidate !== undefined && (candidate.isFatal === true || isSameChange(candidate, each)) === isSame
          ? [candidate]
          : [];
      });
    // A key may have corrected an edit's output, so the edit's backoff starts again.
    const isEditChanged = batch.candidates.some((each) => each.edit && latest.has(toKey(each)) && !isCurrent(each));
    const same = { ...select(true), ...(isEditChanged && { doublings: 0 }) };
    // A key that keeps changing a whole batch must not keep it from being sampled.
    const isSampling = batch.kind === 'sampling' && same.candidates.length === 0;
    const changed: Batch = { ...select(false), kind: isSampling ? 'sampling' : 'untried', isNew: true, doublings: 0 };
    if (!isWaiting(batch)) return [changed, same];
    woken.push(changed);
    return [same];
  });
  // Otherwise, one change of a shared key would cost a failed reload for each bad file.
  const merged = woken.slice(0, 1).map((batch) => ({ ...batch, candidates: woken.flatMap((each) => each.candidates) }));
  return dropEmpty([...revised, ...merged]);
}

/** A new `for_each` file does not give a rejected edit another try. */
export function joinRejectedEdits(queue: SuspectQueue, added: readonly Candidate[]): SuspectQueue {
  const joining = groupBy(added, ({ edit }) => edit);
  return queue.map((batch) =>
    withCandidates(batch, (each) => {
      const joined = joining.get(each.edit) ?? [];
      joining.delete(each.edit);
      return [each, ...joined];
    }),
  );
}

const pickYounger = (a: Batch | undefined, b: Batch | undefined): Batch | undefined =>
  a && b && (b.doublings < a.doublings ? b : a);

/** A part that is much larger than the others becomes a half of its own. */
function halve(batch: Batch): Batch[] {
  const parts = partition(batch.candidates);
  const middle = parts[0]!.length > 2 * (parts[1]?.length ?? 0) ? 1 : Math.floor(parts.length / 2);
  const halves = [parts.slice(0, middle).flat(), parts.slice(middle).flat()];
  return dropEmpty(halves.map((candidates) => ({ ...batch, candidates, kind: 'untried' })));
}

/** Separates resources first, so that many bad `for_each` files cannot delay another resource. Largest part first. */
function partition(candidates: readonly Candidate[]): Candidate[][] {
  const split = (field: keyof Candidate): Candidate[][] => [...groupBy(candidates, (each) => each[field]).values()];
  const parts = [split('resource'), split('trigger')].find(({ length }) => length > 1) ?? split('set');
  return parts.sort((a, b) => b.length - a.length);
}

const withCandidates = (batch: Batch, replace: (candidate: Candidate) => Candidate[]): Batch => ({
  ...batch,
  candidates: batch.candidates.flatMap(replace),
});

const dropEmpty = (queue: SuspectQueue): Batch[] => queue.filter(({ candidates }) => candidates.length > 0);
