/** A renderer with the real replica, issuer, driver and ACME client. Its state directory and its clock outlive a kill. */
import { CertificateReplica } from '../../../../confd/routes/certificates/replica.ts';
import { LETS_ENCRYPT_LIMITS } from '../../../../confd/routes/certificates/settings.ts';
import { IssuerDriver } from '../../../../confd/routes/issuer/driver.ts';
import { Issuer } from '../../../../confd/routes/issuer/issuer.ts';
import type { RoutedHost } from '../../../../confd/routes/issuer/view.ts';
import { AcmeClient } from '../../../../lib/acme/client.ts';
import { ScheduledTask } from '../../../../lib/async/scheduled-task.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { getRecordName, isPathOf, type RecordPath } from '../../../../model/certificates/record-keys.ts';
import { type GroupRecord, isRecordOfKind, type StoredCertificate } from '../../../../model/certificates/records.ts';
import { Process } from '../../outages/platform/scheduler.ts';
import type { Authority } from './authority.ts';
import { parseCertificate } from './certificates.ts';
import type { Context, Term } from './context.ts';
import { type Gateway, SIGNER } from './gateway.ts';
import { DNS_DOMAINS, DOMAINS, listNames, type Routes } from './routes.ts';
import type { Store } from './store.ts';
import { type LinkFaults, StoreLink } from './store-link.ts';
import { now, SECOND_MS } from './time.ts';
import type { Zone } from './zone.ts';

export interface Surroundings {
  readonly context: Context;
  readonly store: Store;
  readonly gateway: Gateway;
  readonly routes: Routes;
  readonly zone: Zone;
  readonly authority: Authority;
  listUnready(): readonly string[];
  /** Called when the outcome of the election may have changed. */
  review(): void;
  resign(renderer: Renderer): void;
}

interface Run {
  readonly process: Process;
  readonly replica: CertificateReplica;
  readonly link: StoreLink;
  readonly scanner: ScheduledTask;
  readonly startMs: number;
}

export class Renderer {
  readonly node: string;
  readonly faults: LinkFaults = { cut: 0, slow: 0, lossy: 0 };
  clockErrorMs = 0;
  readonly #world: Surroundings;
  readonly #saved = new Map<RecordPath, GroupRecord>();
  #process: Process | undefined;
  #run: Run | undefined;
  #office: { readonly term: Term; readonly driver: IssuerDriver; readonly stop: AbortController } | undefined;
  #hosts: Map<string, RoutedHost> | undefined;

  constructor(node: string, world: Surroundings) {
    this.node = node;
    this.#world = world;
  }

  get isAlive(): boolean {
    return this.#process !== undefined;
  }

  get isIssuer(): boolean {
    return this.#office !== undefined;
  }

  get listedMs(): number {
    return this.#run?.link.listedMs ?? Number.POSITIVE_INFINITY;
  }

  /** Whether the renderer has been running, with a sound connection to the store, for this long. */
  isInSync(durationMs: number): boolean {
    const { cut, slow, lossy } = this.faults;
    return this.#run !== undefined && Math.max(this.#run.startMs, cut, slow, lossy) + durationMs <= now();
  }

  findCertificate(path: RecordPath): StoredCertificate | undefined {
    const record = this.#saved.get(path);
    return record && isRecordOfKind(record, 'acme', 'imported') ? record.content.current : undefined;
  }

  listImported(host: string): StoredCertificate[] {
    return listNames(host).flatMap((name) => this.findCertificate(`imported/${name}`) ?? []);
  }

