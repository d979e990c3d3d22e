/**
 * `npm run bench -- haproxy`: adds and removes servers in a real HAProxy under load. The renderer applies the changes
 * through HAProxy's runtime socket or, with `--reload`, by reloading it.
 */
import { execFile, fork } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { Agent, get } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { Client } from '../../client/etcd/client.ts';
import { Histogram } from '../support/histogram.ts';
import { steadyPort } from '../support/ports.ts';
import { diffTotals, RenderSetup } from './render-setup.ts';

const help = `npm run bench -- haproxy [options]
  --servers 500       servers in HAProxy at any time
  --flips 50          per second; with each, one server is added and another removed
  --seconds 30
  --requests 500      per second through HAProxy
  --reload            reload HAProxy for every change instead of using its runtime socket`;

/** Extra servers outside HAProxy's pool, so that a removed server is not re-added immediately. */
const SPARE_SERVERS = 100;
const CONNECTIONS = 16;

interface Settings {
  servers: number;
  flips: number;
  seconds: number;
  requests: number;
  reload: boolean;
}

export async function benchHaproxy(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      servers: { type: 'string', default: '500' },
      flips: { type: 'string', default: '50' },
      seconds: { type: 'string', default: '30' },
      requests: { type: 'string', default: '500' },
      reload: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const [servers, flips, seconds, requests] = [values.servers, values.flips, values.seconds, values.requests].map(
    Number,
  );
  const directory = await mkdtemp(join(tmpdir(), 'roster-bench-haproxy-'));
  const backends = fork(fileURLToPath(new URL('many-servers.js', import.meta.url)), [String(servers! + SPARE_SERVERS)]);
  try {
    const ports = await new Promise<number[]>(
      (resolve) => void backends.once('message', (all) => resolve(all as number[])),
    );
    await measure(
      { servers: servers!, flips: flips!, seconds: seconds!, requests: requests!, reload: values.reload },
      directory,
      ports,
    );
  } finally {
    backends.kill();
    await promisify(execFile)('/bin/sh', ['-c', `kill $(cat ${directory}/pid)`]).catch(() => {});
    await rm(directory, { recursive: true, force: true });
  }
}

function buildConfigTemplate(directory: string, port: number): string {
  return `global
  stats socket ${directory}/admin.sock mode 600 level admin
defaults
  mode http
  timeout connect 2s
  timeout client 30s
  timeout server 30s
frontend http
  bind 127.0.0.1:${port}
  default_backend web
backend web
  balance roundrobin
{{range gets "/svc/*"}}  server {{base .Key}} {{.Value}}
{{end}}`;
}

function describeRequests({ latencyMs, failures }: RequestLoad): string {
  const at = (p: number) => `${latencyMs.percentile(p).toFixed(1)} ms`;
  return `${latencyMs.count} requests, ${failures.length} failed; p50 ${at(0.5)}, p99 ${at(0.99)}`;
}

