/** Runs one proxy build with the instances, routes, includes and certificates that the contract's rows declare. */
import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ProxyName } from '../../../confd/proxies/proxies.ts';
import { listProcesses, type ProcessInfo } from '../../../lib/process/process-table.ts';
import { type Delivery, Instance, LosableHost } from './application.ts';
import { Balancer } from './balancer.ts';
import type { Build } from './builds.ts';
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
  /** Adds a {@link LosableHost} to the instances. */
  readonly hasLosableHost?: boolean;
  /** Shortens the response timeout to one second. */
  readonly hasShortTimeout?: boolean;
}

/** A row's own host and instances. */
export class Site extends Visitor {
  readonly instances: Instance[] = [];
  losableHost: LosableHost | undefined;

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
    await this.#closeSites();
    await this.balancer.close();
    await rm(this.tempDir, { recursive: true, force: true });
  }

  async #start(profile: Profile): Promise<void> {
    const { balancer } = this;
    // Open requests would delay the renderer's graceful stop.
    await this.#closeSites();
    await balancer.clear();
    await rm(join(balancer.directory, 'state'), { recursive: true, force: true });
    const confDir = join(balancer.directory, 'conf');
    const includeDir = join(confDir, 'templates', 'routes.d');
    await mkdir(includeDir, { recursive: true });

    const records: [string, string][] = [];
    for (const [index, row] of this.#rows.entries()) {
      if ((row.profile ?? 'default') !== profile) continue;
      const site = new Site(balancer, `row${index}.${DOMAIN}`);
      this.#sites.set(row, site);
      while (site.instances.length < (row.instances ?? 1)) site.instances.push(await Instance.start());
      if (row.hasLosableHost) site.losableHost = await LosableHost.start();
      const routes = row.routes?.(site.host) ?? [site.host];
      for (const [id, { port }] of [...site.instances, ...(site.losableHost ? [site.losableHost] : [])].entries()) {
        // Split, because the number of routes per instance is limited.
        for (let at = 0; at < routes.length; at += 16) {
          const record = JSON.stringify({ ip: '127.0.0.1', port, routes: routes.slice(at, at + 16) });
          records.push([`${site.service}${at === 0 ? '' : `-${at}`}/instance${id}`, record]);
        }
      }
      if (row.hasShortTimeout) await writeFile(join(includeDir, `${site.host}.conf`), SHORT_TIMEOUTS[balancer.proxy]!);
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

  async #closeSites(): Promise<void> {
    for (const site of [...this.#sites.values(), ...this.#usedSites.splice(0)]) {
      for (const instance of site.instances) instance.crash();
      await site.losableHost?.close();
    }
    this.#sites.clear();
  }
}
