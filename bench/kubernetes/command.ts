/**
 * `npm run bench -- kubernetes`: measures propagation from a real API server, through two agent replicas, to a rendered
 * file.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, watch, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Client } from '../../client/etcd/client.ts';
import { sleep } from '../../lib/async/wait.ts';
import { Histogram } from '../support/histogram.ts';
import { steadyPort } from '../support/ports.ts';
import { readCpuSeconds, readMemory, readPreciseCpuMs } from '../support/proc.ts';
import { type RunningProgram, startRoster } from '../support/programs.ts';
import { startServers } from '../support/servers.ts';
import { ControlPlane } from './control-plane.ts';

const help = `npm run bench -- kubernetes [options]     requires kube-apiserver on the PATH
  --services 500      Services, each rendered to its own file
  --endpoints 10      endpoints per Service
  --changes 500       removals, one at a time; a twentieth are then added back
  --pause 100         milliseconds between removals
  --idle 40           seconds without changes`;

const ENDPOINT_SLICES_PATH = '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices';
const TIMEOUT_MS = 120_000;
/** The renderer limits additions to one per second, and each layout's key can count as a separate addition. */
const ADDITION_PAUSE_MS = 2_100;

type Settings = Readonly<Record<'services' | 'endpoints' | 'changes' | 'pause' | 'idle', number>>;

