/** Decides which of a proxy's old workers to stop. It has no clock and does no I/O. */

/** The share of the memory that old workers may use. */
export const BUDGET_SHARE = 1 / 4;
/** The timeout of a route that sets none. */
export const GRACE_MS_MIN = 60_000;
/** Any service can declare a timeout of a day, so longer timeouts protect workers only up to this multiple of the budget. */
export const OVERDRAFT = 2;
/** One adds the new instance, and one removes the old one. */
const RELOADS_PER_DEPLOY = 2;
/** nginx starts the workers of one reload back to back, and then pauses for this long. */
const GENERATION_GAP_MS = 100;

export interface OldWorker {
  /** Only the differences between workers matter. */
  readonly startMs: number;
  /** Since a reload replaced it. */
  readonly ageMs: number;
  /** The longest timeout of the routes that it served. */
  readonly graceMs: number;
  /** `--proxy-old-worker-timeout`. */
  readonly ageMsMax: number;
  /** Its anonymous memory, including what it shares with the other workers of its generation. */
  readonly bytes: number;
  /** An upper bound on the memory that it has written since it was forked. */
  readonly writtenBytes: number;
}

export interface WorkerGeneration<T> {
  readonly workers: readonly T[];
  readonly bytes: number;
}

export interface GenerationStop<T> extends WorkerGeneration<T> {
  readonly reason: 'timeout' | 'memory';
}

export interface StopPlan<T> {
  readonly stops: readonly GenerationStop<T>[];
  /** Whether the workers that are too young to be stopped leave no room in the budget for another deploy. */
  readonly isOverloaded: boolean;
}

export const sumBytes = (items: readonly { bytes: number }[]): number =>
  items.reduce((sum, { bytes }) => sum + bytes, 0);

/** Returns the oldest generation first. */
export function groupGenerations<T extends OldWorker>(workers: readonly T[]): WorkerGeneration<T>[] {
  const groups: T[][] = [];
  for (const worker of workers.toSorted((a, b) => a.startMs - b.startMs)) {
    const last = groups.at(-1)?.at(-1);
    if (last?.ageMs === worker.ageMs && worker.startMs - last.startMs < GENERATION_GAP_MS) groups.at(-1)!.push(worker);
    else groups.push([worker]);
  }
  return groups.map((group) => ({ workers: group, bytes: estimateBytes(group) }));
}

/**
 * Counts what the workers inherited from their master once. Linux has exact figures, but reading them takes
 * CAP_SYS_PTRACE, which neither the systemd unit nor a container has.
 */
function estimateBytes(workers: readonly OldWorker[]): number {
  const smallest = Math.min(...workers.map(({ bytes }) => bytes));
  const inherited = workers.map(({ bytes, writtenBytes }) => Math.min(smallest, Math.max(0, bytes - writtenBytes)));
  return sumBytes(workers) - inherited.reduce((sum, bytes) => sum + bytes) + Math.max(...inherited);
}

export function planStops<T extends OldWorker>(workers: readonly T[], budgetBytes: number): StopPlan<T> {
  const kept = new Set(groupGenerations(workers));
  const stops: GenerationStop<T>[] = [];
  let bytes = sumBytes([...kept]);
  const stopWhileAbove = (
    limit: number,
    reason: GenerationStop<T>['reason'],
    mayStop: (worker: T) => boolean,
  ): void => {
    for (const generation of kept) {
      if (bytes <= limit || !generation.workers.every(mayStop)) continue;
      kept.delete(generation);
      bytes -= generation.bytes;
      stops.push({ ...generation, reason });
    }
  };
  const isPastMinimum = ({ ageMs }: T): boolean => ageMs >= GRACE_MS_MIN;
  stopWhileAbove(Number.NEGATIVE_INFINITY, 'timeout', ({ ageMs, ageMsMax }) => ageMs >= ageMsMax);
  stopWhileAbove(budgetBytes, 'memory', (worker) => isPastMinimum(worker) && worker.ageMs >= worker.graceMs);
  stopWhileAbove(OVERDRAFT * budgetBytes, 'memory', isPastMinimum);
  const young = [...kept].filter((generation) => !generation.workers.every(isPastMinimum));
  const deployBytes = RELOADS_PER_DEPLOY * (young.at(-1)?.bytes ?? 0);
  return { stops, isOverloaded: sumBytes(young) + deployBytes > budgetBytes };
}
