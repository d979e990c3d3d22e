/** Runs one proxy build with the instances, routes, includes and certificates that the contract's rows declare. */
import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ProxyName } from '../../../confd/proxies/proxies.ts';
import { listProcesses, type ProcessInfo } from '../../../lib/process/process-table.ts';
import { type Delivery, Instance } from './application.ts';
import { Balancer } from './balancer.ts';
import type { Build } from './builds.ts';
import { FarHost } from './far-host.ts';
import { Visitor } from './visitor.ts';

export const DOMAIN = 'contract.localhost';

const SHORT_TIMEOUTS: Partial<Record<ProxyName, string>> = {
  nginx: 'proxy_read_timeout 1s;\n',
  haproxy: 'timeout server 1s\n',
};

/** Rows with the same profile share a renderer. `spare` has default settings too, but few routes, so it reloads quickly. */
export type Profile = 'default' | 'spare' | 'customized';

export interface Needs {
  readonly profile?: Profile;
  /** Defaults to 1. */
  readonly instances?: number;
  /** Defaults to the row's host. */
  readonly routes?: (host: string) => string[];
  /** Adds an instance at its own address, which {@link Site.loseHost} cuts off. */
  readonly hasLosableHost?: boolean;
  /** Shortens the response timeout to one second. */
  readonly hasShortTimeout?: boolean;
  /** The host's include file. */
  readonly include?: Partial<Record<ProxyName, string>>;
}

/** A row's own host, and its instances, which run on a {@link FarHost}. */
export class Site extends Visitor {
  readonly instances: Instance[] = [];
  losableInstance: Instance | undefined;
  loseHost!: () => void;

  get allInstances(): Instance[] {
    return [...this.instances, ...(this.losableInstance ? [this.losableInstance] : [])];
  }

  get service(): string {
    return this.host.split('.')[0]!;
  }

  listDeliveries(url: string): Delivery[] {
    return this.instances.flatMap(({ deliveries }) => deliveries).filter(({ request }) => request.url === url);
  }
}

export class Rig {
  readonly build: Build;
  readonly balancer: Balancer;
  /** The lines that the current renderer has written to stdout and stderr. */
  output: string[] = [];
  /** The renderer's TMPDIR. */
  tempDir!: string;
  readonly #rows: readonly Needs[];
  readonly #sites = new Map<Needs, Site>();
  readonly #usedSites: Site[] = [];
  #profile: Profile | undefined;
  #farHost: FarHost | undefined;

  constructor(build: Build, rows: readonly Needs[]) {
    this.build = build;
    this.balancer = new Balancer(build.proxy, build.program);
    this.#rows = rows;
  }

  get dataHome(): string {
    return join(this.balancer.directory, 'data-home');
  }

  async open(certificates: ReadonlyMap<string, string>): Promise<void> {
    await this.balancer.open();
    this.tempDir = await mkdtemp(join(tmpdir(), 'roster-tmp-'));
    // nginx's workers drop their privileges.
    await chmod(this.tempDir, 0o711);
    for (const [name, pem] of certificates) await writeFile(join(this.balancer.certificateDir, `${name}.pem`), pem);
  }

  /** Starts a renderer for all rows of this row's profile, unless one is running. */
  async prepare(row: Needs): Promise<Site> {
    const { profile = 'default' } = row;
    const { renderer } = this.balancer;
    const isRunning = renderer?.exitCode === null && renderer.signalCode === null;
    if (profile !== this.#profile || !isRunning || !this.#sites.has(row)) await this.#start(profile);
    const site = this.#sites.get(row)!;
    // A retry needs unused instances.
    this.#sites.delete(row);
    this.#usedSites.push(site);
    return site;
  }

  /** The proxy's master and workers. */
  listProxyProcesses(): ProcessInfo[] {
    const all = listProcesses();
    const children = all.filter(({ parent }) => parent === this.balancer.renderer!.pid);
    return [...children, ...all.filter(({ parent }) => children.some(({ pid }) => pid === parent))];
  }

  async close(): Promise<void> {
    this.#closeSites();
    await this.balancer.close();
    await this.#farHost?.close();
    await rm(this.tempDir, { recursive: true, force: true });
  }

  async #start(profile: Profile): Promise<void> {
    const { balancer } = this;
    // Open requests would delay the renderer's graceful stop.
    this.#closeSites();
    await balancer.clear();
    this.#farHost ??= await FarHost.start();
    const farHost = this.#farHost;
    const startInstance = async (address: string) => Instance.start(await farHost.listen(address));
    await rm(join(balancer.directory, 'state'), { recursive: true, force: true });
    const confDir = join(balancer.directory, 'conf');
    const includeDir = join(confDir, 'templates', 'routes.d');
    await mkdir(includeDir, { recursive: true });

    const records: [string, string][] = [];
    for (const [index, row] of this.#rows.entries()) {
      if ((row.profile ?? 'default') !== profile) continue;
      const site = new Site(balancer, `row${index}.${DOMAIN}`);
      this.#sites.set(row, site);
      while (site.instances.length < (row.instances ?? 1)) site.instances.push(await startInstance(farHost.address));
      if (row.hasLosableHost) {
        const address = farHost.addAddress();
        site.losableInstance = await startInstance(address);
        site.loseHost = () => farHost.lose(address);
      }
      const routes = row.routes?.(site.host) ?? [site.host];
      for (const [id, { ip, port }] of site.allInstances.entries()) {
        // Split, because the number of routes per instance is limited.
        for (let at = 0; at < routes.length; at += 16) {
          const record = JSON.stringify({ ip, port, routes: routes.slice(at, at + 16) });
          records.push([`${site.service}${at === 0 ? '' : `-${at}`}/instance${id}`, record]);
        }
      }
      const include = (row.hasShortTimeout ? SHORT_TIMEOUTS : row.include)?.[balancer.proxy];
      if (include !== undefined) await writeFile(join(includeDir, `${site.host}.conf`), include);
    }
    await balancer.putAll(records);

    const oldWorkerFlags = balancer.proxy === 'caddy' ? [] : ['--proxy-old-worker-timeout', '2s'];
    const flags = { default: ['--confdir', confDir], spare: [], customized: ['--no-access-log', ...oldWorkerFlags] };
    balancer.environment = { TMPDIR: this.tempDir, ...(profile === 'customized' && { XDG_DATA_HOME: this.dataHome }) };
    balancer.log = '';
    balancer.launch(flags[profile]);
    const renderer = balancer.renderer!;
    const output: string[] = [];
    this.output = output;
    for (const input of [renderer.stdout!, renderer.stderr!])
      createInterface({ input }).on('line', (line) => output.push(line));
    const failOnExit = async (): Promise<never> => {
      await once(renderer, 'close');
      throw new Error(`the renderer exited: ${balancer.log}`);
    };
    await Promise.race([balancer.applied(), failOnExit()]);
    this.#profile = profile;
  }

  #closeSites(): void {
    for (const site of [...this.#sites.values(), ...this.#usedSites.splice(0)])
      for (const instance of site.allInstances) instance.crash();
    this.#sites.clear();
  }
}