export async function benchKubernetes(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      services: { type: 'string', default: '500' },
      endpoints: { type: 'string', default: '10' },
      changes: { type: 'string', default: '500' },
      pause: { type: 'string', default: '100' },
      idle: { type: 'string', default: '40' },
      help: { type: 'boolean' },
    },
  });
  if (values.help) return console.log(help);
  const settings = Object.fromEntries(Object.entries(values).map(([name, text]) => [name, Number(text)])) as Settings;
  const directory = mkdtempSync(join(tmpdir(), 'roster-bench-kubernetes-'));
  // Separate stores, so that the API server's own writes are not counted.
  const stores = [await startServers('roster', 1), await startServers('roster', 1)];
  const [backend, endpoint] = stores.map(({ members }) => `127.0.0.1:${members[0]!.port}`);
  const run = new BenchmarkRun(settings, directory, endpoint!, await ControlPlane.create(directory, backend!));
  try {
    await run.measure();
  } finally {
    await run.close();
    for (const store of stores) await store.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

class BenchmarkRun {
  readonly #settings: Settings;
  readonly #directory: string;
  readonly #endpoint: string;
  readonly #controlPlane: ControlPlane;
  readonly #client: Client;
  readonly #processes: RunningProgram[] = [];

  constructor(settings: Settings, directory: string, endpoint: string, controlPlane: ControlPlane) {
    this.#settings = settings;
    this.#directory = directory;
    this.#endpoint = endpoint;
    this.#controlPlane = controlPlane;
    this.#client = new Client({ endpoints: [endpoint] });
  }

  async measure(): Promise<void> {
    const { services, endpoints, changes, pause } = this.#settings;
    await this.#controlPlane.start();
    await this.#createServices();
    console.log(`${services * endpoints} endpoints in ${services} Services`);
    const agent = [
      'registrator',
      '--kubernetes',
      '--kubeconfig',
      this.#controlPlane.adminConfig,
      '--endpoints',
      this.#endpoint,
    ];
    const startedMs = performance.now();
    const leader = await this.#start(agent);
    report('initial sync', `${((performance.now() - startedMs) / 1_000).toFixed(1)} s, including process start`);
    const standby = await this.#start(agent);
    await this.#start(['confd', '--watch', '--confdir', this.#directory, '--node', this.#endpoint]);
    await this.#measureIdle(leader);
    await this.#measureChanges('removal to file', leader, false, changes, pause);
    const additions = Math.min(Math.ceil(changes / 20), changes % services || services);
    await this.#measureChanges('addition to file', leader, true, additions, ADDITION_PAUSE_MS);
    for (const [role, { pid }] of Object.entries({ leader, standby })) {
      const { residentBytes, peakBytes } = await readMemory(pid);
      report(`${role} memory`, `${residentBytes >>> 20} MiB, peak ${peakBytes >>> 20} MiB`);
    }
    await leader.stop();
    report('change in a failover', `${(await this.#timeReadinessChange(0, false)).toFixed(0)} ms`);
  }

  async close(): Promise<void> {
    this.#client.close();
    await Promise.all(this.#processes.map((program) => program.stop()));
    await this.#controlPlane.stop();
  }

  async #createServices(): Promise<void> {
    const path = (name: string): string => join(this.#directory, name);
    for (const name of ['conf.d', 'templates', 'out']) mkdirSync(path(name));
    for (let service = 0; service < this.#settings.services; service++) {
      const name = `s${service}`;
      await this.#controlPlane.request('POST', '/api/v1/namespaces/default/services', {
        metadata: { name, annotations: { 'roster.register': 'true' } },
        spec: { clusterIP: 'None', ports: [{ port: 80 }] },
      });
      await this.#controlPlane.request('POST', ENDPOINT_SLICES_PATH, this.#buildSlice(service, true));
      writeFileSync(path(`templates/${name}`), `{{range service "${name}"}}server {{.Endpoint}};\n{{end}}`);
      writeFileSync(path(`conf.d/${name}.toml`), `[template]\nsrc = "${name}"\ndest = "${path(`out/${name}`)}"\n`);
    }
  }

  #buildSlice(service: number, isFirstReady: boolean): object {
    const name = `s${service}`;
    const endpoints = Array.from({ length: this.#settings.endpoints }, (_, pod) => ({
      addresses: [`10.${service >> 8}.${service & 255}.${pod + 1}`],
      conditions: { ready: pod > 0 || isFirstReady },
      targetRef: { kind: 'Pod', name: `${name}-7d9c6b5f48-${pod}` },
      nodeName: `node-${(service + pod) % 100}`,
      zone: `zone-${pod % 3}`,
    }));
    const metadata = { name, labels: { 'kubernetes.io/service-name': name } };
    return { metadata, addressType: 'IPv4', ports: [{ port: 8080 }], endpoints };
  }

  /** Starts a Roster process and waits until it is ready. */
  async #start(args: readonly string[]): Promise<RunningProgram> {
    const listen = `127.0.0.1:${await steadyPort()}`;
    // The addresses are fictitious and must never be probed.
    const program = await startRoster([...args, '--no-hold-probes', '--listen', listen, '--log-level', 'warn']);
    this.#processes.push(program);
    const deadline = AbortSignal.timeout(TIMEOUT_MS);
    while (!(await fetch(`http://${listen}/ready`).catch(() => undefined))?.ok) {
      deadline.throwIfAborted();
      await sleep(50);
    }
    return program;
  }

  async #measureIdle({ pid }: RunningProgram): Promise<void> {
    const { idle } = this.#settings;
    const readRevision = async (): Promise<number> => (await this.#client.txn({})).header!.revision;
    const [revision, cpuSeconds] = [await readRevision(), await readCpuSeconds(pid)];
    await sleep(idle * 1_000);
    const percent = (100 * ((await readCpuSeconds(pid)) - cpuSeconds)) / idle;
    report(`idle for ${idle} s`, `${(await readRevision()) - revision} writes, leader CPU ${percent.toFixed(1)}%`);
  }

  async #measureChanges(
    title: string,
    { pid }: RunningProgram,
    isReady: boolean,
    count: number,
    pauseMs: number,
  ): Promise<void> {
    const { services } = this.#settings;
    const latencies = new Histogram();
    let cpuMs = 0;
    for (let change = 0; change < count; change++) {
      if (change % services === 0) {
        // Every Service has been changed, so they are all changed back first.
        if (change > 0) await this.#setReadinessOfAll(!isReady);
        await sleep(ADDITION_PAUSE_MS);
      }
      const cpuBeforeMs = await readPreciseCpuMs(pid);
      latencies.record(await this.#timeReadinessChange(change % services, isReady));
      await sleep(pauseMs);
      cpuMs += (await readPreciseCpuMs(pid)) - cpuBeforeMs;
    }
    const [p50, p99] = [0.5, 0.99].map((share) => latencies.percentile(share).toFixed(0));
    report(title, `p50 ${p50} ms, p99 ${p99} ms, leader CPU ${(cpuMs / count).toFixed(1)} ms (${count} changes)`);
  }

  async #setReadinessOfAll(isReady: boolean): Promise<void> {
    const services = Array.from({ length: this.#settings.services }, (_, service) => service);
    await Promise.all(services.map((service) => this.#timeReadinessChange(service, isReady)));
  }

  /** Returns the milliseconds from sending the API server request until the rendered file reflects the change. */
  async #timeReadinessChange(service: number, isReady: boolean): Promise<number> {
    const name = `s${service}`;
    const out = join(this.#directory, 'out');
    const watcher = watch(out, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const sentMs = performance.now();
    const rendered = new Promise<number>((resolve, reject) => {
      watcher.on('close', () => reject(new Error(`${name} was not rendered`)));
      watcher.on('change', (_event, file) => {
        if (file === name && readFileSync(join(out, name), 'utf8').includes('.1:') === isReady)
          resolve(performance.now());
      });
    });
    const sent = this.#controlPlane.request(
      'PUT',
      `${ENDPOINT_SLICES_PATH}/${name}`,
      this.#buildSlice(service, isReady),
    );
    const [renderedMs] = await Promise.all([rendered, sent]).finally(() => watcher.close());
    return renderedMs - sentMs;
  }
}

function report(title: string, value: string): void {
  console.log(`  ${title.padEnd(22)}${value}`);
}
