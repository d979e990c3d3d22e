/**
 * Checks that the proxy serves each host from the generated configuration. A confirmed reload does not prove that: the
 * proxy may have stopped since, may not include the file, or may prefer a hand-written site.
 */
import { request } from 'node:http';
import { type Logger, toErrorMessage } from '../../lib/host/log.ts';
import { ScheduledTask } from '../../lib/host/scheduled-task.ts';
import { REPORTED_ITEMS_MAX, type UnservedHost } from '../../model/routing-report.ts';
import { ProblemLog } from './problem-log.ts';

/** The templates answer an OPTIONS request from 127.0.0.1 that has this header with the site's digest. */
export const PROBE_HEADER = 'X-Roster-Probe';

export interface ProbeTiming {
  /** In each interval, some served hosts are probed in turn, along with all unserved ones. */
  readonly intervalMs: number;
  /** The interval while a host is within its grace period. */
  readonly retryMs: number;
  /** How long a host may be unserved before that is a failure, since a new one waits for a reload. */
  readonly graceMs: number;
}

const DEFAULT_TIMING: ProbeTiming = { intervalMs: 5_000, retryMs: 250, graceMs: 10_000 };
const TIMEOUT_MS = 2_000;
/** Every served host is probed within this many intervals. */
const ROUND_INTERVALS = 60;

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
  #digests: ReadonlyMap<string, readonly string[]> = new Map();
  #nextTurnMs = 0;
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

  /** `digests` is keyed by host, as in routes. A host counts as unserved until it has answered with one of its digests. */
  update(digests: ReadonlyMap<string, readonly string[]>): void {
    for (const known of [this.#served, this.#unserved])
      for (const host of known.keys()) if (!digests.has(host)) known.delete(host);
    const changed = [...digests.keys()].filter((host) => digests.get(host)?.join() !== this.#digests.get(host)?.join());
    this.#digests = digests;
    this.#suspect(changed.filter((host) => this.#unserved.get(host)?.reason === undefined));
    if (changed.length > 0) this.#task.runIn(this.#timing.retryMs);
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
    // While a reload is pending, runs are frequent, and probing the served hosts too would slow the proxy down.
    if (performance.now() >= this.#nextTurnMs) {
      this.#nextTurnMs = performance.now() + this.#timing.intervalMs;
      await this.#probeNextServed();
    }
    await this.#probeUnserved();
    this.#problemLog.update(this.unserved.filter(({ reason }) => reason !== undefined));
    if (JSON.stringify(this.unserved) !== before) this.#onChange();
    const isWaiting = [...this.#unserved.values()].some(({ reason }) => reason === undefined);
    this.#task.runIn(
      isWaiting ? this.#timing.retryMs : Math.max(this.#timing.retryMs, this.#nextTurnMs - performance.now()),
    );
  }

  /** If one host has stopped being served, the others may have too. */
  async #probeNextServed(): Promise<void> {
    for (const host of [...this.#served].slice(0, Math.ceil(this.#served.size / ROUND_INTERVALS))) {
      const failure = await this.#probe(host);
      if (!this.#served.has(host)) continue;
      if (failure !== undefined) return this.#suspect([...this.#served]);
      this.#served.delete(host);
      this.#served.add(host);
    }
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
    const options = { host: '127.0.0.1', port: this.#port, method: 'OPTIONS', headers, agent: false };
    return new Promise((resolve) => {
      const call = request({ ...options, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
        // A digest is too short to be split, and another site's response may be of any size.
        const finish = (chunk?: Buffer): void => {
          const isServed = chunk !== undefined && this.#digests.get(routeHost)?.includes(chunk.toString());
          resolve(isServed ? undefined : { reason: describeWrongAnswer(response.statusCode), isUnreachable: false });
          call.destroy();
        };
        response
          .once('data', finish)
          .once('end', finish)
          .on('error', () => finish());
      });
      call.on('error', (error: NodeJS.ErrnoException) => {
        const cause = error.name === 'AbortError' ? 'timed out' : toErrorMessage(error);
        resolve({ reason: `the proxy is unreachable: ${cause}`, isUnreachable: error.code !== 'ECONNRESET' });
      });
      call.end();
    });
  }
}

const describeWrongAnswer = (status: number | undefined): string =>
  `the probe got an unexpected response (status ${status}); the proxy has not loaded the file, another site serves the ` +
  "host, or a rule precedes the template's probe rule; --route-probe-port 0 turns the probe off";
