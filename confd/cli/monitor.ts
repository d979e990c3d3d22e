/**
 * HTTP endpoints for a running renderer: /health, /ready, /metrics and /status. The renderer's hooks update the
 * counters.
 */
import type { IncomingMessage } from 'node:http';
import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from 'prom-client';
import { formatHoldMetrics, type HoldStatus } from '../../client/catalog/report.ts';
import type { Freshness } from '../../client/mirror/freshness.ts';
import {
  describeStaleReaders,
  formatFreshnessMetrics,
  type Readers,
  reportHealth,
} from '../../client/mirror/report.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { type Listener, listenHttp } from '../../lib/http/listener.ts';
import { isLocalRequest } from '../../lib/http/peer.ts';
import { createRouter, json, type Reply } from '../../lib/http/router.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import type { RendererHooks } from '../events.ts';
import type { OldWorkerKeeper } from '../reload/old-workers/keeper.ts';
import type { ResourceStatus } from '../render/renderer.ts';
import type { SiteCertificateReport } from '../routes/https/site-certificates.ts';
import type { TrafficMonitor } from '../traffic/traffic-monitor.ts';
import { addCertificateMetrics } from './certificate-metrics.ts';
import { addOldWorkerMetrics } from './old-worker-metrics.ts';
import { Readiness } from './readiness.ts';
import { parseListenFlag } from './settings.ts';
import { hideMessages, type StatusReport } from './status-report.ts';
import { addTrafficMetrics } from './traffic-metrics.ts';

/** The part of the renderer that the monitor uses. */
export interface MonitoredRenderer {
  status(): ResourceStatus[];
  /** Whether the resource files have been read. */
  readonly isDefined: boolean;
  /** The destinations of the resources that configure a proxy. */
  readonly proxyFiles?: readonly string[];
  readonly trouble?: string | undefined;
  readonly freshness?: Freshness | undefined;
  readonly retainedKeys?: number;
  readonly certificates?: SiteCertificateReport | undefined;
  readonly holds?: readonly HoldStatus[] | undefined;
  readonly definitionErrors: readonly { file: string; message: string }[];
}

/** A proxy that the renderer runs itself. */
export interface MonitoredProxy {
  readonly dest: string;
  readonly problem: string | undefined;
}

/** Listing the targets after each one has settled would take quadratic time. */
const READINESS_DELAY_MS = 20;

/** In seconds. The range covers HAProxy socket commands as well as delayed reloads. */
const LATENCY_BUCKETS = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300];

export class Monitor {
  readonly registry = new Registry();
  readonly #runs: Counter;
  readonly #writes: Counter;
  readonly #reloads: Counter<'result'>;
  readonly #liveChanges: Counter;
  readonly #failures: Counter<'stage'>;
  readonly #writeLatency: Histogram;
  readonly #reloadLatency: Histogram;
  readonly #readiness = new Readiness();
  readonly #readinessUpdate = new ScheduledTask(() => this.#updateTargets(), { unref: true });
  /** For each target, the time of the first change that has been written but not yet loaded. */
  readonly #pendingReloads = new Map<string, number>();
  #renderer: MonitoredRenderer | undefined;
  #proxy: MonitoredProxy | undefined;
  #traffic: TrafficMonitor | undefined;
  #probePort: number | undefined;
  #oldWorkers: OldWorkerKeeper | undefined;
  #hasProcessMetrics = false;

