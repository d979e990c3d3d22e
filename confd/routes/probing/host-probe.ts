/** Schedules the probes with which a renderer confirms, for each host, that its proxy does what the rendered file says. */

import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';

export interface ProbeTiming {
  /** In each interval, some served hosts are probed in turn, along with all unserved ones. */
  readonly intervalMs: number;
  /** The interval while a host is within its grace period. */
  readonly retryMs: number;
  /** How long a host may be unserved before that is a failure, since a new one waits for a reload. */
  readonly graceMs: number;
}

export const PROBE_TIMEOUT_MS = 2_000;
/** Every served host is probed within this many intervals. */
const ROUND_INTERVALS = 60;

export interface ProbeFailure {
  readonly reason: string;
  /** Set if the other hosts would fail in the same way. */
  readonly isUnreachable: boolean;
}

/** `reason` is set once the grace period is over. */
export type ProbeState = { readonly isServed: boolean; readonly reason?: string | undefined };

/** Returns a name that the route's host matches. */
export const toProbedName = (host: string): string => host.replace('*', 'roster-probe') || 'roster-probe.invalid';

export function describeUnreachable(error: NodeJS.ErrnoException): ProbeFailure {
  const cause = error.name === 'AbortError' ? 'timed out' : toErrorMessage(error);
  return { reason: `the proxy is unreachable: ${cause}`, isUnreachable: error.code !== 'ECONNRESET' };
}

export abstract class HostProbe {
  readonly #timing: ProbeTiming;
  readonly #onChange: () => void;
  readonly #task = new ScheduledTask(() => this.#run(), { unref: true });
  #answers: ReadonlyMap<string, readonly string[]> = new Map();
  #nextTurnMs = 0;
  /** In the order of their next turns. */
  readonly #served = new Set<string>();
  readonly #unserved = new Map<string, { readonly sinceMs: number; reason?: string }>();

  constructor(timing: ProbeTiming, onChange: () => void) {
    this.#timing = timing;
    this.#onChange = onChange;
  }

  /** Never rejects. */
  protected abstract probe(host: string): Promise<ProbeFailure | undefined>;

  /** `answers` is keyed by host, as in routes. A host counts as unserved until it has given one of its answers. */
  update(answers: ReadonlyMap<string, readonly string[]>): void {
    for (const known of [this.#served, this.#unserved])
      for (const host of known.keys()) if (!answers.has(host)) known.delete(host);
    const changed = [...answers.keys()].filter((host) => answers.get(host)?.join() !== this.#answers.get(host)?.join());
    this.#answers = answers;
    this.#markUnserved(changed.filter((host) => this.#unserved.get(host)?.reason === undefined));
    if (changed.length > 0) this.#task.runIn(this.#timing.retryMs);
  }

  getState(host: string): ProbeState {
    return { isServed: this.#served.has(host), reason: this.#unserved.get(host)?.reason };
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  protected getAnswers(host: string): readonly string[] {
    return this.#answers.get(host) ?? [];
  }

  protected listUnserved(): { host: string; reason: string | undefined }[] {
    return [...this.#unserved].map(([host, { reason }]) => ({ host, reason }));
  }

  #markUnserved(hosts: readonly string[]): void {
    for (const host of hosts) {
      this.#served.delete(host);
      this.#unserved.set(host, { sinceMs: performance.now() });
    }
  }

  async #run(): Promise<void> {
    const before = JSON.stringify(this.listUnserved());
    // While a reload is pending, runs are frequent, and probing the served hosts too would slow the proxy down.
    if (performance.now() >= this.#nextTurnMs) {
      this.#nextTurnMs = performance.now() + this.#timing.intervalMs;
      await this.#probeNextServed();
    }
    await this.#probeUnserved();
    if (JSON.stringify(this.listUnserved()) !== before) this.#onChange();
    const isWaiting = [...this.#unserved.values()].some(({ reason }) => reason === undefined);
    this.#task.runIn(
      isWaiting ? this.#timing.retryMs : Math.max(this.#timing.retryMs, this.#nextTurnMs - performance.now()),
    );
  }

  /** If one host has stopped being served, the others may have too. */
  async #probeNextServed(): Promise<void> {
    for (const host of [...this.#served].slice(0, Math.ceil(this.#served.size / ROUND_INTERVALS))) {
      const failure = await this.probe(host);
      if (!this.#served.has(host)) continue;
      if (failure !== undefined) return this.#markUnserved([...this.#served]);
      this.#served.delete(host);
      this.#served.add(host);
    }
  }

  async #probeUnserved(): Promise<void> {
    let failure: ProbeFailure | undefined;
    for (const [host, state] of [...this.#unserved]) {
      if (this.#task.isClosed) return;
      if (!failure?.isUnreachable) failure = await this.probe(host);
      if (failure === undefined) {
        if (this.#unserved.delete(host)) this.#served.add(host);
      } else if (performance.now() - state.sinceMs >= this.#timing.graceMs) state.reason = failure.reason;
    }
  }
}
