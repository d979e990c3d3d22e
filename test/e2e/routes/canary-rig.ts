/** A service with three instances behind two load balancers, and the clients that send it requests. */
import { once } from 'node:events';
import { type Agent, createServer, get, type IncomingMessage, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { AnalysisRun } from '../../../client/analysis/analysis-run.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { formatAnalysisKey, formatReportsPrefix } from '../../../model/traffic/analysis-records.ts';
import { type Balancer, until } from './balancer.ts';

export interface Answer {
  /** 0 if there was none. */
  readonly status: number;
  readonly body: string;
}

export type CookieJar = Map<string, string>;

/** Its page names an asset that only this build has. Every build fails on `/broken`. */
export const createBuild =
  (build: string): RequestListener =>
  ({ url = '' }, response) => {
    if (url === '/') response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(`/app.${build}.js`);
    else if (url === '/broken') response.writeHead(500).end(build);
    else response.writeHead(url.endsWith('.js') && url !== `/app.${build}.js` ? 404 : 200).end(build);
  };

export class CanaryRig {
  readonly service: string;
  readonly answers: Answer[] = [];
  /** How long its clients wait for a whole response. */
  patienceMs = 600_000;
  agent: Agent | false = false;
  readonly #balancers: readonly Balancer[];
  readonly #route: string;
  readonly #servers = new Map<string, Server>();
  readonly #stop = new AbortController();
  #run: AnalysisRun | undefined;
  readonly #path: string;
  #turn = 0;

  constructor(service: string, balancers: readonly Balancer[], routeEnd = '') {
    this.service = service;
    this.#balancers = balancers;
    this.#route = `${service}.localhost${routeEnd}`;
    this.#path = routeEnd.split(':')[0]!;
  }

  get client() {
    return this.#balancers[0]!.client;
  }

  get failures(): number {
    return this.answers.filter(({ status }) => status !== 200).length;
  }

  async add(version: string, listener: RequestListener): Promise<void> {
    await this.#balancers[0]!.putAll(await this.listen(version, listener));
  }

  /** Resolves with the instances' records. */
  async listen(version: string, listener: RequestListener): Promise<[key: string, value: string][]> {
    const records: [string, string][] = [];
    for (const id of [1, 2, 3].map((n) => `${version}-${n}`)) {
      const server = createServer(listener).listen(0, '127.0.0.1');
      await once(server, 'listening');
      this.#servers.set(id, server);
      const { port } = server.address() as AddressInfo;
      records.push([`${this.service}/${id}`, JSON.stringify({ ip: '127.0.0.1', port, routes: [this.#route] })]);
    }
    return records;
  }

  async addBaseline(listener = createBuild('old')): Promise<void> {
    await this.add('old', listener);
    await this.#balancers[0]!.ctl('service', 'wait', this.service, '--rendered');
  }

  /** Their records stay, as if their agent had not noticed yet. */
  kill(version: string): void {
    for (const [id, server] of this.#servers) if (id.startsWith(version)) server.close().closeAllConnections();
  }

  async send(path: string, jar?: CookieJar): Promise<Answer> {
    const { httpPort: port } = this.#balancers[this.#turn++ % this.#balancers.length]!;
    const cookie = [...(jar ?? [])].map((pair) => pair.join('=')).join('; ');
    const headers = { host: `${this.service}.localhost`, ...(cookie && { cookie }) };
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        get(
          {
            host: '127.0.0.1',
            port,
            path: this.#path + path,
            headers,
            agent: this.agent,
            signal: AbortSignal.timeout(this.patienceMs),
          },
          resolve,
        ).on('error', reject);
      });
      for (const line of response.headers['set-cookie'] ?? []) {
        const [name = '', value = ''] = line.split(/[=;]/);
        if (line.includes('Max-Age=0')) jar?.delete(name);
        else jar?.set(name, value);
      }
      return { status: response.statusCode!, body: (await response.toArray()).join('') };
    } catch (error) {
      return { status: 0, body: String(error) };
    }
  }

  /** Sends requests in an open loop until {@link close}. Resolves once the load balancers have counted them. */
  async load(perSecond: number, act = async () => void this.answers.push(await this.send('/api'))): Promise<void> {
    const startMs = performance.now();
    void (async () => {
      for (let sent = 0; !this.#stop.signal.aborted; await sleep(10))
        for (; sent < ((performance.now() - startMs) * perSecond) / 1_000; sent++) void act();
    })();
    await until(async () => {
      const routes = JSON.parse(
        await this.#balancers[0]!.ctl('route', 'list', this.service, '--traffic', '-w', 'json'),
      );
      if (!(JSON.stringify(routes).match(/"requestsPerSecond":([\d.]+)/)?.[1] ?? '0').match(/^[1-9]/))
        throw new Error('no requests yet');
    }, 1_000);
    // A load balancer's first tick may cover only a part of a second.
    const count = this.answers.length;
    await until(() => {
      if (this.answers.length < count + 3 * perSecond) throw new Error('too few requests');
    });
  }

  async analyze(listener: RequestListener): Promise<AnalysisRun> {
    const run = new AnalysisRun(this.client, { service: this.service, restarts: false });
    this.#run = run;
    const verdict = await run.confirmed;
    if (verdict !== undefined) throw new Error(`the analysis ended at once: ${verdict.reason}`);
    await this.add('new', listener);
    run.noteComplete();
    return run;
  }

  async listKeys(): Promise<string[]> {
    const prefixes = [formatAnalysisKey(this.service), formatReportsPrefix(this.service)];
    const lists = await Promise.all(prefixes.map((prefix) => this.client.getPrefix(prefix)));
    return lists.flatMap(({ kvs }) => kvs.map(({ key }) => key));
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.client.delete(`/catalog/${this.service}/`, { prefix: true });
    await this.#run?.close();
    this.kill('');
  }
}
