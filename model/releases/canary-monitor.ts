/**
 * Evaluates a canary from repeated observations of its instances. The canary passes once all of them have run the
 * release and stayed healthy for a full period. Has no clock and does no I/O.
 */
import type { Subscriber } from './subscribers.ts';

/** A restart or failed health check that begins after this window is not considered part of applying the release. */
export const APPLY_WINDOW_MS = 60_000;
/** An instance has one period to apply the release or to recover, clamped to these bounds. */
export const RECOVERY_MS_MIN = 10_000;
export const RECOVERY_MS_MAX = 60_000;

export type CanaryFault =
  | { readonly kind: 'rejected'; readonly name: string; readonly why: string }
  | { readonly kind: 'restarted' | 'vanished' | 'unhealthy' | 'not-applied'; readonly name: string };

type CanaryVerdict =
  | { readonly kind: 'failed'; readonly fault: CanaryFault }
  /** The period restarts once these instances are ready. */
  | { readonly kind: 'waiting'; readonly names: readonly string[] }
  | { readonly kind: 'healthy'; readonly sinceMs: number };

type NameSet = Pick<ReadonlySet<string>, 'has'>;

/** An interruption is tolerated once, while the instance applies the release. */
interface Interruption {
  count: number;
  /** Set while the interruption is ongoing. */
  sinceMs: number | undefined;
}

interface TrackedCanary {
  /** Keyed by report key: the last process seen, and any interruption caused by its absence or replacement. */
  readonly reports: Map<string, Interruption & { process: string }>;
  readonly healthFailure: Interruption;
  appliedMs: number | undefined;
  pendingSinceMs: number | undefined;
  readySinceMs: number | undefined;
}

export class CanaryMonitor {
  readonly #release: number;
  readonly #periodMs: number;
  readonly #canaries = new Map<string, TrackedCanary>();

  /** `canaries` are the selected instances, as they were before the canary started. */
  constructor(release: number, canaries: readonly Subscriber[], periodMs: number) {
    this.#release = release;
    this.#periodMs = periodMs;
    for (const { name, reporters } of canaries) {
      this.#canaries.set(name, {
        reports: new Map(reporters.map(({ key, process }) => [key, { process, count: 0, sinceMs: undefined }])),
        healthFailure: { count: 0, sinceMs: undefined },
        appliedMs: undefined,
        pendingSinceMs: undefined,
        readySinceMs: undefined,
      });
    }
  }

  /**
   * `unhealthy` names the instances whose service is failing its health check. `inRollout` names those that are waiting
   * for their turn or restarting, which has its own deadline. Instances that join later affect the verdict only by
   * rejecting the release.
   */
  observe(
    subscribers: readonly Subscriber[],
    unhealthy: NameSet,
    nowMs: number,
    inRollout: NameSet = new Set(),
  ): CanaryVerdict {
    for (const { name, rejection } of subscribers) {
      if (rejection?.release === this.#release)
        return { kind: 'failed', fault: { kind: 'rejected', name, why: rejection.why } };
    }
    const byName = new Map(subscribers.map((subscriber) => [subscriber.name, subscriber]));
    const waiting: string[] = [];
    let sinceMs = 0;
    for (const [name, tracked] of this.#canaries) {
      const isExcused = inRollout.has(name) && byName.get(name)?.runs !== this.#release;
      if (isExcused) tracked.pendingSinceMs = undefined;
      const kind = this.#update(tracked, byName.get(name), !isExcused && unhealthy.has(name), nowMs);
      if (kind !== undefined) return { kind: 'failed', fault: { kind, name } };
      if (tracked.readySinceMs === undefined) waiting.push(name);
      else sinceMs = Math.max(sinceMs, tracked.readySinceMs);
    }
    return waiting.length > 0 ? { kind: 'waiting', names: waiting } : { kind: 'healthy', sinceMs };
  }

  /** Must be called after a gap in the observations. */
  restartPeriod(): void {
    for (const tracked of this.#canaries.values()) tracked.readySinceMs = undefined;
  }

  #update(
    tracked: TrackedCanary,
    subscriber: Subscriber | undefined,
    isUnhealthy: boolean,
    nowMs: number,
  ): Exclude<CanaryFault['kind'], 'rejected'> | undefined {
    const processes = new Map(subscriber?.reporters.map(({ key, process }) => [key, process]));
    let isInterrupted = isUnhealthy;
    for (const [key, report] of tracked.reports) {
      const process = processes.get(key);
      const isReplaced = process !== undefined && process !== report.process;
      isInterrupted ||= process !== report.process;
      if (!this.#tolerates(tracked, report, process !== report.process, nowMs))
        return isReplaced ? 'restarted' : 'vanished';
      if (isReplaced) Object.assign(report, { process, sinceMs: undefined });
    }
    if (!this.#tolerates(tracked, tracked.healthFailure, isUnhealthy, nowMs)) return 'unhealthy';

    const isApplied = subscriber?.runs === this.#release;
    if (isApplied) tracked.appliedMs ??= nowMs;
    tracked.pendingSinceMs = isApplied ? undefined : (tracked.pendingSinceMs ?? nowMs);
    tracked.readySinceMs = isApplied && !isInterrupted ? (tracked.readySinceMs ?? nowMs) : undefined;
    const isLate = nowMs - (tracked.pendingSinceMs ?? nowMs) > Math.max(this.#periodMs, RECOVERY_MS_MIN);
    if (!isLate) return undefined;
    // An instance reports a release only once it is healthy on that release.
    return isUnhealthy ? 'unhealthy' : 'not-applied';
  }

  #tolerates({ appliedMs }: TrackedCanary, interruption: Interruption, isActive: boolean, nowMs: number): boolean {
    if (!isActive) {
      interruption.sinceMs = undefined;
      return true;
    }
    if (interruption.sinceMs === undefined) {
      interruption.sinceMs = nowMs;
      if (++interruption.count > 1 || nowMs - (appliedMs ?? nowMs) > APPLY_WINDOW_MS) return false;
    }
    return nowMs - interruption.sinceMs <= Math.min(Math.max(this.#periodMs, RECOVERY_MS_MIN), RECOVERY_MS_MAX);
  }
}
