/** A store, a renderer that runs a real proxy, and services that describe the requests they receive. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer, request as httpRequest, type IncomingHttpHeaders, type Server } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { expect, vi } from 'vitest';
import { WebSocketServer } from 'ws';
import { Client } from '../../../client/etcd/client.ts';
import { put } from '../../../client/kv/txn.ts';
import type { ProxyName } from '../../../confd/proxies/proxies.ts';
import { PUBLISHED_PREFIX, type PublishedTemplate, parsePublishedTemplate } from '../../../model/renderer-report.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { OWNERS_PREFIX } from '../../../model/routes/owner-record.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { COMPILE_CACHE_ENV, rosterMain } from '../../support/roster.ts';
import { CTL_TIMEOUT_FLAGS, WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';

export interface Reply {
  readonly status: number;
  readonly service?: string;
  readonly port?: number;
  readonly url?: string;
  readonly headers?: IncomingHttpHeaders;
}

export type Fields = Readonly<Record<string, unknown>>;

export type Store = Pick<EmbeddedStore, 'endpoint'>;

const POLLING = { interval: 20, timeout: WAIT_TIMEOUT_MS };

export const eventually = <T>(read: () => T) => expect.poll(read, POLLING);

/** Unlike {@link eventually}, this also works in concurrent tests. */
export const until = <T>(assertion: () => T | Promise<T>, interval = POLLING.interval): Promise<T> =>
  vi.waitFor(assertion, { ...POLLING, interval });

export class Balancer {
  readonly proxy: ProxyName;
  directory!: string;
  httpPort!: number;
  httpsPort!: number;
  client!: Client;
  store!: Store;
  log = '';
  /** Additional environment variables for the next renderer. */
  environment: NodeJS.ProcessEnv = {};
  /** The command that the next renderer is started through. */
  launcher: readonly string[] = [];
  readonly #program: string | undefined;
  readonly #name: string;
  #renderer: ChildProcess | undefined;
  readonly #servers: Server[] = [];
  readonly #portsByService = new Map<string, number>();
  #generation = 0;
  #storePort: number | undefined;
  #ownStore: EmbeddedStore | undefined;

  /** `program` is the path to an executable that replaces the proxy in PATH. */
  constructor(proxy: ProxyName, program?: string, name: string = proxy) {
    this.#name = name;
    this.proxy = proxy;
    this.#program = program;
  }

  get renderer(): ChildProcess | undefined {
    return this.#renderer;
  }

  get certificateDir(): string {
    return join(this.directory, 'certificates');
  }

  /** Takes effect only as `--confdir`. */
  get confDir(): string {
    return join(this.directory, 'confd');
  }

