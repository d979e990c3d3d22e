/**
 * `npm run bench -- registrators`: compares Roster's agent with gliderlabs/registrator. Both run with the same flags
 * and watch the same containers concurrently, writing under different prefixes of one store.
 */
import { parseArgs } from 'node:util';
import { Client } from '../../client/index.ts';
import { sleep } from '../../lib/async/wait.ts';
import { formatNumber, formatTable } from '../report/tables.ts';
import { Histogram } from '../support/histogram.ts';
import { readCpuSeconds, readMemory } from '../support/proc.ts';
import { type RunningProgram, startProgram, startRoster } from '../support/programs.ts';
import { startServers } from '../support/servers.ts';
import { Containers } from './containers.ts';
import { waitUntil } from './wait-until.ts';

const help = `npm run bench -- registrators --docker SOCKET [options]
  --docker SOCKET      path of the socket of an engine on this machine, without other containers
  --image busybox      an image that the engine has, with /bin/busybox
  --registrator PATH   also measure this gliderlabs/registrator
  --containers 500     containers that are started, one after the other, and removed at the end
  --seconds 30         duration of the measurement without changes`;

const FLAGS = ['-ip', '10.0.0.7', '-ttl', '30', '-ttl-refresh', '10'];
const CONTAINERS_PER_PROGRESS_LOG = 100;

interface AgentTarget {
  readonly name: string;
  start(args: readonly string[]): Promise<RunningProgram>;
}

/** A running agent and its observed writes. */
interface Agent extends RunningProgram {
  /** Time at which each service first appeared in the store, in Unix milliseconds. */
  readonly seenAtMs: ReadonlyMap<string, number>;
  readonly writes: { count: number };
}

export async function benchRegistrators(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      docker: { type: 'string' },
      image: { type: 'string', default: 'busybox' },
      registrator: { type: 'string' },
      containers: { type: 'string', default: '500' },
      seconds: { type: 'string', default: '30' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  if (values.docker === undefined) throw new Error(`--docker is missing\n${help}`);
  const targets = createTargets(values.docker, values.registrator);
  const count = Number(values.containers);
  const containers = await Containers.connect(values.docker, values.image);
  const cleanups = [() => containers.close()];
  try {
    const store = await startServers('roster', 1);
    cleanups.push(store.stop);
    const start = async (target: AgentTarget): Promise<Agent> => {
      const agent = await startAgent(target, `127.0.0.1:${store.members[0]!.port}`, `/agent${cleanups.length}/`);
      cleanups.push(agent.stop);
      return agent;
    };
    const agents: Agent[] = [];
    for (const target of targets) agents.push(await start(target));
    const rows = [
      ...(await measureContainerStarts(agents, containers, count)),
      ...(await measureIdle(agents, Number(values.seconds))),
    ];
    // Each agent restarts alone and under a new prefix, so that the time covers registering every running container.
    for (const agent of agents) await agent.stop();
    const seconds: number[] = [];
    for (const target of targets) {
      const startedMs = performance.now();
      const agent = await start(target);
      await waitUntil(`the keys of ${target.name}`, () => agent.seenAtMs.size === count);
      seconds.push((performance.now() - startedMs) / 1000);
      await agent.stop();
    }
    rows.push(['start of the agent to all keys, s', ...seconds.map(formatNumber)]);
    console.log(`\n${formatTable([`${count} containers`, ...targets.map(({ name }) => name)], rows, [1, 2])}`);
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

function createTargets(socketPath: string, registrator: string | undefined): AgentTarget[] {
  const env = { DOCKER_HOST: `unix://${socketPath}`, GL_DISABLE_VERSION_CHECK: '1' };
  // Both agents log every registration.
  const options = { env, quiet: true };
  const roster: AgentTarget = { name: 'Roster', start: (args) => startRoster(['registrator', ...args], options) };
  if (registrator === undefined) return [roster];
  return [roster, { name: 'registrator', start: (args) => startProgram(registrator, args, options) }];
}

async function startAgent(target: AgentTarget, endpoint: string, prefix: string): Promise<Agent> {
  const client = new Client({ endpoints: [endpoint] });
  const seenAtMs = new Map<string, number>();
  const writes = { count: 0 };
  const program = await target.start([...FLAGS, `etcd://${endpoint}${prefix.slice(0, -1)}`]);
  const watching = (async () => {
    for await (const item of client.watch(prefix, { prefix: true, start_revision: 1 })) {
      if (item.kind !== 'events') continue;
      writes.count += item.events.length;
      for (const { kv } of item.events) {
        const [, service] = /^([^/]+)\/./.exec(kv.key.slice(prefix.length)) ?? [];
        if (service === undefined || seenAtMs.has(service)) continue;
        seenAtMs.set(service, performance.timeOrigin + performance.now());
      }
    }
  })();
  const stop = async (): Promise<void> => {
    client.close();
    await Promise.all([watching, program.stop()]);
  };
  return { pid: program.pid, stop, seenAtMs, writes };
}

/** Runs `work` and returns the CPU time that each agent used during it, in milliseconds. */
async function measureCpuMs(agents: readonly Agent[], work: () => Promise<void>): Promise<number[]> {
  const read = () => Promise.all(agents.map(({ pid }) => readCpuSeconds(pid)));
  const before = await read();
  await work();
  return (await read()).map((seconds, i) => (seconds - before[i]!) * 1000);
}

async function measureContainerStarts(
  agents: readonly Agent[],
  containers: Containers,
  count: number,
): Promise<string[][]> {
  const names = Array.from({ length: count }, (_, i) => `roster-bench-${i}`);
  const register = async (name: string): Promise<void> => {
    await containers.start(name);
    await waitUntil(`the keys of ${name}`, () => agents.every(({ seenAtMs }) => seenAtMs.has(name)));
  };
  // The first registration includes agent startup, so it is excluded from the measurement.
  await register(names.shift()!);
  const cpuMs = await measureCpuMs(agents, async () => {
    for (const [i, name] of names.entries()) {
      if (i % CONTAINERS_PER_PROGRESS_LOG === 0) console.log(`${i} of ${count} containers`);
      await register(name);
    }
  });
  const delays = agents.map(({ seenAtMs }) => {
    const times = new Histogram();
    for (const name of names) times.record(seenAtMs.get(name)! - containers.startedAtMs.get(name)!);
    return `${formatNumber(times.percentile(0.5))} / ${formatNumber(times.percentile(0.99))}`;
  });
  return [
    ['start of a container to its key, p50 / p99, ms', ...delays],
    ['CPU for each container, ms', ...cpuMs.map((ms) => formatNumber(ms / names.length))],
  ];
}

async function measureIdle(agents: readonly Agent[], seconds: number): Promise<string[][]> {
  console.log(`${seconds} s without a change`);
  const before = agents.map(({ writes }) => writes.count);
  const cpuMs = await measureCpuMs(agents, () => sleep(seconds * 1000));
  const memory = await Promise.all(agents.map(({ pid }) => readMemory(pid)));
  return [
    ['idle: % of a core', ...cpuMs.map((ms) => formatNumber(ms / seconds / 10))],
    ['idle: writes a second', ...agents.map(({ writes }, i) => formatNumber((writes.count - before[i]!) / seconds))],
    ['idle: MiB', ...memory.map(({ residentBytes }) => formatNumber(residentBytes / 2 ** 20))],
  ];
}
