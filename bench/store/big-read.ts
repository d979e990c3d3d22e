/**
 * `npm run bench -- bigread`: one client repeatedly lists a large store with a single range request while other clients
 * issue small puts. Measures put latency and server memory.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encode } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';
import { populateStore } from '../support/fill.ts';
import { Lister, type ListerReport } from '../support/lister.ts';
import { Load, type LoadResult } from '../support/load.ts';
import type { LoopDelay } from '../support/loop-probe.ts';
import { readMemory } from '../support/proc.ts';
import { PUT_PATH } from '../support/puts.ts';
import { type ClusterUnderTest, type ServerName, serverNames, startServers } from '../support/servers.ts';

const help = `npm run bench -- bigread [options]
  --megabytes 500     size of the store, and of each list
  --value-bytes 1024  size of each value
  --clients 10        clients that make small puts
  --rate 500          puts per second in the open loop
  --seconds 15        minimum length of a phase; beside lists, it continues until --lists are complete
  --lists 3           minimum number of complete lists in a phase
  --folder DIR        folder for the data directories (default: the system's temporary folder)
  --only roster|etcd  measure only this server`;

const MIB = 1024 * 1024;
/** Pause between filling the store and the first measurement. */
const SETTLE_MS = 3000;
/** Maximum phase duration, even if too few lists have completed. */
const PHASE_MS_MAX = 180_000;

export interface BigReadOptions {
  readonly megabytes: number;
  readonly valueBytes: number;
  readonly clients: number;
  readonly rate: number;
  readonly seconds: number;
  readonly lists: number;
  readonly folder?: string | undefined;
}

/** Closed-loop and open-loop results for one phase. */
export interface PutLatencies {
  readonly closed: LoadResult;
  readonly open: LoadResult;
  /** Undefined in the idle phase. */
  readonly listerReport: ListerReport | undefined;
  /** Roster's event loop delay. Undefined for etcd. */
  readonly loopDelay: LoopDelay | undefined;
  /** The server's peak memory usage so far. */
  readonly peakBytes: number;
}

export async function benchBigRead(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      megabytes: { type: 'string', default: '500' },
      'value-bytes': { type: 'string', default: '1024' },
      clients: { type: 'string', default: '10' },
      rate: { type: 'string', default: '500' },
      seconds: { type: 'string', default: '15' },
      lists: { type: 'string', default: '3' },
      folder: { type: 'string' },
      only: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const options: BigReadOptions = {
    megabytes: Number(values.megabytes),
    valueBytes: Number(values['value-bytes']),
    clients: Number(values.clients),
    rate: Number(values.rate),
    seconds: Number(values.seconds),
    lists: Number(values.lists),
    folder: values.folder,
  };
  console.log(
    `${options.megabytes} MB in values of ${options.valueBytes} bytes; ${options.clients} clients make small puts, ` +
      `closed loop and open loop (${options.rate}/s), idle and while another client lists everything\n`,
  );
  for (const name of serverNames) {
    if (values.only !== undefined && values.only !== name) continue;
    const cluster = await startServers(name, 1, options);
    try {
      await compareReadPhases(cluster, options);
    } finally {
      await cluster.stop();
    }
  }
}

async function compareReadPhases(cluster: ClusterUnderTest, options: BigReadOptions): Promise<void> {
  const { name } = cluster;
  await fillStore(cluster, options);
  const idle = await measurePutLatencies(cluster, options, undefined);
  printPhase(name, 'idle', idle);
  const listing = await measurePutLatencies(cluster, options, 'Range');
  printPhase(name, 'Range', listing, idle);
  if (name === 'roster')
    printPhase(name, 'RangeStream', await measurePutLatencies(cluster, options, 'RangeStream'), idle);
  console.log();
}

/** Fills the store, then waits for it to become idle. */
export async function fillStore(cluster: ClusterUnderTest, options: BigReadOptions): Promise<void> {
  const { megabytes, valueBytes } = options;
  await populateStore(cluster.members[0]!, { keys: Math.ceil((megabytes * 1e6) / valueBytes), valueBytes });
  await sleep(SETTLE_MS);
}

/**
 * Measures small-put latency in a closed loop and an open loop, either on an idle server or while another client lists
 * all keys.
 */
export async function measurePutLatencies(
  cluster: ClusterUnderTest,
  { clients, rate, seconds, lists, megabytes }: BigReadOptions,
  method: 'Range' | 'RangeStream' | undefined,
): Promise<PutLatencies> {
  const member = cluster.members[0]!;
  const value = Buffer.alloc(64, 'v');
  const request = (client: number): Uint8Array => encode(PutRequest, { key: `put-${client}`, value });
  const load = await Load.open({
    ports: [member.port],
    clients,
    connections: clients,
    kinds: [{ path: PUT_PATH, request }],
  });
  const lister = method === undefined ? undefined : new Lister(member.port, method, megabytes * 1e6);
  try {
    const measure = (perSecond?: number): Promise<LoadResult> => {
      const startMs = performance.now();
      const before = lister?.lists ?? 0;
      const shouldContinue = (): boolean => {
        const elapsedMs = performance.now() - startMs;
        if (lister?.failure !== undefined) throw lister.failure;
        const complete = lister === undefined || lister.lists - before >= lists || elapsedMs > PHASE_MS_MAX;
        return elapsedMs < seconds * 1000 || !complete;
      };
      return load.run(shouldContinue, perSecond === undefined ? {} : { perSecond });
    };
    await load.run(1000);
    member.startLoopMonitor();
    const closed = await measure();
    const open = await measure(rate);
    const loop = await member.stopLoopMonitor();
    const listed = await lister?.stop();
    return { closed, open, listerReport: listed, loopDelay: loop, peakBytes: (await readMemory(member.pid)).peakBytes };
  } finally {
    load.close();
    await lister?.stop();
  }
}

function printPhase(name: ServerName, phase: string, current: PutLatencies, idle?: PutLatencies): void {
  const percentiles = ({ latencyMs }: LoadResult): string =>
    [0.5, 0.99, 0.999].map((p) => latencyMs.percentile(p).toFixed(2)).join(' / ');
  const formatSlowdown = (select: (latencies: PutLatencies) => LoadResult): string =>
    idle === undefined
      ? ''
      : ` (p99 ${(select(current).latencyMs.percentile(0.99) / select(idle).latencyMs.percentile(0.99)).toFixed(1)}x)`;
  console.log(
    `  ${name.padEnd(7)} ${phase.padEnd(12)} p50 / p99 / p99.9 ms: closed ${percentiles(current.closed)}${formatSlowdown((l) => l.closed)}, ` +
      `${current.closed.perSecond.toFixed(0)}/s; open ${percentiles(current.open)}${formatSlowdown((l) => l.open)}, longest ${current.open.latencyMs.maxMs.toFixed(0)} ms; ` +
      `peak memory ${(current.peakBytes / MIB).toFixed(0)} MiB`,
  );
  const indent = ''.padEnd(22);
  if (current.loopDelay !== undefined)
    console.log(
      `${indent} turns of the event loop: p99.9 ${current.loopDelay.p999Ms.toFixed(1)} ms, longest ${current.loopDelay.maxMs.toFixed(0)} ms; ` +
        `${current.loopDelay.fullCollections} garbage collections of the whole heap`,
    );
  if (current.listerReport === undefined) return;
  const { lists, bytes, seconds, longestSeconds } = current.listerReport;
  console.log(
    `${indent} ${lists} complete lists, ${(bytes / 1e6 / seconds).toFixed(0)} MB/s, the longest took ${longestSeconds.toFixed(1)} s`,
  );
}
