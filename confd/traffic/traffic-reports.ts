/** Publishes a renderer's findings and route states under the services concerned. Nothing is written while they stay the same. */
import { createHash } from 'node:crypto';
import type { EtcdClient } from '../../client/kv/api.ts';
import { isDenial } from '../../client/kv/denial.ts';
import { ManagedKeys } from '../../client/presence/kept-keys.ts';
import type { DesiredKeys } from '../../client/presence/lease-writer.ts';
import { isTransient } from '../../core/errors.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { Backoff } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import type { RouteTable } from '../../model/routes/table.ts';
import { TRAFFIC_PREFIX } from '../../model/traffic/prefix.ts';
import type { RateQuery } from '../../model/traffic/rate-records.ts';
import { formatFindingPrefix, formatTrafficKey, type ServiceRoutes } from '../../model/traffic/records.ts';
import { AnalysisFollower } from './analysis-follower.ts';
import { answerRateQueries } from './rate-responder.ts';
import { buildVerdicts } from './route-verdicts.ts';
import type { LocalFinding, TrafficListener, TrafficMonitor, TrafficSource, WatchedRoute } from './traffic-monitor.ts';

export const FINDINGS_MAX = 1_000;
const LEASE_SECONDS = 30;
const RETRY_MIN_MS = 1_000;
/** A renderer without the permission keeps asking. */
const RETRY_MAX_MS = 60_000;
/** Each update compares all keys, so a load balancer with many services updates them less often. */
const DELAY_MS_PER_SERVICE = 2;

const digest = (parts: readonly unknown[]): string =>
  createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 16);

class RecordSet extends ManagedKeys {
  protected override readonly title = 'the traffic records';
  readonly #onProblem: (cause: unknown) => void;
  #texts: ReadonlyMap<string, string> = new Map();
  #values: DesiredKeys = new Map();

  constructor(client: EtcdClient, onProblem: (cause: unknown) => void) {
    const policy = {
      watchPrefix: TRAFFIC_PREFIX,
      allowWriteOnly: true,
      backoff: new Backoff(RETRY_MIN_MS, RETRY_MAX_MS),
    };
    super(client, { ttlSeconds: LEASE_SECONDS }, policy);
    this.#onProblem = onProblem;
  }

  update(records: readonly (readonly [key: string, value: object])[]): void {
    const texts = new Map(records.map(([key, value]) => [key, JSON.stringify(value)]));
    if (texts.size === this.#texts.size && [...texts].every(([key, text]) => this.#texts.get(key) === text)) return;
    this.#texts = texts;
    this.#values = new Map([...texts].map(([key, text]) => [key, Buffer.from(text)]));
    this.reconcile();
  }

  override close(leaveKeys = false): Promise<void> {
    return leaveKeys ? this.handOver() : super.close();
  }

  protected override wanted(): DesiredKeys {
    return this.#values;
  }

  protected override reportProblem({ cause }: Error): void {
    this.#onProblem(cause);
  }
}

interface Reporter {
  readonly node: string;
  /** Distinguishes the renderers of a node. */
  readonly identity: string;
  readonly log: Logger;
}

export class TrafficReports implements TrafficListener {
  readonly #client: EtcdClient;
  readonly #reporter: Reporter;
  readonly #stop = new AbortController();
  readonly #findings: RecordSet;
  readonly #routes: RecordSet;
  readonly #updater = new ScheduledTask(() => this.#publishRoutes(), { unref: true });
  #source: TrafficSource | undefined;
  #analyses: AnalysisFollower | undefined;
  #monitor: Pick<TrafficMonitor, 'readRecent'> | undefined;
  #answering: Promise<unknown> | undefined;
  #latest: { readonly table: RouteTable; readonly templates: readonly PublishedTemplate[] } | undefined;
  #counted: ReadonlySet<string> = new Set();
  #serviceCount = 0;
  #hasWarned = false;

  constructor(client: EtcdClient, reporter: Reporter) {
    this.#client = client;
    this.#reporter = reporter;
    this.#findings = new RecordSet(client, (cause) => this.#warn(cause));
    this.#routes = new RecordSet(client, (cause) => this.#warn(cause));
  }

  follow(source: TrafficSource, monitor: Pick<TrafficMonitor, 'readRecent' | 'routes' | 'tickSeconds'>): void {
    const { node, identity } = this.#reporter;
    const name = digest([node, identity]);
    this.#monitor = monitor;
    this.#source = source;
    const onLoad = (): void => this.#updater.runIn(0);
    this.#analyses = new AnalysisFollower(this.#client, {
      node,
      name,
      source,
      monitor,
      signal: this.#stop.signal,
      onLoad,
    });
  }

  /** `templates` must be the current reports. */
  updateRoutes(templates: readonly PublishedTemplate[]): void {
    const table = this.#source?.catalog?.routes.table;
    if (table === undefined) return;
    this.#latest = { table, templates };
    this.#answering ??= this.#answerQueries();
    this.#updater.runIn(this.#serviceCount * DELAY_MS_PER_SERVICE);
  }

  updateCounted(services: ReadonlySet<string>): void {
    this.#counted = services;
    this.#updater.runIn(this.#serviceCount * DELAY_MS_PER_SERVICE);
  }

  noteTick(routes: readonly WatchedRoute[]): void {
    this.#analyses?.count(routes);
  }

  updateFindings(findings: readonly LocalFinding[]): void {
    const { node, identity } = this.#reporter;
    this.#findings.update(
      findings.slice(0, FINDINGS_MAX).map(({ service, ...finding }) => {
        const key = formatFindingPrefix(service, finding.instance) + digest([node, identity, finding.route]);
        return [key, { node, ...finding }];
      }),
    );
  }

  /** With `leaveKeys`, the route states remain for a successor. Its findings start afresh. */
  async close(leaveKeys: boolean): Promise<void> {
    this.#stop.abort();
    await this.#updater.close();
    await Promise.all([this.#answering, this.#routes.close(leaveKeys), this.#findings.close()]);
  }

  #answerQueries(): Promise<unknown> {
    const { node, identity } = this.#reporter;
    const answer = ({ service }: RateQuery) => ({ node, windows: this.#monitor?.readRecent(service) ?? [] });
    const answering = answerRateQueries(this.#client, digest([node, identity]), answer, this.#stop.signal);
    return Promise.all([answering, this.#analyses?.run()]).catch((error) =>
      this.#stop.signal.aborted ? undefined : this.#warn(error),
    );
  }

  #publishRoutes(): void {
    const { node, identity } = this.#reporter;
    const latest = this.#latest;
    const verdicts = latest ? buildVerdicts(node, latest.table, latest.templates) : new Map<string, ServiceRoutes>();
    // A service behind a hand-written template has no routes.
    for (const service of this.#counted)
      verdicts.set(service, { node, routes: [], ...verdicts.get(service), isCounted: true });
    const name = digest([node, identity]);
    this.#serviceCount = verdicts.size;
    const flags = this.#analyses?.isReady && { analyzes: true };
    this.#routes.update(
      [...verdicts].map(([service, routes]) => [formatTrafficKey(service, 'routes', name), { ...routes, ...flags }]),
    );
  }

  /** The renderer itself reports an unreachable store. */
  #warn(cause: unknown): void {
    if (this.#hasWarned || isTransient(cause)) return;
    this.#hasWarned = true;
    const remedy = isDenial(cause) ? '; grant this renderer the load-balancer preset' : '';
    const fields = { error: toErrorMessage(cause), prefix: TRAFFIC_PREFIX };
    this.#reporter.log.warn(fields, `cannot publish route states and failing requests; routing continues${remedy}`);
  }
}