  start(): void {
    const { context, store } = this.#world;
    const process = new Process(this.node);
    this.#process = process;
    process.schedule(0, () => {
      context.note(this.node, 'starts');
      const replica = new CertificateReplica([...this.#saved.values()], (path, record) => this.#save(path, record));
      const scanner = new ScheduledTask(() => this.#scan());
      const link = new StoreLink(context, store, replica, this.faults, ({ isList }) => {
        if (isList) this.#world.review();
        scanner.runIn(5 * SECOND_MS);
        this.#office?.driver.wake();
      });
      this.#run = { process, replica, link, scanner, startMs: now() };
      scanner.runIn(0);
    });
  }

  kill({ losesReplica = false } = {}): void {
    const { context } = this.#world;
    context.note(this.node, losesReplica ? 'is killed, and loses its replica' : 'is killed');
    this.#process?.kill();
    if (this.#office !== undefined) this.#office.term.endMs = now();
    this.#process = this.#run = this.#office = this.#hosts = undefined;
    if (!losesReplica) return;
    this.#saved.clear();
    context.report('replicaLost', this.node);
  }

  updateHosts(): void {
    if (this.#hosts === undefined) return;
    this.#hosts = undefined;
    this.#run?.process.schedule(0, () => this.#office?.driver.wake());
  }

  setElected(isElected: boolean): void {
    this.#run?.process.schedule(0, () => {
      if (isElected === this.isIssuer) return;
      this.#world.context.note(this.node, isElected ? 'is the issuer' : 'is no longer the issuer');
      if (isElected) this.#beginTerm();
      else this.#endTerm();
    });
  }

  #save(path: RecordPath, record: GroupRecord | undefined): void {
    if (record === undefined) this.#saved.delete(path);
    else this.#saved.set(path, record);
    if (isPathOf(path, 'imported')) this.updateHosts();
    this.#world.context.report('kept', this.node, path, record);
  }

  /** A real renderer scans every few seconds, which would take most of the simulation's time. */
  #scan(): void {
    const { replica, link, scanner } = this.#run!;
    replica.expire(Date.now(), (path) => isPathOf(path, 'acme') && this.#world.routes.all.has(getRecordName(path)));
    link.requestRepair();
    scanner.runIn(this.#world.context.profile.lifetimeMs / 50);
  }

  #beginTerm(): void {
    const { context, gateway, authority } = this.#world;
    const { replica, link } = this.#run!;
    const { hasLimits, skipsCheck, hasHook } = context.profile;
    const term = { node: this.node, endMs: Number.POSITIVE_INFINITY, hasConnected: false };
    const stop = new AbortController();
    const account = { directory: authority.directory, email: 'ops@example.com' };
    const limits = hasLimits ? LETS_ENCRYPT_LIMITS : {};
    const dnsDomains = hasHook ? DNS_DOMAINS : [];
    const settings = { ...account, domains: DOMAINS, dnsDomains, caFile: undefined, skipsCheck, limits };
    const createSecrets = () => ({ id: `v${context.createId()}`, key: `key${context.createId()}` });
    const options = { ...account, accountKey: '', userAgent: 'simulation', signal: stop.signal };
    const write = (fields: object, message: string) => context.note(this.node, `${message} ${JSON.stringify(fields)}`);
    const driver = new IssuerDriver(new Issuer({ settings, replica, phase: 0.3, createSecrets }), {
      authority: new AcmeClient(options, { transport: gateway.connect(authority, term), signer: SIGNER }),
      dns: this.#world.zone.connect(term),
      log: { debug() {}, info: write, warn: write, error: write },
      readHosts: () => {
        context.report('round', term);
        term.hasConnected = driver.nowMs > now() / 2;
        if (driver.issuer.isStalled(driver.nowMs)) this.#world.resign(this);
        return this.#readHosts();
      },
      listUnready: () => this.#world.listUnready(),
      commit: (changes) => link.commit(changes),
      check: (host) => this.#check(host),
      parseCertificate: (text) => parseCertificate(text, authority.issued),
    });
    this.#office = { term, driver, stop };
    driver.wake();
  }

  #endTerm(): void {
    const { term, driver, stop } = this.#office!;
    this.#office = undefined;
    term.endMs = now();
    void driver.close();
    stop.abort();
  }

  #readHosts(): ReadonlyMap<string, RoutedHost> {
    this.#hosts ??= new Map(
      [...this.#world.routes.all].map(([host, { service }]) => [host, { service, external: this.listImported(host) }]),
    );
    return this.#hosts;
  }

  /** A hostile service wins every race: it answers faster than an honest one, or holds its slot until the timeout. */
  async #check(host: string): Promise<string | undefined> {
    const { isHostile = false, isReachable = true } = this.#world.routes.all.get(host) ?? {};
    if (isHostile) await sleep(isReachable ? 5 : 5 * SECOND_MS);
    else await sleep(500);
    return isReachable ? undefined : 'no response';
  }
}
