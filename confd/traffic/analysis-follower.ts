/** A load balancer's part in canary analyses: it passes them to the routes, and reports its counts once per tick. */
import type { EtcdClient, WatchEvent } from '../../client/kv/api.ts';
import { DENIED_RETRY_MS } from '../../client/kv/denial.ts';
import { decodeText, prefixRange } from '../../client/kv/key.ts';
import { FreshnessTracker } from '../../client/mirror/freshness.ts';
import { mirror } from '../../client/mirror/mirror.ts';
import { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { type ConnectionCounts, countConnections } from '../../lib/net/tcp-table.ts';
import {
  ANALYSIS_TTL_SECONDS,
  type AnalysisRecord,
  formatReportsPrefix,
  parseAnalysis,
} from '../../model/traffic/analysis-records.ts';
import { ANALYSES_PREFIX } from '../../model/traffic/prefix.ts';
import { AnalysisCounts, type AnalysisSides, findSides } from './analysis-counts.ts';
import type { TrafficMonitor, TrafficSource, WatchedRoute } from './traffic-monitor.ts';

const WRITE_TIMEOUT_MS = 2_000;
/** A busy host has very many connections, so reading them may take only this share of the time. */
const CONNECTIONS_SHARE_MAX = 0.2;

interface Followed {
  record: AnalysisRecord;
  readonly lease: bigint;
  readonly counts: AnalysisCounts;
  /** When the store last showed that the owner's lease is alive. */
  confirmedMs: number;
  isReporting: boolean;
}

export interface FollowerOptions {
  readonly node: string;
  /** Unique to the renderer. */
  readonly name: string;
  readonly source: TrafficSource;
  readonly monitor: Pick<TrafficMonitor, 'routes' | 'tickSeconds'>;
  readonly signal: AbortSignal;
  /** Called once the analyses have been read. */
  readonly onLoad: () => void;
}

const selectRoutes = (routes: readonly WatchedRoute[], { service }: AnalysisRecord): WatchedRoute[] =>
  routes.filter((route) => route.service === service && !route.isSticky);

export class AnalysisFollower {
  readonly #client: EtcdClient;
  readonly #options: FollowerOptions;
  /** By key. */
  readonly #analyses = new Map<string, Followed>();
  #isLoaded = false;
  #connections: { readonly counts: Promise<ConnectionCounts | undefined>; untilMs: number } | undefined;

  constructor(client: EtcdClient, options: FollowerOptions) {
    this.#client = client;
    this.#options = options;
  }

  get isReady(): boolean {
    return this.#isLoaded && this.#options.source.proxies.some((proxy) => proxy.canSplit?.());
  }

  /** Resolves once the signal is aborted. */
  async run(): Promise<void> {
    // Not the renderer's, because routing goes on without these records.
    const tracker = new FreshnessTracker();
    try {
      const options = { signal: this.#options.signal, tracker, onDenied: () => DENIED_RETRY_MS };
      for await (const update of mirror(this.#client, prefixRange(ANALYSES_PREFIX), options)) {
        if (update.kind === 'progress') continue;
        if (update.kind === 'list') {
          this.#analyses.clear();
          this.#isLoaded = true;
          this.#options.onLoad();
        }
        for (const kv of update.kind === 'list' ? update.kvs : update.events.map((event) => event.kv)) this.#adopt(kv);
        this.#apply();
      }
    } finally {
      tracker.close();
    }
  }

  /** Call this once per tick, with the routes that have new counts. */
  count(routes: readonly WatchedRoute[]): void {
    for (const analysis of this.#analyses.values()) {
      analysis.counts.add(selectRoutes(routes, analysis.record), this.#findSides(analysis));
      void this.#report(analysis);
    }
    this.#apply();
  }

  /** A deleted record has no lease. One that never had a lease could hold back new instances for good. */
  #adopt({ key, value, lease, create_revision: since }: WatchEvent['kv']): void {
    const record = lease === 0n ? undefined : parseAnalysis(byteStringToUtf8(key), decodeText(value), since);
    const known = this.#analyses.get(key);
    if (record === undefined || !this.isReady) this.#analyses.delete(key);
    else if (known?.record.since === since) known.record = record;
    else {
      const counts = new AnalysisCounts();
      const analysis = { record, lease, counts, confirmedMs: performance.now(), isReporting: false };
      this.#analyses.set(key, analysis);
      void this.#report(analysis);
    }
  }

  /** The lease cannot expire while the store is down, so an analysis lasts only as long as its reports arrive. */
  #apply(): void {
    const { source, monitor } = this.#options;
    const oldestMs = performance.now() - (ANALYSIS_TTL_SECONDS + monitor.tickSeconds) * 1_000;
    const current = [...this.#analyses.values()].filter(({ confirmedMs }) => confirmedMs > oldestMs);
    source.catalog?.routes.setAnalyses(current.map(({ record }) => record));
  }

  #findSides({ record }: Followed): AnalysisSides {
    return findSides(this.#options.source.catalog?.routes.table?.routes ?? [], record);
  }

  async #report(analysis: Followed): Promise<void> {
    if (analysis.isReporting) return;
    const { node, name, monitor, signal } = this.#options;
    const { record, lease, counts } = analysis;
    analysis.isReporting = true;
    try {
      const connections = await this.#readConnections();
      const routes = selectRoutes(monitor.routes, record);
      const report = { node, ...counts.describe(routes, this.#findSides(analysis), monitor.tickSeconds, connections) };
      const options = { lease, signal, timeoutMs: WRITE_TIMEOUT_MS };
      await this.#client.put(formatReportsPrefix(record.service) + name, JSON.stringify(report), options);
      analysis.confirmedMs = performance.now();
    } catch (error) {
      // The owner notices the missing reports.
      if (!(error instanceof RosterError || signal.aborted)) throw error;
    } finally {
      analysis.isReporting = false;
    }
  }

  #readConnections(): Promise<ConnectionCounts | undefined> {
    const startMs = performance.now();
    if (this.#connections !== undefined && startMs < this.#connections.untilMs) return this.#connections.counts;
    const read = { counts: countConnections(), untilMs: Number.POSITIVE_INFINITY };
    this.#connections = read;
    return read.counts.finally(() => {
      read.untilMs = startMs + (performance.now() - startMs) / CONNECTIONS_SHARE_MAX;
    });
  }
}
