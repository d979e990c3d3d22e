/**
 * Publishes the status of a renderer's templates to the store (`--publish`), as one leased key per template. Rendering
 * continues even if the store rejects the keys.
 */
import { isDeepStrictEqual } from 'node:util';
import type { EtcdClient } from '../../client/kv/api.ts';
import { ManagedKeys } from '../../client/presence/kept-keys.ts';
import type { DesiredKeys } from '../../client/presence/lease-writer.ts';
import type { NodeReporter } from '../../client/presence/node-reporter.ts';
import { GrpcStatus, isTransient, RosterError } from '../../core/errors.ts';
import { Backoff } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { EVERY_SERVICE } from '../../model/fleet/node-record.ts';
import { formatPublishedKey, type PublishedTemplate } from '../../model/renderer-report.ts';
import type { StatusPublisher } from '../render/renderer-options.ts';
import { DrainWatch } from '../traffic/drain-watch.ts';
import type { TrafficReports } from '../traffic/traffic-reports.ts';
import { hashIdentity } from './renderer-identity.ts';
import { SubscriberReports } from './subscriber-reports.ts';

export const LEASE_SECONDS = 30;
/** Delay after a change, because several states often change together. */
const SETTLE_MS = 50;
/** Minimum time between two updates, so that a busy template does not fill the store's history. */
const UPDATE_INTERVAL_MS = 1_000;
/** An update visits every report, so with thousands of them, that interval would take a fifth of a core. */
const INTERVAL_MS_PER_REPORT = 1;
const RETRY_MIN_MS = 1_000;
const RETRY_MAX_MS = 10_000;
/** After a template has been failing for this long, its report is no longer updated after each attempt. */
const PERSISTENT_FAILURE_MS = 60_000;

export interface PublisherOptions {
  /** The node name used in the published keys. */
  node: string;
  /** Labels used to select canaries. */
  labels?: Readonly<Record<string, string>>;
  /** Distinguishes renderers on the same host. */
  identity?: string;
  /** Whether to also publish the rendered output. */
  withOutput: boolean;
  /** Set if nobody has asked for the reports. They are brief, and nothing is written unless this resolves with true. */
  decision?: Promise<boolean> | undefined;
  /** Started with the first reports, and closed with the publisher. */
  reporter?: NodeReporter | undefined;
  /** Started with the first reports, and closed with the publisher. */
  traffic?: TrafficReports | undefined;
  log: Logger;
  /** Default: {@link PERSISTENT_FAILURE_MS}. */
  steadyMs?: number;
}

export class Publisher extends ManagedKeys implements StatusPublisher {
  readonly withOutput: boolean;
  readonly isBrief: boolean;
  readonly reporter: NodeReporter | undefined;
  readonly traffic: TrafficReports | undefined;
  protected override readonly title = 'the template reports';
  readonly #options: PublisherOptions;
  readonly #subscribers: SubscriberReports;
  readonly #drains = new DrainWatch(() => this.update(this.#readTemplates));
  #readTemplates: () => readonly PublishedTemplate[] = () => [];
  /** Indexed by key, as of the last update. */
  #reports: ReadonlyMap<string, PublishedTemplate> = new Map();
  #values: DesiredKeys = new Map();
  #updatedAtMs = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;
  /** Whether the keys name this renderer, so that they cannot collide with those of another one on the host. */
  #hasOwnKeys: boolean;
  #isEnabled: boolean;
  #isClosed = false;
  #hasTemplates = false;
  #hasWarned = false;

