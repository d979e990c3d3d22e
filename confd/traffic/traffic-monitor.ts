/** Reads the proxies' counts once per tick, and keeps the findings and totals of their routes. It never changes a proxy. */

import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { ProblemLog } from '../../lib/log/problem-log.ts';
import { describeFinding } from '../../model/traffic/finding-text.ts';
import { addLatency, createLatency, type Latency } from '../../model/traffic/latency.ts';
import type { CountedWindow, RouteCounts } from '../../model/traffic/rate-records.ts';
import type { Finding } from '../../model/traffic/records.ts';
import { type ObservedInstance, RouteWatch } from '../../model/traffic/route-watch.ts';
import { BackendIndex, type KnownBackend, type TrafficCatalog } from './backend-index.ts';
import {
  type BackendCounts,
  type CountSource,
  NO_ATTEMPTS,
  NO_RESPONSES,
  type RequestCounter,
  STATUS_CLASSES,
} from './counts.ts';
import { HaproxyCounter } from './haproxy-counter.ts';
import { LogCounter } from './log-counter.ts';
import { RecentCounts } from './recent-counts.ts';

const TICK_MS = 1_000;
/** With thousands of routes, ticks grow longer, so that counting takes at most this share of the time. */
const BUSY_SHARE_MAX = 0.05;
const TICK_MS_MAX = 10_000;
/** The counts of a tick that is this late are dropped, because a backlog would outweigh all other ticks. */
const LATE_MS_MAX = 3_000;
const IDLE: BackendCounts = { responses: NO_RESPONSES, successes: 0, servers: new Map() };
/** A proxy is unreachable for a moment when it starts. */
const REPORTED_FAILURES = 30;

export interface CountedProxy extends CountSource {
  readonly listServices: () => readonly string[];
  /** Whether its template splits the requests during a canary analysis. */
  readonly canSplit?: () => boolean;
}

export interface TrafficSource {
  readonly proxies: readonly CountedProxy[];
  readonly catalog: TrafficCatalog | undefined;
}

export type LocalFinding = Omit<Finding, 'node'> & { readonly service: string };

export interface TrafficListener {
  /** Called when a finding begins or ends. */
  updateFindings(findings: readonly LocalFinding[]): void;
  /** Called when the services change whose requests are counted. */
  updateCounted(services: ReadonlySet<string>): void;
  /** Called after every tick, with the routes that it has counted. */
  noteTick(routes: readonly WatchedRoute[]): void;
}

/** A backend that has had requests or an unreachable server. */
export interface WatchedRoute extends Pick<KnownBackend, 'route' | 'service'> {
  isSticky: boolean;
  readonly watch: RouteWatch;
  /** Since the renderer started. */
  readonly responses: Record<(typeof STATUS_CLASSES)[number], number>;
  /** The summed durations of those responses. Zero if the proxy does not provide them. */
  seconds: number;
  /** Since the renderer started. Undefined if the proxy provides no durations. */
  latency?: Latency;
  /** Those of the responses by which the route is judged: its successes and all 5xx responses. */
  judged: number;
  /** Since the renderer started, by the ID of each current instance. */
  failures: ReadonlyMap<string, number>;
  /** Those of the last tick. */
  attempts: readonly ObservedInstance[];
}

interface ProxyState {
  readonly counter: RequestCounter;
  readonly recent: RecentCounts;
  /** By backend. */
  routes: ReadonlyMap<string, WatchedRoute>;
  failures: number;
  /** When the last read succeeded. Undefined before that, and once a failure has been reported. */
  readAtMs: number | undefined;
}

export class TrafficMonitor {
  readonly #source: TrafficSource;
  readonly #log: Logger;
  readonly #listener: TrafficListener | undefined;
  readonly #problemLog: ProblemLog<{ service: string; route: string; problem: string }>;
  readonly #task = new ScheduledTask(() => this.#tick(), { unref: true });
  /** By path. */
  #proxies: ReadonlyMap<string, ProxyState> = new Map();
  #findings: readonly LocalFinding[] = [];
  #counted: ReadonlySet<string> = new Set();
  #delayMs = TICK_MS;

