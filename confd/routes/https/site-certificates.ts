/** Everything that a renderer does for HTTPS: it collects certificates, has them issued, and reports on them. */
import { join } from 'node:path';
import type { EtcdClient } from '../../../client/kv/api.ts';
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import type { Logger } from '../../../lib/log/log.ts';
import { type CertificateEntry, REPORTED_CERTIFICATES_MAX } from '../../../model/certificate-report.ts';
import { ACCOUNT_PATH, DEFAULT_GROUP, formatGroupPrefix } from '../../../model/certificates/record-keys.ts';
import type { Claim } from '../../../model/routes/claims.ts';
import { isPlaceholder } from '../../../model/routes/table.ts';
import { REPORTED_ITEMS_MAX, type RoutingReport } from '../../../model/routing-report.ts';
import type { SecretKeyFile } from '../../keys/secret-key-file.ts';
import { CertificateStore } from '../certificates/certificate-store.ts';
import { CertificateGroup } from '../certificates/group.ts';
import { CertificateReplica } from '../certificates/replica.ts';
import { ReplicaFiles } from '../certificates/replica-files.ts';
import type { HttpsSettings } from '../certificates/settings.ts';
import { IssuerCandidate } from '../issuer/candidate.ts';
import { type RoutedHost, usesDns } from '../issuer/view.ts';
import { CertificateMonitor, type ServingProxy } from './monitor.ts';

/** Polling notices renewals behind symbolic links, and lets the certificates of one interval share a reload. */
export const SCAN_INTERVAL_MS = 5_000;
const REVIEW_DELAY_MS = 100;

const DEFAULT_SETTINGS: HttpsSettings = { group: DEFAULT_GROUP, needsStore: false, mutedDomains: [], acme: undefined };

export interface HttpsOptions {
  readonly https?: HttpsSettings;
  readonly certificateDir?: string | undefined;
  /** Without it, the store's certificates cannot be read. */
  readonly sharing?:
    | { readonly client: EtcdClient; readonly keyFile: SecretKeyFile; readonly node: string }
    | undefined;
  /** Set if nothing may be written. */
  readonly isPreview?: boolean;
  /** Set if the renderer exits after one render, and so neither issues nor repairs. */
  readonly isOneTime?: boolean;
}

export interface HttpsListener {
  /** Called when the templates must be rendered again. */
  onChange(): void;
  onReport(): void;
  /** Whether the proxy has been seen with the current routes of the host. Undefined if it is not probed. */
  isServed: ((host: string) => boolean) | undefined;
}

/** The proxies answer the challenges for all hosts in these domains themselves (RFC 8555, section 8.1). */
export interface Challenge {
  readonly domains: readonly string[];
  /** Empty until the group has an account. */
  readonly thumbprint: string;
}

export interface SiteCertificateReport {
  readonly entries: readonly CertificateEntry[];
  readonly problems: readonly string[];
}

export class SiteCertificates {
  readonly store: CertificateStore;
  readonly #options: HttpsOptions;
  readonly #settings: HttpsSettings;
  readonly #log: Logger;
  readonly #listener: HttpsListener;
  readonly #files: ReplicaFiles;
  readonly #monitor: CertificateMonitor;
  readonly #scanner = new ScheduledTask(() => this.#rescan(), { unref: true });
  readonly #reviewer = new ScheduledTask(() => this.#review(), { unref: true });
  #replica: CertificateReplica | undefined;
  #group: CertificateGroup | undefined;
  #candidate: IssuerCandidate | undefined;
  #proxy: ServingProxy | undefined;
  /** The service of each routed host, or '' if the host has no instances. Undefined until the routes are known. */
  #services: ReadonlyMap<string, string> | undefined;
  #routedHosts: ReadonlyMap<string, RoutedHost> | undefined;
  #thumbprint = '';
  /** The hosts for which the proxy has been seen with {@link #thumbprint}. */
  readonly #answering = new Set<string>();