  /** The caller closes the client after {@link close}. */
  constructor(client: EtcdClient, options: PublisherOptions) {
    const backoff = new Backoff(RETRY_MIN_MS, RETRY_MAX_MS);
    const watchPrefix = formatPublishedKey(options.node, '');
    super(client, { ttlSeconds: LEASE_SECONDS }, { watchPrefix, allowWriteOnly: true, backoff });
    this.#options = options;
    this.#subscribers = new SubscriberReports(client, options.node, options.identity ?? '', options.labels ?? {});
    this.withOutput = options.withOutput;
    this.isBrief = options.decision !== undefined;
    this.#hasOwnKeys = this.isBrief;
    this.#isEnabled = options.decision === undefined;
    void options.decision?.then((isEnabled) => {
      this.#isEnabled = isEnabled;
      if (this.#hasTemplates) this.update(this.#readTemplates);
    });
    this.reporter = options.reporter;
    this.reporter?.addSources({
      uses: () => listUsedServices([...this.#reports.values()]),
      certificateGroup: () => [...this.#reports.values()].find(({ routing }) => routing)?.routing?.certificates?.group,
    });
    this.traffic = options.traffic;
    this.on('written', () => {
      this.#hasWarned = false;
    });
  }

  update(read: () => readonly PublishedTemplate[]): void {
    this.#readTemplates = read;
    this.#hasTemplates = true;
    if (this.#isClosed || !this.#isEnabled) return;
    const intervalMs = Math.max(UPDATE_INTERVAL_MS, this.#reports.size * INTERVAL_MS_PER_REPORT);
    const delayMs = Math.max(SETTLE_MS, this.#updatedAtMs + intervalMs - performance.now());
    this.#timer ??= setTimeout(() => this.#collectReports(), delayMs);
  }

  /**
   * Removes the keys. With `leaveKeys`, they remain for up to {@link LEASE_SECONDS} so that the next publisher can take
   * them over.
   */
  override async close(leaveKeys = false): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await Promise.all([
      leaveKeys ? this.handOver() : super.close(),
      this.reporter?.close(leaveKeys),
      this.#subscribers.close(leaveKeys),
      this.traffic?.close(leaveKeys),
      this.#drains.close(),
    ]);
  }

  protected override wanted(): DesiredKeys {
    return this.#values;
  }

  /** Warns once. The renderer itself reports an unreachable store. */
  protected override reportProblem({ cause }: Error): void {
    if (cause instanceof RosterError && cause.status === GrpcStatus.ALREADY_EXISTS && !this.#hasOwnKeys) {
      this.#hasOwnKeys = true;
      this.update(this.#readTemplates);
      return;
    }
    const { log } = this.#options;
    const fields = { error: toErrorMessage(cause), prefix: formatPublishedKey(this.#options.node, '') };
    if (this.#hasWarned || isTransient(cause)) {
      log.debug(fields, 'cannot publish template status');
      return;
    }
    log.warn(fields, 'cannot publish template status; rendering continues');
    this.#hasWarned = true;
  }

  #collectReports(): void {
    this.#timer = undefined;
    this.#updatedAtMs = performance.now();
    const renderer = this.#hasOwnKeys ? hashIdentity(this.#options.identity ?? '') : undefined;
    const reports = this.#drains.annotate(this.#readTemplates()).map((template) => {
      const key = formatPublishedKey(this.#options.node, template.resource, renderer);
      return [key, this.#addFailureTime(template, this.#reports.get(key))] as const;
    });
    const values = new Map(reports.map(([key, report]) => [key, Buffer.from(JSON.stringify(report))]));
    this.#reports = new Map(reports);
    this.reporter?.begin();
    this.#subscribers.update([...this.#reports.values()]);
    this.traffic?.updateRoutes([...this.#reports.values()]);
    if (isDeepStrictEqual(values, this.#values)) return;
    this.#values = values;
    this.reconcile();
  }

  /**
   * Once a failure is persistent, attempts that produce the same output and fail at the same step leave the report
   * unchanged.
   */
  #addFailureTime(template: PublishedTemplate, previous: PublishedTemplate | undefined): PublishedTemplate {
    if (template.state !== 'failed') return template;
    // A failure at another step is a new one, with its own cause. The file may even have been written in between.
    if (previous?.failedAt === undefined || getFailedStep(previous) !== getFailedStep(template))
      return { ...template, failedAt: new Date().toISOString() };
    const { failedAt } = previous;
    const { steadyMs = PERSISTENT_FAILURE_MS } = this.#options;
    if (Date.now() - Date.parse(failedAt) < steadyMs) return { ...template, failedAt };
    const isSame = previous.renderedAt === template.renderedAt;
    const { error, checkedAt } = isSame ? previous : template;
    return { ...template, failedAt, error, checkedAt, nextRetry: undefined };
  }
}

/** A template that has not run yet may use any service. */
function listUsedServices(reports: readonly PublishedTemplate[]): string[] {
  const names = reports.flatMap(({ template, services, otherServices, servicesTruncated }) => {
    if (template === undefined) return [];
    return services === undefined || otherServices || servicesTruncated ? EVERY_SERVICE : Object.keys(services);
  });
  return names.includes(EVERY_SERVICE) ? [EVERY_SERVICE] : [...new Set(names)];
}

/** Returns the step that failed, such as `check`. */
function getFailedStep({ error = '' }: PublishedTemplate): string {
  return error.slice(0, error.indexOf(':'));
}
