/**
 * `npm run bench -- goclient`: repeats the suite's main rows with etcd's own `benchmark` tool, which uses its Go client.
 * That client takes more CPU time than the suite's generator, so it leaves less of a small machine to the server.
 */
import { execFile } from 'node:child_process';
import { parseArgs, promisify } from 'node:util';
import { rpcs } from '../../core/rpc/table.ts';
import { encode } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';
import { formatNumber, formatTable } from '../report/tables.ts';
import { readEtcdVersion } from '../support/etcd-binary.ts';
import { median } from '../support/histogram.ts';
import { CONNECTIONS_MAX, KEY_SPACE, VALUE_BYTES, warmUp } from '../support/puts.ts';
import { type ClusterUnderTest, serverNames, startServers } from '../support/servers.ts';
import { callOnce } from '../support/status.ts';

const help = `npm run bench -- goclient [options]
  --benchmark PATH   etcd's tools/benchmark (default: benchmark on the PATH)
  --nodes 1,3        cluster sizes
  --seconds 5        approximate length of one run
  --rounds 5         runs of each server, alternating
  --cold             measure only the first puts of one client, on new members in each round`;

const PUT = ['put', '--key-space-size', String(KEY_SPACE), '--val-size', String(VALUE_BYTES)];
const RANGE_KEY = 'range';
const RANGE = ['range', RANGE_KEY];

interface Workload {
  readonly name: string;
  readonly command: readonly string[];
  readonly clients: number;
}

const WORKLOADS: readonly Workload[] = [
  ...[1, 100, 1_000].map((clients) => ({ name: 'put', command: PUT, clients })),
  ...[100, 1_000].map((clients) => ({ name: 'linearizable range of one key', command: RANGE, clients })),
];

/** How a configuration store is usually loaded. There is no warm-up, so this includes Roster's JIT compilation. */
const COLD_PUTS = 5_000;
const COLD_WORKLOAD: Workload = { name: `first ${COLD_PUTS.toLocaleString('en')} puts`, command: PUT, clients: 1 };

/** The tool runs a number of requests, not for a time. A first run of this many finds the number. */
const CALIBRATION_REQUESTS = { base: 500, perClient: 15 };
const TABLE_HEADER = ['Workload', 'Members', 'Clients', 'Per second, etcd / Roster', 'Ratio (range)', 'p99 ms'];

export interface Summary {
  readonly perSecond: number;
  readonly p99Ms: number;
}

type Run = (cluster: ClusterUnderTest, total: number) => Promise<Summary>;

export async function benchGoClient(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      benchmark: { type: 'string', default: 'benchmark' },
      nodes: { type: 'string', default: '1,3' },
      seconds: { type: 'string', default: '5' },
      rounds: { type: 'string', default: '5' },
      cold: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const rows: string[][] = [];
  const addRow = ({ name, clients }: Workload, nodes: number, [etcd, roster]: readonly Summary[][]): void => {
    rows.push([name, String(nodes), clients.toLocaleString('en'), ...describe(etcd!, roster!)]);
    console.log(rows.at(-1)!.join('  '));
  };
  for (const nodes of values.nodes.split(',').map(Number)) {
    addRow(COLD_WORKLOAD, nodes, await compareCold(values.benchmark, nodes, Number(values.rounds)));
    if (values.cold) continue;
    const clusters: ClusterUnderTest[] = [];
    try {
      for (const name of serverNames) clusters.push(await startServers(name, nodes));
      for (const cluster of clusters) await prepare(cluster);
      for (const workload of WORKLOADS) {
        const run: Run = (cluster, total) => runTool(values.benchmark, cluster, workload, total);
        addRow(workload, nodes, await compare(clusters, workload, run, Number(values.seconds), Number(values.rounds)));
      }
    } finally {
      for (const cluster of clusters) await cluster.stop();
    }
  }
  console.log(`\nCompared with etcd ${readEtcdVersion()}\n\n${formatTable(TABLE_HEADER, rows, [1, 2, 3, 4, 5])}`);
}

async function prepare(cluster: ClusterUnderTest): Promise<void> {
  await warmUp(cluster);
  const request = encode(PutRequest, { key: RANGE_KEY, value: Buffer.alloc(VALUE_BYTES, 'v') });
  await callOnce(cluster.members[0]!, rpcs.put, request);
}

/** Returns the rounds of each cluster. */
async function compare(
  clusters: readonly ClusterUnderTest[],
  { clients }: Workload,
  run: Run,
  seconds: number,
  rounds: number,
): Promise<Summary[][]> {
  const plans: { cluster: ClusterUnderTest; total: number; results: Summary[] }[] = [];
  for (const cluster of clusters) {
    const { perSecond } = await run(cluster, CALIBRATION_REQUESTS.base + clients * CALIBRATION_REQUESTS.perClient);
    plans.push({ cluster, total: Math.ceil(perSecond * seconds), results: [] });
  }
  for (let round = 0; round < rounds; round++)
    for (const { cluster, total, results } of plans) results.push(await run(cluster, total));
  return plans.map(({ results }) => results);
}

/** Returns the rounds of each server. */
async function compareCold(executable: string, nodes: number, rounds: number): Promise<Summary[][]> {
  const plans = serverNames.map((name) => ({ name, results: [] as Summary[] }));
  for (let round = 0; round < rounds; round++) {
    for (const { name, results } of plans) {
      const cluster = await startServers(name, nodes);
      try {
        results.push(await runTool(executable, cluster, COLD_WORKLOAD, COLD_PUTS));
      } finally {
        await cluster.stop();
      }
    }
  }
  return plans.map(({ results }) => results);
}

async function runTool(
  executable: string,
  { members }: ClusterUnderTest,
  { command, clients }: Workload,
  total: number,
): Promise<Summary> {
  const endpoints = members.map(({ port }) => `127.0.0.1:${port}`).join();
  const flags = { endpoints, clients, conns: Math.min(clients, CONNECTIONS_MAX), total };
  const args = [...command, '--precise', ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
  const { stdout } = await promisify(execFile)(executable, args, { maxBuffer: 64 * 2 ** 20 });
  return parseSummary(stdout);
}

/** The tool exits with status 0 even if requests failed. */
export function parseSummary(output: string): Summary {
  const [, errors] = output.split('Error distribution:');
  if (errors !== undefined) throw new Error(`requests failed: ${errors.trim()}`);
  const perSecond = Number(/Requests\/sec:\s+(\S+)/.exec(output)?.[1]);
  const p99Ms = 1_000 * Number(/\b99% in (\S+) secs/.exec(output)?.[1]);
  if (Number.isNaN(perSecond + p99Ms)) throw new Error(`unexpected output from etcd's benchmark tool:\n${output}`);
  return { perSecond, p99Ms };
}

function describe(etcd: readonly Summary[], roster: readonly Summary[]): string[] {
  const pair = (field: keyof Summary): string =>
    [etcd, roster].map((rounds) => formatNumber(median(rounds.map((round) => round[field])))).join(' / ');
  const ratios = roster.map(({ perSecond }, round) => perSecond / etcd[round]!.perSecond);
  const [middle, lowest, highest] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map(formatNumber);
  return [pair('perSecond'), `${middle}x (${lowest} to ${highest})`, pair('p99Ms')];
}
