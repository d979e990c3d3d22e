/**
 * Checks that the proxy serves each host from the generated configuration. A confirmed reload does not prove that: the
 * proxy may have stopped since, may not include the file, or may prefer a hand-written site.
 */
import { request } from 'node:http';
import { type Logger, toErrorMessage } from '../../lib/host/log.ts';
import { ScheduledTask } from '../../lib/host/scheduled-task.ts';
import { REPORTED_ITEMS_MAX, type UnservedHost } from '../../model/routing-report.ts';
import { ProblemLog } from './problem-log.ts';

/** The templates answer a request with this header themselves, with {@link PROBE_STATUS}. */
export const PROBE_HEADER = 'X-Roster-Probe';
export const PROBE_STATUS = 204;

export interface ProbeTiming {
  /** In each interval, one served host is probed in turn, along with all unserved ones. */
  readonly intervalMs: number;
  /** The interval while a host is within its grace period. */
  readonly retryMs: number;
  /** How long a host may be unserved before that is a failure, since a new one waits for a reload. */
  readonly graceMs: number;
}

const DEFAULT_TIMING: ProbeTiming = { intervalMs: 5_000, retryMs: 250, graceMs: 10_000 };
const TIMEOUT_MS = 2_000;

interface Failure {
  readonly reason: string;
  readonly isUnreachable: boolean;
}

export class RouteProbe {
  readonly #port: number;
  readonly #timing: ProbeTiming;
  readonly #onChange: () => void;
  readonly #problemLog: ProblemLog<UnservedHost>;
  readonly #task = new ScheduledTask(() => this.#run(), { unref: true });
  /** In the order of their next turns. */
  readonly #served = new Set<string>();
  /** `reason` is set once the grace period is over. */
  readonly #unserved = new Map<string, { readonly sinceMs: number; reason?: string }>();

  /** The proxy listens on `port` at 127.0.0.1. */
  constructor(port: number, log: Logger, onChange: () => void, timing = DEFAULT_TIMING) {
    this.#port = port;
    this.#timing = timing;
    this.#onChange = onChange;
    this.#problemLog = new ProblemLog(log, 'the proxy does not serve the routes of a host');
  }

  get unserved(): UnservedHost[] {
    const all = [...this.#unserved].map(([host, { reason }]) => ({ host, reason }));
    if (all.length <= REPORTED_ITEMS_MAX) return all;
    return [{ reason: all.find(({ reason }) => reason !== undefined)?.reason }];
  }

  /** `hosts` are as in routes. A new host counts as unserved until it has answered. */
  update(hosts: ReadonlySet<string>): void {
    for (const known of [this.#served, this.#unserved])
      for (const host of known.keys()) if (!hosts.has(host)) known.delete(host);
    const added = [...hosts].filter((host) => !this.#served.has(host) && !this.#unserved.has(host));
    this.#suspect(added);
    if (added.length > 0) this.#task.runIn(this.#timing.retryMs);
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  #suspect(hosts: readonly string[]): void {
    for (const host of hosts) {
      this.#served.delete(host);
      this.#unserved.set(host, { sinceMs: performance.now() });
    }
  }

  async #run(): Promise<void> {
    const before = JSON.stringify(this.unserved);
    await this.#probeNextServed();
    await this.#probeUnserved();
    this.#problemLog.update(this.unserved.filter(({ reason }) => reason !== undefined));
    if (JSON.stringify(this.unserved) !== before) this.#onChange();
    const isWaiting = [...this.#unserved.values()].some(({ reason }) => reason === undefined);
    this.#task.runIn(isWaiting ? this.#timing.retryMs : this.#timing.intervalMs);
  }

  /** If one host has stopped being served, the others may have too. */
  async #probeNextServed(): Promise<void> {
    const [host] = this.#served;
    if (host === undefined) return;
    if (await this.#probe(host)) this.#suspect([...this.#served]);
    else if (this.#served.delete(host)) this.#served.add(host);
  }

  async #probeUnserved(): Promise<void> {
    let failure: Failure | undefined;
    for (const [host, state] of [...this.#unserved]) {
      if (this.#task.isClosed) return;
      if (!failure?.isUnreachable) failure = await this.#probe(host);
      if (failure === undefined) {
        if (this.#unserved.delete(host)) this.#served.add(host);
      } else if (performance.now() - state.sinceMs >= this.#timing.graceMs) state.reason = failure.reason;
    }
  }

  #probe(routeHost: string): Promise<Failure | undefined> {
    const host = routeHost.replace('*', 'roster-probe') || 'roster-probe.invalid';
    const headers = { host, [PROBE_HEADER]: '1' };
    const options = { host: '127.0.0.1', port: this.#port, method: 'HEAD', headers, agent: false };
    return new Promise((resolve) => {
      const call = request({ ...options, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
        response.on('error', () => {}).resume();
        const reason = `the probe got status ${response.statusCode}; another site has the host, or the proxy does not include the file`;
        resolve(response.statusCode === PROBE_STATUS ? undefined : { reason, isUnreachable: false });
      });
      call.on('error', (error: NodeJS.ErrnoException) => {
        const cause = error.name === 'AbortError' ? 'timed out' : toErrorMessage(error);
        resolve({ reason: `no answer on port ${this.#port}: ${cause}`, isUnreachable: error.code !== 'ECONNRESET' });
      });
      call.end();
    });
  }
}
