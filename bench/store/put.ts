/**
 * `npm run bench -- put`: measures durable puts of 256-byte values, alternating between this build and a baseline (etcd
 * or another build) on the same host with the same load generator. Each cluster has one or more members.
 */
import { parseArgs } from 'node:util';
import { rpcs } from '../../core/rpc/table.ts';
import { encode } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';
import { SCHEMAS_PREFIX } from '../../model/schemas/schema.ts';
import { readEtcdVersion } from '../support/etcd-binary.ts';
import { median } from '../support/histogram.ts';
import { type CallKind, type LoadOptions, type LoadResult, runLoad } from '../support/load.ts';
import {
  CONNECTIONS_MAX,
  createRandomPuts,
  KEY_SPACE,
  randomPuts,
  VALUE_BYTES,
  WARM_UP,
  warmUp,
} from '../support/puts.ts';
import { type ClusterUnderTest, serverNames, startServers } from '../support/servers.ts';
import { callOnce, findLeader } from '../support/status.ts';
import { readClusterCpuSeconds } from '../workloads/section.ts';

const help = `npm run bench -- put [options]
  --nodes 1              members of each cluster, all on this machine
  --target members       members: each client calls all members in turn; leader: all call the leader
  --clients 1,100,1000   numbers of clients, one run for each
  --rate 2000            an open loop with this many puts a second, instead of as many as possible
  --seconds 5            length of one run
  --rounds 5             runs of each server, alternating
  --cold                 skip the warm-up, and print every round
  --folder DIR           folder for the data directories (default: the system's temporary folder)
  --before DIR           compare with another built checkout instead of etcd, such as one of the last release
  --schemas 0,1,1000     numbers of schemas, one run for each; the keys are /config/web/key-N
  --checked              with --schemas: the first one applies to these keys, instead of all to others
  --only roster|etcd     measure only this server, for profiling`;

