/**
 * Judges what no turn covers: an instance without turns may restart to apply a release, and an agent's health check may
 * lag behind any restart. Each is tolerated once.
 */
import type { Subscriber } from '../releases/subscribers.ts';

/** An interruption that begins after this window is not considered part of applying the release. */
export const APPLY_WINDOW_MS = 60_000;
/** An instance has one period to apply the release or to recover, but at least this long. */
const PATIENCE_MS_MIN = 10_000;
/** Limits the time for which a canary that is down stays on the release. */
const RECOVERY_MS_MAX = 60_000;

export type InterruptionKind = 'restarted' | 'vanished' | 'unhealthy' | 'not-applied';

interface Observation {
  readonly reporters: Subscriber['reporters'];
  readonly takesTurns: boolean;
  readonly isUpdated: boolean;
  /** According to the health check of its service. */
  readonly isUnhealthy: boolean;
}

interface Interruption {
  /** Set while the interruption is ongoing. */
  sinceMs: number | undefined;
  hasOccurred: boolean;
}

export class CanaryInterruptions {
  readonly #patienceMs: number;
  /** Keyed by report key: the last process seen, and any interruption caused by its absence or replacement. */
  readonly #reports: Map<string, Interruption & { process: string }>;
  readonly #healthFailure: Interruption = { sinceMs: undefined, hasOccurred: false };
  #updatedMs: number | undefined;
  #waitingSinceMs: number | undefined;

  constructor(reporters: Subscriber['reporters'], periodMs: number) {
    this.#patienceMs = Math.max(periodMs, PATIENCE_MS_MIN);
    this.#reports = new Map(
      reporters.map(({ key, process }) => [key, { process, sinceMs: undefined, hasOccurred: false }]),
    );
  }

  observe(observation: Observation, nowMs: number): InterruptionKind | 'waiting' | 'ready' {
    const { reporters, takesTurns, isUpdated, isUnhealthy } = observation;
    const processes = new Map(reporters.map(({ key, process }) => [key, process]));
    let absence: 'restarted' | 'vanished' | undefined;
    for (const [key, report] of this.#reports) {
      const process = processes.get(key);
      const kind = process === undefined ? 'vanished' : process === report.process ? undefined : 'restarted';
      // A turn restarts the application, but never the process that reports on it.
      if (kind !== undefined && takesTurns) return kind;
      const isTolerated = this.#tolerates(report, kind !== undefined, nowMs);
      if (kind !== undefined && !isTolerated) return kind;
      if (kind === 'restarted') Object.assign(report, { process, sinceMs: undefined });
      absence ??= kind;
    }
    const isInRollout = takesTurns && !isUpdated;
    if (!this.#tolerates(this.#healthFailure, isUnhealthy && !isInRollout, nowMs)) return 'unhealthy';
    if (isUpdated) this.#updatedMs ??= nowMs;
    const obstacle = absence ?? (isUnhealthy ? 'unhealthy' : isUpdated ? undefined : 'not-applied');
    if (obstacle === undefined || isInRollout) {
      this.#waitingSinceMs = undefined;
      return isInRollout ? 'waiting' : 'ready';
    }
    this.#waitingSinceMs ??= nowMs;
    return nowMs - this.#waitingSinceMs > this.#patienceMs ? obstacle : 'waiting';
  }

  #tolerates(interruption: Interruption, isActive: boolean, nowMs: number): boolean {
    if (!isActive) {
      interruption.sinceMs = undefined;
      return true;
    }
    if (interruption.sinceMs === undefined) {
      if (interruption.hasOccurred || nowMs - (this.#updatedMs ?? nowMs) > APPLY_WINDOW_MS) return false;
      interruption.sinceMs = nowMs;
      interruption.hasOccurred = true;
    }
    return nowMs - interruption.sinceMs <= RECOVERY_MS_MAX;
  }
}
