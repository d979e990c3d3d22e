/** Reads the proxies' counts once per tick, and keeps the findings and totals of their routes. It never changes a proxy. */
import { type Logger, toErrorMessage } from '../../lib/host/log.ts';
import { ProblemLog } from '../../lib/host/problem-log.ts';
import { ScheduledTask } from '../../lib/host/scheduled-task.ts';
import { describeFinding } from '../../model/traffic/finding-text.ts';
import type { Finding } from '../../model/traffic/records.ts';
import { type ObservedInstance, RouteWatch } from '../../model/traffic/route-watch.ts';
import { BackendIndex, type KnownBackend, type TrafficCatalog } from './backend-index.ts';
import { type BackendCounts, type RequestCounter, STATUS_CLASSES } from './counts.ts';
import { HaproxyCounter } from './haproxy-counter.ts';

const TICK_MS = 1_000;
/** With thousands of routes, ticks grow longer, so that counting takes at most this share of the time. */
const BUSY_SHARE_MAX = 0.05;
const TICK_MS_MAX = 10_000;
/** A proxy is unreachable for a moment when it starts. */
const REPORTED_FAILURES = 30;

export interface CountedProxy {
  /** HAProxy's runtime socket. */
  readonly socket: string;
  readonly listServices: () => readonly string[];
}

export interface TrafficSource {
  readonly proxies: readonly CountedProxy[];
  readonly catalog: TrafficCatalog | undefined;
}

export type ServiceFinding = Omit<Finding, 'node'> & { readonly service: string };

/** A backend that has had requests or an unreachable server. */
export interface WatchedRoute extends Pick<KnownBackend, 'route' | 'service'> {
  readonly watch: RouteWatch;
  /** Since the renderer started. */
  readonly responses: Record<(typeof STATUS_CLASSES)[number], number>;
  /** The same, by the ID of each current instance. */
  failures: ReadonlyMap<string, number>;
}

interface ProxyState {
  readonly counter: RequestCounter;
  /** By backend. */
  routes: ReadonlyMap<string, WatchedRoute>;
  failures: number;
}

export class TrafficMonitor {
  readonly #source: TrafficSource;
  readonly #log: Logger;
  readonly #onFindings: (findings: readonly ServiceFinding[]) => void;
  readonly #problemLog: ProblemLog<{ service: string; route: string; problem: string }>;
  readonly #task = new ScheduledTask(() => this.#tick(), { unref: true });
  /** By socket. */
  #proxies: ReadonlyMap<string, ProxyState> = new Map();
  #findings: readonly ServiceFinding[] = [];

  /** `onFindings` is called when one begins or ends. */
  constructor(source: TrafficSource, log: Logger, onFindings: (findings: readonly ServiceFinding[]) => void) {
    this.#source = source;
    this.#log = log;
    this.#onFindings = onFindings;
    this.#problemLog = new ProblemLog(log, 'requests are failing');
    this.#task.runIn(TICK_MS);
  }

  get routes(): WatchedRoute[] {
    return [...this.#proxies.values()].flatMap(({ routes }) => [...routes.values()]);
  }

  get findings(): readonly ServiceFinding[] {
    return this.#findings;
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  async #tick(): Promise<void> {
    const [startMs, startUsage] = [performance.now(), process.cpuUsage()];
    const { proxies, catalog } = this.#source;
    const states = new Map<string, ProxyState>();
    for (const { socket } of proxies) {
      if (catalog === undefined || states.has(socket)) continue;
      const state = this.#proxies.get(socket) ?? {
        counter: new HaproxyCounter(socket),
        routes: new Map(),
        failures: 0,
      };
      const listServices = () => proxies.flatMap((each) => (each.socket === socket ? each.listServices() : []));
      states.set(socket, state);
      await this.#count(state, () => new BackendIndex(catalog, listServices));
    }
    this.#proxies = states;
    this.#updateFindings();
    const elapsedMs = performance.now() - startMs;
    // Waiting costs nothing, and must not delay the findings on an overloaded host.
    const { user, system } = process.cpuUsage(startUsage);
    const busyMs = Math.min(elapsedMs, (user + system) / 1_000);
    this.#task.runIn(Math.min(Math.max(TICK_MS - elapsedMs, busyMs / BUSY_SHARE_MAX), TICK_MS_MAX));
  }

  async #count(state: ProxyState, createIndex: () => BackendIndex): Promise<void> {
    try {
      const backends = await state.counter.read();
      const index = createIndex();
      const routes = new Map<string, WatchedRoute>();
      for (const [backend, counts] of backends) {
        const previous = state.routes.get(backend);
        const known = previous || isActive(counts) ? index.find(backend, counts.servers.keys()) : undefined;
        if (known !== undefined) routes.set(backend, record(previous, known, counts));
      }
      [state.routes, state.failures] = [routes, 0];
    } catch (error) {
      if (++state.failures !== REPORTED_FAILURES) return;
      this.#log.warn({ reason: toErrorMessage(error) }, 'cannot count the requests; failing instances go unnoticed');
      state.routes = new Map();
    }
  }

  #updateFindings(): void {
    const findings = this.routes.flatMap(({ route, service, watch }) =>
      watch.observations.map((observation) => ({ ...observation, route, service })),
    );
    if (JSON.stringify(findings) === JSON.stringify(this.#findings)) return;
    this.#findings = findings;
    this.#problemLog.update(
      findings.map((each) => ({ service: each.service, route: each.route, problem: describeFinding(each) })),
    );
    this.#onFindings(findings);
  }
}

const countResponses = ({ responses }: BackendCounts): number =>
  STATUS_CLASSES.reduce((sum, name) => sum + responses[name], 0);

const isActive = (counts: BackendCounts): boolean =>
  countResponses(counts) > 0 || [...counts.servers.values()].some(({ isUnreachable }) => isUnreachable);

function record(previous: WatchedRoute | undefined, known: KnownBackend, counts: BackendCounts): WatchedRoute {
  const { route, service } = known;
  const responses = { '1xx': 0, '2xx': 0, '3xx': 0, '4xx': 0, '5xx': 0 };
  const watched =
    previous?.service === service
      ? previous
      : { route, service, watch: new RouteWatch(), responses, failures: new Map() };
  const instances = [...known.instances].flatMap(([endpoint, { id, incarnation }]): ObservedInstance | [] => {
    const attempts = counts.servers.get(endpoint);
    return attempts === undefined ? [] : { ...attempts, id, endpoint, incarnation };
  });
  watched.watch.record({ requests: countResponses(counts), failures: counts.responses['5xx'] }, instances, Date.now());
  for (const name of STATUS_CLASSES) watched.responses[name] += counts.responses[name];
  watched.failures = new Map(
    instances.map(({ id, failures: { status, connection, response } }) => [
      id,
      (watched.failures.get(id) ?? 0) + status + connection + response,
    ]),
  );
  return watched;
}
