/**
 * `npm run bench -- dns`: queries an agent's DNS server over UDP while services change. The client and server share a
 * host, so the results include client overhead.
 */
import { createSocket, type Socket } from 'node:dgram';
import { parseArgs } from 'node:util';
import { encode, type RecordType } from 'dns-packet';
import { Client } from '../../client/index.ts';
import { Histogram } from '../support/histogram.ts';
import { readCpuSeconds, readMemory } from '../support/proc.ts';
import { startServers } from '../support/servers.ts';
import { type DnsServerProcess, startAgent, startCoreDns } from './dns-servers.ts';

const help = `npm run bench -- dns [options]
  --services 1000     registered services, ten for each name
  --seconds 5         duration of each measurement
  --clients 32        queries that are in progress at the same time
  --changes 10        services that change each second during the measurements
  --coredns PATH      also measure this CoreDNS with its etcd plugin, without and with its cache`;

const INSTANCES_PER_NAME = 10;
const START_TIMEOUT_MS = 30_000;
/** If a datagram is lost, the client moves on to its next query after this timeout. */
const QUERY_TIMEOUT_MS = 1_000;

interface Settings {
  storePid: number;
  names: number;
  seconds: number;
  clients: number;
}

export async function benchDns(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      services: { type: 'string', default: '1000' },
      seconds: { type: 'string', default: '5' },
      clients: { type: 'string', default: '32' },
      changes: { type: 'string', default: '10' },
      coredns: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const [services, changes] = [Number(values.services), Number(values.changes)];
  const servers = await startServers('roster', 1);
  const endpoint = `127.0.0.1:${servers.members[0]!.port}`;
  const client = new Client({ endpoints: [endpoint] });
  const targets: DnsServerProcess[] = [];
  let timer: NodeJS.Timeout | undefined;
  try {
    const put = (i: number, weight: number) =>
      Promise.all(buildServiceEntries(i, weight).map((pair) => client.put(...pair)));
    for (let i = 0; i < services; i++) await put(i, 1);
    targets.push(await startAgent(endpoint));
    const { coredns } = values;
    if (coredns !== undefined)
      for (const useCache of [false, true]) targets.push(await startCoreDns(coredns, endpoint, useCache));
    for (const { port } of targets) await waitUntilReady(port);
    let changed = 0;
    if (changes > 0) timer = setInterval(() => void put(changed++ % services, changed), 1_000 / changes);
    console.log(`${services} services, ${INSTANCES_PER_NAME} for each name; ${changes} change each second\n`);
    const settings = {
      storePid: servers.members[0]!.pid,
      names: Math.ceil(services / INSTANCES_PER_NAME),
      seconds: Number(values.seconds),
      clients: Number(values.clients),
    };
    for (const type of ['A', 'SRV'] as const) for (const side of targets) await measure(side, type, settings);
  } finally {
    clearInterval(timer);
    for (const side of targets) await side.stop();
    client.close();
    await servers.stop();
  }
}

/** Builds a service's key-value pairs for the `json` and `skydns` layouts. */
function buildServiceEntries(i: number, weight: number): [string, string][] {
  const name = `s${Math.floor(i / INSTANCES_PER_NAME)}`;
  const ip = `10.0.${i >> 8}.${i & 255}`;
  return [
    [`/catalog/${name}/${i}`, JSON.stringify({ name, id: String(i), ip, port: 80, state: 'up', weight })],
    [`/skydns/roster/service/${name}/${i}`, JSON.stringify({ host: ip, port: 80, weight, ttl: 5 })],
  ];
}

function encodeQuery(name: string, type: RecordType, id: number): Buffer {
  return encode({ type: 'query', id, questions: [{ name: `${name}.service.roster`, type }] });
}

/** Sends a query and resolves to the response, or to undefined on timeout. */
function sendQuery(socket: Socket, port: number, bytes: Buffer): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => {
      socket.off('message', done);
      resolve(undefined);
    }, QUERY_TIMEOUT_MS);
    const done = (response: Buffer): void => {
      clearTimeout(timer);
      resolve(response);
    };
    socket.once('message', done);
    socket.send(bytes, port, '127.0.0.1');
  });
}

/** Waits until the server can resolve the first service. */
async function waitUntilReady(port: number): Promise<void> {
  const deadline = Date.now() + START_TIMEOUT_MS;
  const socket = createSocket('udp4').on('error', () => {});
  for (;;) {
    const response = await sendQuery(socket, port, encodeQuery('s0', 'A', 0));
    if (response !== undefined && (response[3]! & 15) === 0) break;
    if (Date.now() > deadline) throw new Error('a DNS server did not start');
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  socket.close();
}

async function measure({ name, port, pid }: DnsServerProcess, type: RecordType, settings: Settings): Promise<void> {
  const { storePid, names, seconds, clients } = settings;
  const cpuSeconds = async () => (await readCpuSeconds(pid)) + (await readCpuSeconds(storePid));
  const latencies = new Histogram();
  let lost = 0;
  const cpuBefore = await cpuSeconds();
  const untilMs = performance.now() + seconds * 1_000;
  await Promise.all(
    Array.from({ length: clients }, async (_, at) => {
      const socket = createSocket('udp4');
      for (let i = at; performance.now() < untilMs; i++) {
        const startMs = performance.now();
        const response = await sendQuery(socket, port, encodeQuery(`s${i % names}`, type, i & 0xffff));
        if (response === undefined) lost++;
        else if ((response[3]! & 15) !== 0) throw new Error(`the server refused a query for ${type}`);
        else latencies.record(performance.now() - startMs);
      }
      socket.close();
    }),
  );
  const cpuUs = ((await cpuSeconds()) - cpuBefore) * 1e6;
  const [p50, p99] = [0.5, 0.99].map((p) => latencies.percentile(p).toFixed(2));
  const rate = Math.round(latencies.count / seconds);
  const cost = Math.round(cpuUs / latencies.count);
  const mib = Math.round((await readMemory(pid)).residentBytes / 2 ** 20);
  console.log(
    `${type.padEnd(4)}${name.padEnd(16)}${rate} queries/s, p50 ${p50} ms, p99 ${p99} ms, ${lost} lost; ${cost} us of processor time for each, with the store's; ${mib} MiB`,
  );
}
