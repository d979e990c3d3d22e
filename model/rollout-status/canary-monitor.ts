/**
 * Judges a canary from the rows that `config status` shows: it passes once every canary's row has stayed updated for a
 * full period. An instance that takes turns has its own deadlines, and reports its own failures. Has no clock and does no
 * I/O.
 */
import { groupBy } from '../grouping.ts';
import type { Subscriber } from '../releases/subscribers.ts';
import type { HaltSummary } from '../rollouts/records.ts';
import { CanaryInterruptions, type InterruptionKind } from './canary-interruptions.ts';
import { isFinished, type Row } from './rows.ts';

export type CanaryFault =
  | { readonly kind: 'rejected'; readonly name: string; readonly why: string }
  | { readonly kind: 'halted'; readonly name: string; readonly halt: HaltSummary }
  | { readonly kind: InterruptionKind; readonly name: string };

type CanaryVerdict =
  | { readonly kind: 'failed'; readonly fault: CanaryFault }
  /** The period starts over once these instances are ready. */
  | { readonly kind: 'waiting'; readonly names: readonly string[] }
  /** Every canary runs the release with the output that it had before. */
  | { readonly kind: 'unchanged' }
  | { readonly kind: 'healthy'; readonly sinceMs: number };

interface TrackedCanary {
  readonly interruptions: CanaryInterruptions;
  /** Stays set if the instance's rows disappear. */
  takesTurns: boolean;
  /** Stays set, because a renderer that restarts during the canary cannot tell any more. */
  isUnchanged: boolean;
  readySinceMs: number | undefined;
}

export class CanaryMonitor {
  readonly #release: number;
  readonly #canaries = new Map<string, TrackedCanary>();

  /** `canaries` are the selected instances, as they were before the canary started. */
  constructor(release: number, canaries: readonly Subscriber[], periodMs: number) {
    this.#release = release;
    for (const { name, reporters } of canaries) {
      const interruptions = new CanaryInterruptions(reporters, periodMs);
      this.#canaries.set(name, { interruptions, takesTurns: false, isUnchanged: false, readySinceMs: undefined });
    }
  }

  /**
   * `unhealthy` names the instances whose service is failing its health check. Other instances than the canaries affect
   * the verdict only by rejecting the release.
   */
  observe(rows: readonly Row[], unhealthy: Pick<ReadonlySet<string>, 'has'>, nowMs: number): CanaryVerdict {
    for (const { name, subscriber } of rows) {
      if (subscriber?.rejection?.release === this.#release)
        return { kind: 'failed', fault: { kind: 'rejected', name, why: subscriber.rejection.why } };
    }
    const byName = groupBy(rows, ({ name }) => name);
    const waiting: string[] = [];
    let sinceMs = 0;
    for (const [name, tracked] of this.#canaries) {
      const own = byName.get(name) ?? [];
      const fault = this.#findFailedTurn(own) ?? this.#update(name, tracked, own, unhealthy.has(name), nowMs);
      if (fault !== undefined) return { kind: 'failed', fault };
      if (tracked.readySinceMs === undefined) waiting.push(name);
      else sinceMs = Math.max(sinceMs, tracked.readySinceMs);
    }
    if (waiting.length > 0) return { kind: 'waiting', names: waiting };
    const isUnchanged = [...this.#canaries.values()].every((tracked) => tracked.isUnchanged);
    return isUnchanged ? { kind: 'unchanged' } : { kind: 'healthy', sinceMs };
  }

  /** Must be called after a gap in the observations. */
  restartPeriod(): void {
    for (const tracked of this.#canaries.values()) tracked.readySinceMs = undefined;
  }

  /** Ignores what happened before the instance read the canary, which may be the fix. */
  #findFailedTurn(rows: readonly Row[]): CanaryFault | undefined {
    for (const { name, member, cause } of rows) {
      if (member?.release !== this.#release) continue;
      if (member.halt !== undefined) return { kind: 'halted', name, halt: member.halt };
      if (cause === 'unhealthy') return { kind: 'unhealthy', name };
    }
    return undefined;
  }

  #update(
    name: string,
    tracked: TrackedCanary,
    rows: readonly Row[],
    isUnhealthy: boolean,
    nowMs: number,
  ): CanaryFault | undefined {
    const subscriber = rows.find((row) => row.subscriber !== undefined)?.subscriber;
    const isUpdated = subscriber?.runs === this.#release && rows.every(isFinished);
    tracked.takesTurns ||= rows.some(({ member }) => member !== undefined);
    tracked.isUnchanged ||= isUpdated && subscriber.isUnchanged === true;
    const { takesTurns, interruptions } = tracked;
    const reporters = subscriber?.reporters ?? [];
    const status = interruptions.observe({ reporters, takesTurns, isUpdated, isUnhealthy }, nowMs);
    tracked.readySinceMs = status === 'ready' ? (tracked.readySinceMs ?? nowMs) : undefined;
    return status === 'ready' || status === 'waiting' ? undefined : { kind: status, name };
  }
}