  constructor() {
    const registers = [this.registry];
    const metricOptions = <T extends string>(name: string, help: string, labelNames: T[] = []) => ({
      name: `roster_confd_${name}`,
      help,
      labelNames,
      registers,
    });
    this.#runs = new Counter(
      metricOptions(
        'renders_total',
        'Total number of template renders, including renders that left the output unchanged.',
      ),
    );
    this.#writes = new Counter(metricOptions('writes_total', 'Total number of files written.'));
    this.#reloads = new Counter(
      metricOptions('reloads_total', 'Total number of reloads, by result (ok or failed).', ['result']),
    );
    this.#liveChanges = new Counter(
      metricOptions('live_changes_total', 'Total number of changes applied to a running service without a reload.'),
    );
    this.#failures = new Counter(
      metricOptions('failures_total', 'Total number of failures, by stage (render, guard, check, write or reload).', [
        'stage',
      ]),
    );
    const latency = { buckets: LATENCY_BUCKETS };
    this.#writeLatency = new Histogram({
      ...metricOptions(
        'change_to_file_seconds',
        'Time from the first key change until the file was written, in seconds.',
      ),
      ...latency,
    });
    this.#reloadLatency = new Histogram({
      ...metricOptions(
        'change_to_reload_seconds',
        'Time from the first key change until the service loaded the change, in seconds.',
      ),
      ...latency,
    });
    const collectStates = (gauge: Gauge<'state'>) => {
      for (const state of ['in sync', 'waiting', 'reload pending', 'failed'] as const) {
        const count = this.#buildReport().resources.filter((resource) => resource.state === state).length;
        gauge.set({ state: state.replace(' ', '_') }, count);
      }
    };
    new Gauge({
      ...metricOptions('targets', 'Number of destination files, by state.', ['state']),
      collect() {
        collectStates(this);
      },
    });
    const retainedKeys = () => this.#renderer?.retainedKeys ?? 0;
    new Gauge({
      ...metricOptions(
        'retained_keys',
        'Number of cached keys still in use that were lost when the cluster was restored or rebuilt.',
      ),
      collect() {
        this.set(retainedKeys());
      },
    });
    const countResources = (matches: (status: StatusReport['resources'][number]) => boolean) =>
      new Set(this.#buildReport().resources.flatMap((status) => (matches(status) ? status.resource : []))).size;
    new Gauge({
      ...metricOptions('rollouts_halted', 'Number of resources whose update is blocked by a halted rollout.'),
      collect() {
        this.set(countResources(({ rollout }) => rollout === 'halted'));
      },
    });
    new Gauge({
      ...metricOptions('rollouts_blocked', 'Number of resources whose update waits for more hosts to be serving.'),
      collect() {
        this.set(countResources(({ rolloutBlocked }) => rolloutBlocked === true));
      },
    });
    addCertificateMetrics(this.registry, () => this.#renderer?.certificates);
    addTrafficMetrics(this.registry, () => this.#traffic);
    addOldWorkerMetrics(this.registry, () => this.#oldWorkers);
    const revision = () => this.#buildReport().revision;
    new Gauge({
      ...metricOptions('revision', 'Latest store revision reflected in a rendered file.'),
      collect() {
        this.set(revision());
      },
    });
  }

  /** Sets the renderer whose status is reported. Its predecessor's readiness holds until it has read its resources. */
  watch(renderer: MonitoredRenderer): void {
    this.#renderer = renderer;
  }

  /** Sets the port on which a proxy is probed, and the proxy that the renderer runs, if any. */
  watchProxy(probePort: number | undefined, proxy: MonitoredProxy | undefined): void {
    this.#probePort = probePort;
    this.#proxy = proxy;
    if (proxy !== undefined) this.#readiness.setProxy([proxy.dest], probePort);
  }

  async close(): Promise<void> {
    await Promise.all([this.#readinessUpdate.close(), this.#readiness.close()]);
  }

  watchOldWorkers(keeper: OldWorkerKeeper): void {
    this.#oldWorkers = keeper;
  }

  watchTraffic(traffic: TrafficMonitor): void {
    this.#traffic = traffic;
  }

  get #trouble(): string | undefined {
    const ofRenderer = this.#proxy && !this.#renderer ? 'the store has not been found yet' : this.#renderer?.trouble;
    return [this.#proxy?.problem ?? this.#readiness.problem, ofRenderer].filter(Boolean).join('. ') || undefined;
  }

  /** Returns hooks that count events and forward them to `delegate`. */
  createHooks(delegate: RendererHooks = {}): RendererHooks {
    const observe = (histogram: Histogram, sinceMs: number) => {
      histogram.observe(Math.max(0, Date.now() - sinceMs) / 1_000);
    };
    const observeLoaded = (dests: readonly string[]) => {
      const changes = dests.flatMap((dest) => this.#pendingReloads.get(dest) ?? []);
      if (changes.length > 0) observe(this.#reloadLatency, Math.min(...changes));
      for (const dest of dests) this.#pendingReloads.delete(dest);
      this.#readiness.recordReload(dests);
    };
    return {
      onDefined: () => {
        if (this.#proxy === undefined) this.#readiness.setProxy(this.#renderer?.proxyFiles ?? [], this.#probePort);
        this.#updateTargets();
        delegate.onDefined?.();
      },
      onSettled: () => {
        this.#readinessUpdate.runIn(READINESS_DELAY_MS);
        delegate.onSettled?.();
      },
      onRun: (dest) => {
        this.#runs.inc();
        delegate.onRun?.(dest);
      },
      onRender: (event) => {
        const { dest, changedAtMs, noop } = event;
        if (!noop) this.#writes.inc();
        if (!noop && changedAtMs !== undefined) {
          observe(this.#writeLatency, changedAtMs);
          this.#pendingReloads.set(dest, Math.min(changedAtMs, this.#pendingReloads.get(dest) ?? changedAtMs));
        }
        delegate.onRender?.(event);
      },
      onReload: (event) => {
        this.#reloads.inc({ result: event.ok ? 'ok' : 'failed' });
        if (event.ok) observeLoaded(event.dests);
        delegate.onReload?.(event);
      },
      onLiveChange: (dest) => {
        this.#liveChanges.inc();
        observeLoaded([dest]);
        delegate.onLiveChange?.(dest);
      },
      onFailure: (event) => {
        this.#failures.inc({ stage: event.stage });
        delegate.onFailure?.(event);
      },
    };
  }

  /** Rejects with a {@link UsageError} if the address cannot be used. */
  async listen(address: string, allowedHosts: readonly string[] = []): Promise<Listener> {
    const handler = createRouter({
      '/health': (url, request) => {
        const report = this.#buildReportFor(request);
        return json(reportHealth(url, report.readers, this.#describeWarning(report)));
      },
      '/ready': () => this.#serveReadiness(),
      '/metrics': () => this.#serveMetrics(),
      '/status': (_url, request) => json(this.#buildReportFor(request)),
    });
    const listener = await listenHttp(handler, parseListenFlag(address), { allowedHosts }).catch((error: unknown) => {
      throw new UsageError(`--listen: ${toErrorMessage(error)}`);
    });
    if (!this.#hasProcessMetrics) collectDefaultMetrics({ register: this.registry });
    this.#hasProcessMetrics = true;
    return listener;
  }

  #buildReport(): StatusReport {
    const resources = this.#renderer?.status() ?? [];
    const files = (this.#renderer?.definitionErrors ?? []).map(({ file, message }) => ({ file, error: message }));
    const revision = Math.max(0, ...resources.map((resource) => resource.revision));
    const [trouble, holds] = [this.#trouble, this.#renderer?.holds ?? []];
    return { revision, resources, files, trouble, readers: this.#getReaders(), ...(holds.length > 0 && { holds }) };
  }

  #buildReportFor(request: IncomingMessage): StatusReport {
    return isLocalRequest(request) ? this.#buildReport() : hideMessages(this.#buildReport());
  }

  /** A proxy whose update fails keeps answering, so nothing else shows that its routes are out of date. */
  #describeWarning({ resources, trouble, readers }: StatusReport): string | undefined {
    const proxyFiles = this.#renderer?.proxyFiles ?? [];
    const failures = resources.flatMap(({ dest, error }) =>
      error !== undefined && proxyFiles.includes(dest)
        ? `cannot update the proxy's routes (${error.stage} failed): ${error.message}`
        : [],
    );
    return [trouble ?? describeStaleReaders(readers), ...failures].filter(Boolean).join('. ') || undefined;
  }

  #getReaders(): Readers {
    return { renderer: this.#renderer?.freshness };
  }

  #updateTargets(): void {
    if (this.#renderer?.isDefined) this.#readiness.setTargets(this.#renderer.status());
  }

  async #serveMetrics(): Promise<Reply> {
    const readers = formatFreshnessMetrics(this.#getReaders()) + formatHoldMetrics(this.#renderer?.holds ?? []);
    return { type: this.registry.contentType, body: `${await this.registry.metrics()}\n${readers}` };
  }

  #serveReadiness(): Reply {
    // Another program may be answering on the port of a proxy that cannot start.
    const missing = [...this.#readiness.missing, ...(this.#proxy?.problem === undefined ? [] : ['a running proxy'])];
    return json({ ready: missing.length === 0, missing }, missing.length === 0 ? 200 : 503);
  }
}