  constructor(source: TrafficSource, log: Logger, listener: TrafficListener | undefined) {
    this.#source = source;
    this.#log = log;
    this.#listener = listener;
    this.#problemLog = new ProblemLog(log, 'requests are failing');
    this.#task.runIn(TICK_MS);
  }

  get routes(): WatchedRoute[] {
    return [...this.#proxies.values()].flatMap(({ routes }) => [...routes.values()]);
  }

  get findings(): readonly LocalFinding[] {
    return this.#findings;
  }

  get tickSeconds(): number {
    return Math.max(TICK_MS, this.#delayMs) / 1_000;
  }

  /** Returns what each proxy has counted in the last minute, for one service or all. */
  readRecent(service: string | undefined): CountedWindow[] {
    return [...this.#proxies.values()].map(({ recent }) => recent.read(service));
  }

  async close(): Promise<void> {
    await this.#task.close();
    for (const { counter } of this.#proxies.values()) counter.close?.();
  }

  async #tick(): Promise<void> {
    const [startMs, startUsage] = [performance.now(), process.cpuUsage()];
    const { proxies, catalog } = this.#source;
    const states = new Map<string, ProxyState>();
    const counted: WatchedRoute[][] = [];
    for (const { proxy, path } of proxies) {
      if (catalog === undefined || states.has(path)) continue;
      const state = this.#proxies.get(path) ?? createState({ proxy, path });
      const listServices = () => proxies.flatMap((each) => (each.path === path ? each.listServices() : []));
      states.set(path, state);
      const { routes } = state;
      await this.#count(state, new BackendIndex(catalog, proxy === 'haproxy' ? 'backend' : 'route', listServices));
      if (state.routes !== routes) counted.push([...state.routes.values()]);
    }
    for (const [path, { counter }] of this.#proxies) if (!states.has(path)) counter.close?.();
    this.#proxies = states;
    this.#updateFindings();
    this.#updateCounted();
    this.#listener?.noteTick(counted.flat());
    const elapsedMs = performance.now() - startMs;
    // Waiting costs nothing, and must not delay the findings on an overloaded host.
    const { user, system } = process.cpuUsage(startUsage);
    const busyMs = Math.min(elapsedMs, (user + system) / 1_000);
    this.#delayMs = Math.min(Math.max(TICK_MS - elapsedMs, busyMs / BUSY_SHARE_MAX), TICK_MS_MAX);
    this.#task.runIn(this.#delayMs);
  }

  async #count(state: ProxyState, index: BackendIndex): Promise<void> {
    const { counter, recent, routes, readAtMs, failures } = state;
    try {
      const backends = await counter.read((endpoint) => index.findService(endpoint));
      [state.failures, state.readAtMs] = [0, performance.now()];
      if (readAtMs !== undefined && state.readAtMs - readAtMs > this.#delayMs + LATE_MS_MAX) return recent.clear();
      // The first read, and the one after a failure, only find the starting point.
      if (readAtMs !== undefined && failures === 0)
        recent.record((state.readAtMs - readAtMs) / 1_000, listRouteCounts(backends, index));
      state.routes = recordBackends(routes, backends, index, counter.listsIdle);
    } catch (error) {
      recent.clear();
      if (++state.failures !== REPORTED_FAILURES) return;
      this.#log.warn({ reason: toErrorMessage(error) }, 'cannot count the requests; failing instances go unnoticed');
      [state.routes, state.readAtMs] = [new Map(), undefined];
    }
  }

  /** Only counted requests show that counting works, because a proxy's log can be silenced in many ways. */
  #updateCounted(): void {
    const counted = new Set(
      this.routes.flatMap(({ service, isSticky, watch }) => (isSticky || watch.isIdle ? [] : service)),
    );
    if (counted.size === this.#counted.size && [...counted].every((name) => this.#counted.has(name))) return;
    this.#counted = counted;
    this.#listener?.updateCounted(counted);
  }

  #updateFindings(): void {
    const findings = this.routes.flatMap(({ route, service, isSticky, watch }) =>
      watch.observations.map((observation) => ({ ...observation, route, service, ...(isSticky && { isSticky }) })),
    );
    if (JSON.stringify(findings) === JSON.stringify(this.#findings)) return;
    this.#findings = findings;
    this.#problemLog.update(
      findings.map((each) => ({ service: each.service, route: each.route, problem: describeFinding(each) })),
    );
    this.#listener?.updateFindings(findings);
  }
}

function createState({ proxy, path }: CountSource): ProxyState {
  const counter = proxy === 'haproxy' ? new HaproxyCounter(path) : new LogCounter(proxy, path);
  return { counter, recent: new RecentCounts(counter.listsIdle), routes: new Map(), failures: 0, readAtMs: undefined };
}

function listRouteCounts(backends: ReadonlyMap<string, BackendCounts>, index: BackendIndex): RouteCounts[] {
  return [...backends].flatMap(([backend, counts]) => {
    const { responses, latency, scale = 1 } = counts;
    const requests = Math.round(countResponses(counts) * scale);
    const route = requests > 0 ? index.findRoute(backend) : undefined;
    if (route === undefined) return [];
    const errors = Math.round(responses['5xx'] * scale);
    return { ...route, requests, errors, latency: latency && addLatency(createLatency(), latency, scale) };
  });
}

const countResponses = ({ responses }: BackendCounts): number =>
  STATUS_CLASSES.reduce((sum, name) => sum + responses[name], 0);

const isActive = (counts: BackendCounts): boolean =>
  countResponses(counts) > 0 || [...counts.servers.values()].some(({ isUnreachable }) => isUnreachable);

function recordBackends(
  watched: ReadonlyMap<string, WatchedRoute>,
  backends: ReadonlyMap<string, BackendCounts>,
  index: BackendIndex,
  listsIdle: boolean,
): Map<string, WatchedRoute> {
  const routes = new Map<string, WatchedRoute>();
  for (const backend of listsIdle ? backends.keys() : new Set([...watched.keys(), ...backends.keys()])) {
    const [previous, counts] = [watched.get(backend), backends.get(backend) ?? IDLE];
    if (previous === undefined && !isActive(counts)) continue;
    const known = index.find(backend, counts.servers.keys(), listsIdle ? undefined : previous?.service);
    if (known !== undefined) routes.set(backend, record(previous, known, counts, listsIdle));
  }
  return routes;
}

function record(
  previous: WatchedRoute | undefined,
  known: KnownBackend,
  counts: BackendCounts,
  listsIdle: boolean,
): WatchedRoute {
  const { route, service, isSticky } = known;
  const { seconds = 0, scale = 1 } = counts;
  const watched: WatchedRoute =
    previous?.service === service
      ? previous
      : {
          route,
          service,
          isSticky,
          watch: new RouteWatch(),
          responses: { ...NO_RESPONSES },
          seconds: 0,
          judged: 0,
          failures: new Map(),
          attempts: [],
        };
  const instances = [...known.instances].flatMap(([endpoint, { id, incarnation }]): ObservedInstance | [] => {
    const attempts = counts.servers.get(endpoint) ?? (listsIdle ? undefined : NO_ATTEMPTS);
    return attempts === undefined ? [] : { ...attempts, id, endpoint, incarnation };
  });
  watched.isSticky = isSticky;
  watched.attempts = instances;
  const judged = { requests: counts.successes + counts.responses['5xx'], failures: counts.responses['5xx'] };
  watched.watch.record(judged, instances, Date.now());
  watched.judged += Math.round(judged.requests * scale);
  for (const name of STATUS_CLASSES) watched.responses[name] += Math.round(counts.responses[name] * scale);
  watched.seconds += seconds * scale;
  if (counts.latency) watched.latency = addLatency(watched.latency ?? createLatency(), counts.latency, scale);
  watched.failures = new Map(
    instances.map(({ id, failures: { status, connection, response } }) => [
      id,
      (watched.failures.get(id) ?? 0) + Math.round((status + connection + response) * scale),
    ]),
  );
  return watched;
}