  constructor(stateDir: string, options: HttpsOptions, log: Logger, listener: HttpsListener) {
    const { https: settings = DEFAULT_SETTINGS, certificateDir: source, isPreview = false } = options;
    this.#options = options;
    this.#settings = settings;
    this.#log = log;
    this.#listener = listener;
    this.store = new CertificateStore({ source, copies: join(stateDir, 'certificates') }, isPreview);
    this.#files = new ReplicaFiles(stateDir, settings.group);
    this.#monitor = new CertificateMonitor({
      settings,
      log,
      store: this.store,
      hasDirectory: source !== undefined,
      isProbing: listener.isServed !== undefined,
      onProbe: () => this.requestReview(),
    });
  }

  get challenge(): Challenge | undefined {
    return this.#settings.acme && { domains: this.#settings.acme.domains, thumbprint: this.#thumbprint };
  }

  get status(): SiteCertificateReport {
    return this.#monitor;
  }

  get report(): Pick<RoutingReport, 'certificates' | 'certificateProblems'> {
    const { entries, problems } = this.#monitor;
    return {
      certificateProblems: problems.slice(0, REPORTED_ITEMS_MAX),
      certificates: {
        group: this.#settings.group,
        access: this.#group?.access ?? 'no-key-file',
        isIssuer: this.#candidate?.isIssuer || undefined,
        entries: entries.slice(0, REPORTED_CERTIFICATES_MAX),
        omitted: Math.max(0, entries.length - REPORTED_CERTIFICATES_MAX),
      },
    };
  }

  /** Never rejects. */
  async start(): Promise<void> {
    const { sharing, isPreview = false, isOneTime = false } = this.#options;
    const [saved] = await Promise.all([this.#files.load(), this.store.load()]);
    const replica = new CertificateReplica(saved, (path, record) => isPreview || this.#files.save(path, record));
    this.#replica = replica;
    if (sharing !== undefined) {
      const isReadOnly = isPreview || isOneTime;
      const onChange = (): void => this.#handleRecords();
      this.#group = new CertificateGroup(this.#settings.group, replica, { ...sharing, isReadOnly, onChange });
      await this.#group.start();
      if (!isReadOnly)
        this.#candidate = new IssuerCandidate({
          ...sharing,
          settings: this.#settings.acme,
          group: this.#group,
          log: this.#log,
          readHosts: () => this.#routedHosts,
          answersChallenge: (host) => this.#answersChallenge(host),
        });
    }
    await this.#scan();
  }

  setProxy(proxy: ServingProxy): void {
    this.#proxy = proxy;
  }

  /** `claims` are the served routes, sorted by host and path. */
  setRoutes(claims: readonly Claim[]): void {
    const services = new Map<string, string>();
    for (const claim of claims) {
      const { route, service, instances } = claim;
      if (route.host === '' || services.get(route.host)) continue;
      services.set(route.host, instances.length === 0 || isPlaceholder(claim) ? '' : service);
    }
    const before = this.#services;
    if (before?.size === services.size && [...services].every(([host, name]) => before.get(host) === name)) return;
    this.#services = services;
    for (const host of this.#answering) if (!services.has(host)) this.#answering.delete(host);
    this.#updateHosts();
    // The report that announces a route must not suggest that its host has a certificate.
    this.#review();
  }

  requestReview(): void {
    this.#reviewer.runIn(REVIEW_DELAY_MS);
    this.#candidate?.update();
  }

  async close(): Promise<void> {
    await Promise.all([this.#scanner.close(), this.#reviewer.close()]);
    await Promise.all([this.#candidate?.close(), this.#monitor.close(), this.#group?.close()]);
    await this.#files.close();
  }

  #answersChallenge(host: string): boolean {
    if (!this.#proxy?.answersChallenges || this.#thumbprint !== this.#readThumbprint()) return false;
    if (this.#listener.isServed?.(host) ?? true) this.#answering.add(host);
    return this.#answering.has(host);
  }

  #readThumbprint(): string {
    return this.#replica?.read(ACCOUNT_PATH)?.current?.thumbprint ?? '';
  }

  #handleRecords(): void {
    // Until the first scan, there is nothing to update.
    if (this.#services === undefined) return;
    if (this.#settings.acme && this.#readThumbprint() !== this.#thumbprint) this.#scanner.runIn(0);
    this.#candidate?.update();
  }

  async #rescan(): Promise<void> {
    const describe = (): string => JSON.stringify([this.store.summary, this.challenge]);
    const before = describe();
    await this.#scan();
    if (describe() !== before) this.#listener.onChange();
  }

  async #scan(): Promise<void> {
    const replica = this.#replica!;
    this.#group?.refreshKeys();
    await this.store.update(replica.listCertificates(), this.#proxy?.checkCertificates);
    if (this.#thumbprint !== this.#readThumbprint()) this.#answering.clear();
    this.#thumbprint = this.#readThumbprint();
    if (this.#services !== undefined) {
      const hosts = [...this.#services.keys()];
      const inUse = new Set(hosts.map((host) => this.store.copies.get(this.store.find(host) ?? '')?.path));
      replica.expire(Date.now(), (path) => inUse.has(path));
      this.#group?.requestRepair();
      this.#updateHosts();
    }
    this.#review();
    this.#scanner.runIn(SCAN_INTERVAL_MS);
  }

  #updateHosts(): void {
    if (this.#candidate === undefined) return;
    const active = [...(this.#services ?? [])].filter(([, service]) => service !== '');
    this.#routedHosts = new Map(
      active.map(([host, service]) => [host, { service, external: this.store.listExternal(host) }]),
    );
    this.#candidate.update();
  }

  #review(): void {
    const before = JSON.stringify(this.report);
    const hosts = new Map([...(this.#services ?? [])].map(([host, service]) => [host, service !== '']));
    this.#monitor.update({ hosts, proxy: this.#proxy, candidate: this.#candidate, problems: this.#listProblems() });
    if (JSON.stringify(this.report) !== before) this.#listener.onReport();
  }

  #listProblems(): string[] {
    const { group, needsStore, acme } = this.#settings;
    const keyFile = this.#options.sharing?.keyFile;
    const isDenied = this.#group?.access === 'denied' && (needsStore || this.#replica!.listCertificates().size > 0);
    const usesHttp = acme?.domains.some((domain) => !usesDns(domain, acme));
    const lacksRule = usesHttp && this.#services !== undefined && !this.#proxy?.answersChallenges;
    return [
      isDenied &&
        `cannot read ${formatGroupPrefix(group)}: permission denied; grant this renderer the load-balancer preset`,
      lacksRule && 'the template does not answer challenges; --acme-email needs the built-in template of --proxy',
      this.#files.problem,
      ...(this.#candidate?.problems ?? []),
      ...(keyFile?.problem ? [keyFile.problem] : (this.#group?.problems ?? [])),
      ...this.store.problems,
    ].filter((problem) => typeof problem === 'string');
  }
}
