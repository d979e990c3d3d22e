/**
 * `npm run bench -- consul`: runs Consul API blocking queries against a real Consul and against Roster's agent while
 * services change. The readers run on the same host, so both sets of latencies include client overhead.
 */
import { setMaxListeners } from 'node:events';
import { Agent, request } from 'node:http';
import { parseArgs } from 'node:util';
import { type ConsulTarget, startAgent, startConsul } from '../support/consul-targets.ts';
import { Histogram } from '../support/histogram.ts';
import { readCpuSeconds, readMemory } from '../support/proc.ts';

const help = `npm run bench -- consul [options]
  --consul consul     the Consul to compare with
  --readers 1000      blocking queries at the same time
  --services 100      services that they read
  --changes 10        services that change each second
  --seconds 15        duration of each measurement`;

/** Allows time for the initial responses and for JIT compilation of the request path. */
const WARM_UP_MS = 5_000;

interface Settings {
  readonly readers: number;
  readonly services: number;
  readonly changes: number;
  readonly seconds: number;
}

interface Measurement {
  readonly p50: number;
  readonly p99: number;
  /** Percentage of one core, summed over all processes. */
  readonly cpu: number;
}

export async function benchConsul(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      consul: { type: 'string', default: 'consul' },
      readers: { type: 'string', default: '1000' },
      services: { type: 'string', default: '100' },
      changes: { type: 'string', default: '10' },
      seconds: { type: 'string', default: '15' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const [readers, services, changes, seconds] = [values.readers, values.services, values.changes, values.seconds].map(
    Number,
  ) as [number, number, number, number];
  console.log(`${readers} blocking queries of ${services} services, of which ${changes} change each second\n`);
  const results: Measurement[] = [];
  for (const start of [() => startConsul(values.consul, 2 * readers), startAgent]) {
    const target = await start();
    try {
      results.push(await measure(target, { readers, services, changes, seconds }));
    } finally {
      await target.stop();
    }
  }
  const [consul, roster] = results as [Measurement, Measurement];
  const ratio = (name: keyof Measurement): string => (roster[name] / consul[name]).toFixed(2);
  console.log(`\nRoster / Consul: p50 ${ratio('p50')}, p99 ${ratio('p99')}, CPU ${ratio('cpu')} (agent and store)`);
}

async function measure(target: ConsulTarget, { readers, services, changes, seconds }: Settings): Promise<Measurement> {
  const connections = new Agent({ keepAlive: true, maxFreeSockets: readers });
  const stopReading = new AbortController();
  setMaxListeners(0, stopReading.signal);
  /** Send time of each change, in milliseconds. */
  const sentMs: number[] = [];
  let latencies = new Histogram();
  const change = async (): Promise<void> => {
    const at = sentMs.push(performance.now()) - 1;
    const name = `s${at % services}`;
    const service = { ID: name, Name: name, Port: 80, Meta: { change: String(at) } };
    await sendRequest(connections, target.port, 'PUT', 'agent/service/register', JSON.stringify(service));
  };
  for (let i = 0; i < services; i++) await change();
  const read = async (name: string): Promise<void> => {
    for (let [index, last] = ['0', -1]; !stopReading.signal.aborted;) {
      const path = `health/service/${name}?passing&index=${index}&wait=1m`;
      const response = await sendRequest(connections, target.port, 'GET', path, undefined, stopReading.signal);
      if (response === undefined) return;
      index = response.index;
      const [found] = JSON.parse(response.text) as { Service: { Meta: { change: string } } }[];
      const seen = Number(found?.Service.Meta.change ?? -1);
      if (seen !== last && last >= 0) latencies.record(performance.now() - sentMs[seen]!);
      last = seen;
    }
  };
  // Open the connections up front so that accepting them is excluded from the measurement.
  await Promise.all(
    Array.from({ length: readers }, () => sendRequest(connections, target.port, 'GET', 'catalog/datacenters')),
  );
  const reading = Array.from({ length: readers }, (_, i) => read(`s${i % services}`));
  const changing = new Set<Promise<void>>();
  const timer = setInterval(() => {
    const running = change().finally(() => changing.delete(running));
    changing.add(running);
  }, 1_000 / changes);
  await new Promise((resolve) => setTimeout(resolve, WARM_UP_MS));

  latencies = new Histogram();
  const pids = Object.entries(target.pids);
  const before = await Promise.all(pids.map(([, pid]) => readCpuSeconds(pid)));
  const [changesBefore, startMs] = [sentMs.length, performance.now()];
  await new Promise((resolve) => setTimeout(resolve, seconds * 1_000));
  const elapsedSeconds = (performance.now() - startMs) / 1_000;
  const changeCount = sentMs.length - changesBefore;
  let cpu = 0;
  const used = await Promise.all(
    pids.map(async ([name, pid], i) => {
      const share = (((await readCpuSeconds(pid)) - before[i]!) / elapsedSeconds) * 100;
      cpu += share;
      const { residentBytes } = await readMemory(pid);
      return `${name} ${share.toFixed(1)} % of a core, ${Math.round(residentBytes / 2 ** 20)} MiB`;
    }),
  );
  clearInterval(timer);
  stopReading.abort();
  await Promise.all([...reading, ...changing]);
  connections.destroy();
  const [p50, p99] = [0.5, 0.99].map((p) => latencies.percentile(p).toFixed(1));
  const seen = `${latencies.count} answers to ${changeCount} changes`;
  console.log(`${target.name}: ${seen}, p50 ${p50} ms, p99 ${p99} ms, longest ${latencies.maxMs.toFixed(1)} ms`);
  console.log(`  ${used.join('; ')}`);
  return { p50: latencies.percentile(0.5), p99: latencies.percentile(0.99), cpu };
}

interface ConsulResponse {
  readonly index: string;
  readonly text: string;
}

/** Resolves to undefined if `signal` is aborted. */
function sendRequest(
  agent: Agent,
  port: number,
  method: string,
  path: string,
  body?: string,
  signal?: AbortSignal,
): Promise<ConsulResponse | undefined> {
  return new Promise((resolve, reject) => {
    const onError = (error: Error): void => (signal?.aborted ? resolve(undefined) : reject(error));
    const options = { agent, host: '127.0.0.1', port, method, path: `/v1/${path}`, ...(signal && { signal }) };
    const sent = request(options, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', onError);
      response.on('end', () => {
        const text = Buffer.concat(chunks).toString('utf8');
        if (response.statusCode === 200) resolve({ index: String(response.headers['x-consul-index']), text });
        else onError(new Error(`${method} ${path}: ${response.statusCode} ${text}`));
      });
    });
    sent.on('error', onError).end(body);
  });
}