  /** `name` is a path in `routes.d`, without the extension. */
  async writeInclude(name: string, text: string): Promise<void> {
    const path = join(this.confDir, 'templates/routes.d', `${name}.conf`);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, text);
  }

  /** Several balancers can share a store, which the caller then stops. */
  async open(shared?: Store): Promise<void> {
    this.directory = await mkdtemp(join(tmpdir(), 'roster-routes-'));
    await mkdir(this.certificateDir);
    await mkdir(join(this.directory, 'bin'));
    if (this.#program !== undefined) await symlink(this.#program, join(this.directory, 'bin', this.proxy));
    [this.httpPort, this.httpsPort] = [await freePort(), await freePort()];
    this.store = shared ?? (await this.startStore());
    // Concurrent tests start many processes at once.
    this.client = new Client({ endpoints: [this.store.endpoint], dialTimeoutMs: 60_000, timeoutMs: 60_000 });
  }

  /** After {@link stopStore}, the store returns with the same port and data. */
  async startStore(): Promise<Store> {
    this.#storePort ??= await freePort();
    this.#ownStore = await startEmbedded({}, { port: this.#storePort, dataDir: join(this.directory, 'store') });
    return this.#ownStore;
  }

  async stopStore(): Promise<void> {
    await this.#ownStore?.stop();
    this.#ownStore = undefined;
  }

  /** Restarts the renderer and its proxy. Unless `keepState` is set, they remember nothing. */
  async start(flags: readonly string[] = [], keepState = false): Promise<void> {
    await this.stopRenderer();
    if (!keepState) await rm(join(this.directory, 'state'), { recursive: true, force: true });
    this.launch(flags);
    await this.applied();
  }

  /** Leaves the proxy running. */
  async killRenderer(): Promise<void> {
    this.#renderer!.kill('SIGKILL');
    await once(this.#renderer!, 'exit');
  }

  launch(flags: readonly string[]): void {
    const settings = {
      proxy: this.proxy,
      node: this.store.endpoint,
      'node-name': this.#name,
      'state-dir': join(this.directory, 'state'),
      'proxy-http-port': this.httpPort,
      'proxy-https-port': this.httpsPort,
      'allow-loopback': true,
      ...(this.proxy !== 'caddy' && { 'certificate-dir': this.certificateDir }),
    };
    const args = ['confd', ...Object.entries(settings).map(([name, value]) => `--${name}=${value}`), ...flags];
    const PATH = `${join(this.directory, 'bin')}${delimiter}${process.env.PATH}`;
    // Caddy keeps its CA under HOME. The dead proxy keeps it from contacting a public one.
    const env = {
      PATH,
      HOME: this.directory,
      HTTPS_PROXY: 'http://127.0.0.1:1',
      TMPDIR: tmpdir(),
      ...COMPILE_CACHE_ENV,
      ...this.environment,
    };
    const [program, ...words] = [...this.launcher, process.execPath, rosterMain, ...args];
    this.#renderer = spawn(program!, words, { env, stdio: ['ignore', 'pipe', 'pipe'] });
    this.#renderer.stdout!.resume();
    this.#renderer.stderr!.on('data', (chunk) => {
      this.log = `${this.log}${chunk}`.slice(-100_000);
    });
  }

  /** Starts another instance's server, and returns its port. */
  async listen(service: string): Promise<number> {
    const server = createServer(({ url, headers, socket }, response) => {
      response.setHeader('set-cookie', 'c'.repeat(6_000));
      response.end(JSON.stringify({ service, port: socket.localPort, url, headers, peer: socket.remotePort }));
    });
    new WebSocketServer({ server }).on('connection', (socket, { url }) => {
      socket.on('message', (message: Buffer) => socket.send(`${service} ${url} ${message.toString()}`));
    });
    this.#servers.push(server.listen(0, '127.0.0.1'));
    await once(server, 'listening');
    return (server.address() as AddressInfo).port;
  }

  /** Returns the record of an instance that uses the service's shared server. */
  async describe(service: string, routes: unknown, fields: Fields = {}): Promise<string> {
    if (!this.#portsByService.has(service)) this.#portsByService.set(service, await this.listen(service));
    return JSON.stringify({ ip: '127.0.0.1', port: this.#portsByService.get(service), routes, ...fields });
  }

  /** `key` is `<service>/<id>`. */
  async register(key: string, routes: readonly string[], fields: Fields = {}): Promise<void> {
    await this.client.put(`/catalog/${key}`, await this.describe(key.split('/')[0]!, routes, fields));
  }

  /** Keyed like {@link register}. */
  async putAll(records: readonly (readonly [key: string, value: string])[]): Promise<void> {
    for (let at = 0; at < records.length; at += 50) {
      const batch = records.slice(at, at + 50);
      await this.client.txn({ success: batch.map(([key, value]) => put(`/catalog/${key}`, Buffer.from(value))) });
    }
  }

  async clear(): Promise<void> {
    await this.stopRenderer();
    for (const prefix of ['/catalog/', OWNERS_PREFIX]) await this.client.delete(prefix, { prefix: true });
  }

  /** Waits until the renderer confirms that the proxy serves everything that was written before. */
  async applied(): Promise<void> {
    // A truncated report lists the services that changed last, or that were listed last.
    const name = `zz-${this.#name}-${++this.#generation}`;
    await this.client.put(`/catalog/${name}/1`, JSON.stringify({ ip: '10.0.0.1', port: 80 }));
    const describeState = async (): Promise<unknown> => {
      const { state, error, services, reloadConfirmed } = (await this.readReport()) ?? {};
      return (
        (state === 'ok' && reloadConfirmed && Boolean(services?.[name]?.json)) ||
        `${state} ${error}\n${this.log.slice(-3_000)}`
      );
    };
    await until(async () => expect(await describeState()).toBe(true));
  }

  /** Returns what `rosterctl` prints. Its default timeouts are too short next to the other tests. */
  async ctl(...args: string[]): Promise<string> {
    const { stdout, stderr } = await rosterctl(['--endpoints', this.store.endpoint, ...CTL_TIMEOUT_FLAGS, ...args]);
    if (stdout === '') throw new Error(`rosterctl ${args.join(' ')} printed nothing: ${stderr}`);
    return stdout;
  }

  /** Returns what `route list URL` says, in the form of a reply. Hosts and paths are read as `fetch` sends them. */
  async predict(host: string, url: string): Promise<Pick<Reply, 'status' | 'service'>> {
    const { answers, doubt } = JSON.parse(await this.ctl('route', 'list', '-w', 'json', `http://${host}${url}`));
    expect([answers.length, doubt]).toEqual([1, undefined]);
    const [{ status = 200, service }] = answers;
    return { status, ...(status === 200 && { service }) };
  }

  async readReport(): Promise<PublishedTemplate | undefined> {
    const { kvs } = await this.client.getPrefix(`${PUBLISHED_PREFIX}${this.#name}/`);
    return kvs[0] && parsePublishedTemplate(Buffer.from(kvs[0].value).toString());
  }

  async readFile(): Promise<string> {
    return readFile((await this.readReport())!.dest!, 'utf8');
  }

  /** Sends `url` unchanged, on a new connection. With `ca`, uses HTTPS. */
  fetch(host: string, url = '/', options: RequestOptions = {}): Promise<Reply> {
    const isTls = options.ca !== undefined;
    const target = { host: '127.0.0.1', port: isTls ? this.httpsPort : this.httpPort, path: url, agent: false };
    const all = { ...target, ...options, servername: host, headers: { host, ...options.headers } };
    return new Promise((resolve, reject) => {
      const call = (isTls ? httpsRequest : httpRequest)(all, (response) => {
        const status = response.statusCode!;
        const toReply = (chunks: Buffer[]) => ({
          status,
          ...(status === 200 && JSON.parse(Buffer.concat(chunks).toString())),
        });
        response.toArray().then(toReply).then(resolve, reject);
      });
      call.on('error', reject).end();
    });
  }

  /** Returns the name of the service that answered, or else the status. */
  async ask(host: string, url = '/', options: RequestOptions = {}): Promise<string | number> {
    const { service, status } = await this.fetch(host, url, options);
    return service ?? status;
  }

  async close(): Promise<void> {
    await this.stopRenderer();
    for (const server of this.#servers) server.close().closeAllConnections();
    this.client?.close();
    await this.stopStore();
    await rm(this.directory, { recursive: true, force: true });
  }

  async stopRenderer(): Promise<void> {
    if (this.#renderer?.kill()) await once(this.#renderer, 'exit');
    this.#renderer = undefined;
  }
}
