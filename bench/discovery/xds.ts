/**
 * `npm run bench -- xds`: gRPC clients watch services through an agent while instances change. The clients and the
 * agent share a host, so the latencies include client overhead.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { connect } from 'node:net';
import { parseArgs } from 'node:util';
import { Client } from '../../client/index.ts';
import { Histogram } from '../support/histogram.ts';
import { steadyPort } from '../support/ports.ts';
import { readCpuSeconds, readMemory } from '../support/proc.ts';
import { ROSTER_MAIN } from '../support/programs.ts';
import { startServers } from '../support/servers.ts';
import { XdsClient } from './xds-client.ts';

const help = `npm run bench -- xds [options]
  --clients 500       gRPC clients, each with a connection of its own
  --services 100      services, ten instances each
  --follow 100        services that each client follows
  --changes 10        services that change each second
  --seconds 30        duration of the measurement`;

const INSTANCES_PER_SERVICE = 10;
/** An instance's port identifies its most recent change. */
const FIRST_PORT = 10_000;
const PORT_COUNT = 50_000;
const START_TIMEOUT_MS = 30_000;

export async function benchXds(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      clients: { type: 'string', default: '500' },
      services: { type: 'string', default: '100' },
      follow: { type: 'string', default: '100' },
      changes: { type: 'string', default: '10' },
      seconds: { type: 'string', default: '30' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const [clients, services, follow] = [Number(values.clients), Number(values.services), Number(values.follow)];
  const [changes, seconds] = [Number(values.changes), Number(values.seconds)];
  const servers = await startServers('roster', 1);
  const endpoint = `127.0.0.1:${servers.members[0]!.port}`;
  const store = new Client({ endpoints: [endpoint] });
  const port = await steadyPort();
  const xdsClients: XdsClient[] = [];
  let agent: ChildProcess | undefined;
  try {
    for (let i = 0; i < services * INSTANCES_PER_SERVICE; i++) await store.put(...buildInstanceEntry(i, 1 + i));
    agent = startAgent(endpoint, port);
    await waitForListener(port);
    let isReady = false;
    const probe = new XdsClient(port, ['s0'], () => {
      isReady = true;
    });
    await waitUntil('the agent knows the services', () => isReady);
    probe.close();
    const idle = await readMemory(agent.pid!);

    const changedMs = new Map<number, number>();
    const latencies = new Histogram();
    let initialResponses = 0;
    let measuring = false;
    const onPorts = (_service: string, ports: readonly number[]): void => {
      if (!measuring) {
        initialResponses++;
        return;
      }
      const newest = ports.reduce((a, b) => ((changedMs.get(a) ?? 0) > (changedMs.get(b) ?? 0) ? a : b));
      latencies.record(performance.now() - changedMs.get(newest)!);
    };
    const startMs = performance.now();
    for (let i = 0; i < clients; i++) {
      const names = Array.from({ length: follow }, (_, j) => `s${(i + j) % services}`);
      xdsClients.push(new XdsClient(port, names, onPorts));
    }
    await waitUntil('the first endpoints of all clients', () => initialResponses === clients * follow);
    const allMs = performance.now() - startMs;
    const full = await readMemory(agent.pid!);

    measuring = true;
    const cpuBefore = await readCpuSeconds(agent.pid!);
    const ownBefore = process.cpuUsage();
    const measureMs = performance.now();
    for (let n = 0; n < changes * seconds; n++) {
      const dueMs = measureMs + (n * 1_000) / changes;
      await new Promise((resolve) => setTimeout(resolve, Math.max(0, dueMs - performance.now())));
      const changedPort = FIRST_PORT + (n % PORT_COUNT);
      changedMs.set(changedPort, performance.now());
      // Cycle through the services, changing a different instance on each pass.
      const at = (n % services) * INSTANCES_PER_SERVICE + (Math.floor(n / services) % INSTANCES_PER_SERVICE);
      await store.put(...buildInstanceEntry(at, changedPort));
    }
    const expected = (clients * follow * changes * seconds) / services;
    await waitUntil('the last change at all clients', () => latencies.count === expected);
    const elapsedSeconds = (performance.now() - measureMs) / 1_000;
    const cpu = (await readCpuSeconds(agent.pid!)) - cpuBefore;
    const clientCpu = process.cpuUsage(ownBefore);
    const { peakBytes } = await readMemory(agent.pid!);

    const ms = (p: number): string => latencies.percentile(p).toFixed(1);
    const mib = (bytes: number): string => `${Math.round(bytes / 2 ** 20)} MiB`;
    const share = (used: number): string => `${((100 * used) / elapsedSeconds).toFixed(1)} % of a core`;
    console.log(`${clients} clients follow ${follow} of ${services} services; ${changes} change each second
all clients have all endpoints after ${Math.round(allMs)} ms
a change reaches a client after ${ms(0.5)} ms (p50), ${ms(0.99)} ms (p99), ${latencies.maxMs.toFixed(1)} ms (longest); ${latencies.count} answers
processor time: agent ${share(cpu)}, clients ${share((clientCpu.user + clientCpu.system) / 1e6)}
memory of the agent: ${mib(idle.residentBytes)} without clients, ${mib(full.residentBytes)} with them, ${mib(peakBytes)} at most`);
  } finally {
    for (const client of xdsClients) client.close();
    if (agent !== undefined) {
      const exited = new Promise((resolve) => agent!.once('exit', resolve));
      agent.kill('SIGTERM');
      await exited;
    }
    store.close();
    await servers.stop();
  }
}

function startAgent(endpoint: string, port: number): ChildProcess {
  const flags = ['--no-docker', '--endpoints', endpoint, '--layout', 'json', '--xds-listen', String(port)];
  return spawn(process.execPath, [ROSTER_MAIN, 'registrator', ...flags, '--log-level', 'warn'], {
    stdio: ['ignore', 'inherit', 'inherit'],
  });
}

function buildInstanceEntry(i: number, port: number): [string, string] {
  const name = `s${Math.floor(i / INSTANCES_PER_SERVICE)}`;
  const ip = `10.0.${i >> 8}.${i & 255}`;
  return [`/catalog/${name}/${i}`, JSON.stringify({ name, id: String(i), ip, port, state: 'up', weight: 1 })];
}

async function waitForListener(port: number): Promise<void> {
  await waitUntil('the agent listens', () => {
    return new Promise((resolve) => {
      const socket = connect(port, '127.0.0.1', () => {
        socket.destroy();
        resolve(true);
      });
      socket.once('error', () => resolve(false));
    });
  });
}

async function waitUntil(description: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`did not happen within ${START_TIMEOUT_MS} ms: ${description}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}