export async function benchPut(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      nodes: { type: 'string', default: '1' },
      target: { type: 'string', default: 'members' },
      clients: { type: 'string', default: '1,100,1000' },
      rate: { type: 'string' },
      seconds: { type: 'string', default: '5' },
      rounds: { type: 'string', default: '5' },
      cold: { type: 'boolean', default: false },
      folder: { type: 'string' },
      before: { type: 'string' },
      schemas: { type: 'string' },
      checked: { type: 'boolean', default: false },
      only: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  if (values.target !== 'members' && values.target !== 'leader')
    throw new Error(`--target must be members or leader\n${help}`);
  const { before, folder, cold } = values;
  const compared = before === undefined ? serverNames : (['before', 'roster'] as const);
  const names = compared.filter((name) => values.only === undefined || values.only === name);
  const nodes = Number(values.nodes);
  const clusters: ClusterUnderTest[] = [];
  try {
    for (const name of names) {
      const checkout = name === 'before' ? before : undefined;
      clusters.push(await startServers(name, nodes, { folder, checkout }));
    }
    console.log(
      `put, beside ${before ?? `etcd ${readEtcdVersion()}`}, ${VALUE_BYTES}-byte values, ${KEY_SPACE} keys, ${describeNodes(nodes, values.target)}, ` +
        `${values.rounds} rounds of ${values.seconds} s each, in turn, ` +
        (cold ? 'without a warm-up\n' : `after ${WARM_UP.seconds} s of ${WARM_UP.clients} clients\n`),
    );
    if (!cold) for (const cluster of clusters) await warmUp(cluster);
    const kind = values.schemas === undefined ? randomPuts : createRandomPuts(CONFIG_PREFIX);
    const rounds: RoundOptions = { count: Number(values.rounds), seconds: Number(values.seconds), kind, cold };
    if (values.rate !== undefined) rounds.perSecond = Number(values.rate);
    for (const schemas of values.schemas?.split(',').map(Number) ?? [undefined]) {
      if (schemas !== undefined) await setSchemas(clusters, schemas, values.checked);
      for (const clients of values.clients.split(',').map(Number)) {
        report(await compareClusters(clusters, values.target, clients, rounds), clients);
      }
    }
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
}

const CONFIG_PREFIX = '/config/web/';
const SCHEMA = Buffer.from('{"patternProperties": {"^key-": {"type": "string", "pattern": "^[a-z]+$"}}}');

/** Writes `count` schemas to each cluster. etcd and older builds store them as ordinary keys. */
async function setSchemas(clusters: readonly ClusterUnderTest[], count: number, checked: boolean): Promise<void> {
  console.log(`schemas: ${count}${checked && count > 0 ? ', one of them for the keys' : ''}`);
  for (const { members } of clusters) {
    for (let at = 0; at < count; at++) {
      const key = SCHEMAS_PREFIX + (checked && at === 0 ? CONFIG_PREFIX : `/config/other-${at}/`);
      await callOnce(members[0]!, rpcs.put, encode(PutRequest, { key, value: SCHEMA }));
    }
  }
}

function describeNodes(nodes: number, target: 'members' | 'leader'): string {
  if (nodes === 1) return '1 node';
  return `${nodes} nodes, ${target === 'leader' ? 'every call to the leader' : 'each client calls all members in turn'}`;
}

interface Run extends LoadResult {
  /** CPU time across all members, in microseconds. */
  readonly cpuMicrosPerPut: number;
}

interface RoundOptions {
  count: number;
  seconds: number;
  kind: CallKind;
  cold: boolean;
  /** If set, runs an open loop at this rate. */
  perSecond?: number;
}

type Results = ReadonlyMap<string, readonly Run[]>;

async function compareClusters(
  clusters: readonly ClusterUnderTest[],
  target: 'members' | 'leader',
  clients: number,
  { count, seconds: length, kind, cold, ...pace }: RoundOptions,
): Promise<Results> {
  const results = new Map<string, Run[]>(clusters.map(({ name }) => [name, []]));
  const load = async (cluster: ClusterUnderTest, seconds: number): Promise<Run> => {
    const targets = target === 'leader' ? [await findLeader(cluster.members)] : cluster.members;
    const options: LoadOptions = {
      ports: targets.map(({ port }) => port),
      clients,
      connections: CONNECTIONS_MAX,
      kinds: [kind],
    };
    const before = await readClusterCpuSeconds(cluster);
    const result = await runLoad({ ...options, ...pace, seconds });
    const cpuSeconds = (await readClusterCpuSeconds(cluster)) - before;
    return { ...result, cpuMicrosPerPut: (cpuSeconds * 1e6) / result.latencyMs.count };
  };
  if (!cold) for (const cluster of clusters) await load(cluster, Math.min(2, length));
  for (let round = 0; round < count; round++) {
    for (const cluster of clusters) results.get(cluster.name)!.push(await load(cluster, length));
    const rates = [...results].map(([name, runs]) => `${name} ${runs[round]!.perSecond.toFixed(0)}/s`);
    if (cold) console.log(`round ${round + 1}: ${rates.join(', ')}`);
  }
  return results;
}

/** The report's columns. `ratio` selects whether a column is also shown relative to the baseline. */
const columns: readonly (readonly [title: string, of: (run: Run) => number, digits: number, ratio: boolean])[] = [
  ['puts/s', (run) => run.perSecond, 0, true],
  ['p50 ms', (run) => run.latencyMs.percentile(0.5), 2, true],
  ['p99 ms', (run) => run.latencyMs.percentile(0.99), 2, true],
  ['p99.9 ms', (run) => run.latencyMs.percentile(0.999), 2, true],
  ['CPU us/put', (run) => run.cpuMicrosPerPut, 0, true],
  ['generator, % of a core', (run) => run.generatorCpuPart * 100, 0, false],
];

/** Prints medians across rounds. Ratios are computed per round and shown as median, minimum and maximum. */
function report(results: Results, clients: number): void {
  const row = (name: string, cells: readonly string[]): string =>
    `  ${name.padEnd(8)}${cells.map((cell, i) => cell.padStart(columns[i]![0].length + 3)).join('')}`;
  console.log(`${clients} client${clients === 1 ? '' : 's'}`);
  console.log(
    row(
      '',
      columns.map(([title]) => title),
    ),
  );
  for (const [name, runs] of results) {
    const cells = columns.map(([, select, digits]) => median(runs.map(select)).toFixed(digits));
    console.log(row(name, cells));
  }
  const baseline = results.get('etcd') ?? results.get('before');
  const roster = results.get('roster');
  if (baseline === undefined || roster === undefined) return;
  const ratios = (select: (run: Run) => number): number[] => roster.map((run, i) => select(run) / select(baseline[i]!));
  const spread: readonly (readonly [string, (values: readonly number[]) => number])[] = [
    ['ratio', median],
    ['lowest', (values) => Math.min(...values)],
    ['highest', (values) => Math.max(...values)],
  ];
  for (const [name, pick] of spread) {
    const cells = columns.map(([, select, , isRatio]) => (isRatio ? `${pick(ratios(select)).toFixed(2)}x` : ''));
    console.log(row(name, cells).trimEnd());
  }
  console.log('');
}