async function measure(settings: Settings, directory: string, ports: readonly number[]): Promise<void> {
  const { servers, flips, seconds, requests, reload } = settings;
  const port = await steadyPort();
  const socket = `${directory}/admin.sock`;
  // Flip `i` adds server `i + servers` and deletes server `i`, so the number of servers stays constant.
  const address = (i: number) => `127.0.0.1:${ports[i % ports.length]}`;
  const key = (i: number) => `/svc/s${i % ports.length}`;
  const setup = await RenderSetup.start({
    keys: new Map(Array.from({ length: servers }, (_, i) => [key(i), address(i)])),
    templates: new Map([['haproxy.cfg', buildConfigTemplate(directory, port)]]),
    fields: {
      reload_cmd: `haproxy -D -f {{dest}} -p ${directory}/pid -sf $(cat ${directory}/pid 2>/dev/null)`,
      ...(reload ? {} : { haproxy_socket: socket }),
    },
  });
  const load = new RequestLoad(port);
  const client = new Client({ endpoints: [setup.endpoint] });
  try {
    const before = await setup.readTotals();
    const startedMs = performance.now();
    const writes: Promise<unknown>[] = [];
    await Promise.all([
      load.run(requests, seconds),
      runAtRate(flips, seconds, (i) => {
        writes.push(client.put(key(i + servers), address(i + servers)), client.delete(key(i)));
      }),
    ]);
    await Promise.all(writes);
    const achievedRate = (writes.length / 2 / (performance.now() - startedMs)) * 1_000;
    const first = flips * seconds;
    const expected = new Map(Array.from({ length: servers }, (_, i) => [key(i + first).slice(5), address(i + first)]));
    await setup.waitUntil(async () => (await countMismatches(socket, expected)) === 0);
    const delta = diffTotals(before, await setup.readTotals());
    console.log(`${flips * seconds} flips at ${achievedRate.toFixed(1)}/s among ${servers} servers`);
    console.log(`  ${delta.writes} files written, ${delta.liveChanges} live changes, ${delta.reloads} reloads`);
    const changes = delta.liveChanges + delta.reloads;
    console.log(
      `  ${((delta.delaySeconds / changes) * 1_000).toFixed(0)} ms from a change until HAProxy used it, on average`,
    );
    console.log(`  ${((delta.cpuSeconds / seconds) * 100).toFixed(0)} % of a core for the renderer`);
    console.log(`  ${describeRequests(load)}`);
    console.log('  HAProxy has the servers of the store at the end');
    for (const text of load.failures.slice(0, 5)) console.log(`    ${text}`);
    if (load.failures.length > 0) process.exitCode = 1;
  } finally {
    load.close();
    client.close();
    await setup.stop();
  }
}

/** Calls `run` at a fixed rate, without waiting for the work that it starts. */
async function runAtRate(perSecond: number, seconds: number, run: (i: number) => void): Promise<void> {
  const startedMs = performance.now();
  for (let i = 0; i < perSecond * seconds; i++) {
    const waitMs = startedMs + (i * 1_000) / perSecond - performance.now();
    if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs));
    run(i);
  }
}

class RequestLoad {
  readonly latencyMs = new Histogram();
  /** The failure reason for each failed request. */
  readonly failures: string[] = [];
  readonly #agent = new Agent({ keepAlive: true, maxSockets: CONNECTIONS });
  readonly #port: number;

  constructor(port: number) {
    this.#port = port;
  }

  async run(perSecond: number, seconds: number): Promise<void> {
    const requests: Promise<void>[] = [];
    await runAtRate(perSecond, seconds, () => void requests.push(this.#request()));
    await Promise.all(requests);
  }

  #request(): Promise<void> {
    const sentMs = performance.now();
    return new Promise((resolve) => {
      const fail = (reason: string) => {
        this.failures.push(reason);
        resolve();
      };
      get({ host: '127.0.0.1', port: this.#port, agent: this.#agent }, (response) => {
        response.on('error', (error) => fail(error.message));
        response.on('end', () => {
          this.latencyMs.record(performance.now() - sentMs);
          if (response.statusCode === 200) resolve();
          else fail(`status ${response.statusCode}`);
        });
        response.resume();
      }).on('error', (error) => fail(error.message));
    });
  }

  close(): void {
    this.#agent.destroy();
  }
}

/** Counts the servers whose state in HAProxy differs from `expected`. */
async function countMismatches(socketPath: string, expected: ReadonlyMap<string, string>): Promise<number> {
  const response = await new Promise<string>((resolve, reject) => {
    let text = '';
    const socket = connect(socketPath, () => void socket.write('show servers state web\n'));
    socket.setEncoding('utf8').on('data', (chunk: string) => {
      text += chunk;
    });
    socket.on('error', reject).on('end', () => resolve(text));
  });
  const [, names = '', ...lines] = response.trim().split('\n');
  const columns = names.slice(2).split(' ');
  const active = new Map<string, string>();
  for (const line of lines) {
    const fields = line.split(' ');
    const value = (name: string) => fields[columns.indexOf(name)]!;
    // Removed servers with open connections stay in maintenance.
    if (value('srv_admin_state') === '0') active.set(value('srv_name'), `${value('srv_addr')}:${value('srv_port')}`);
  }
  return [...new Set([...expected.keys(), ...active.keys()])].filter((name) => expected.get(name) !== active.get(name))
    .length;
}
