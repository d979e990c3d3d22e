/**
 * `npm run bench -- overwrite`: repeatedly overwrites one key under a small quota with auto-compaction. Shows whether
 * the server runs out of space, after how many writes, and how large its store becomes.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { GrpcStatus } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { decode, encode } from '../../core/wire/binary.ts';
import { PutRequest, RangeRequest, RangeResponse } from '../../core/wire/messages.ts';
import { Load, type LoadResult } from '../support/load.ts';
import { readDiskUsage } from '../support/proc.ts';
import { CONNECTIONS_MAX, PUT_PATH } from '../support/puts.ts';
import { type ClusterUnderTest, type MemberUnderTest, serverNames, startServers } from '../support/servers.ts';
import { callOnce, fetchStatus } from '../support/status.ts';

const help = `npm run bench -- overwrite [options]
  --writes 2000000     number of writes
  --value-bytes 1024   size of the value
  --quota 268435456    --quota-backend-bytes of both
  --mode revision      --auto-compaction-mode of both
  --retention 1000     --auto-compaction-retention of both
  --clients 100        clients that write it
  --folder DIR         folder for the data directories (default: the system's temporary folder)
  --only roster|etcd   measure only this server`;

const KEY = 'overwritten';
const SAMPLE_MS = 500;
const PROGRESS_INTERVAL_MS = 10_000;
const MIB = 1024 * 1024;

export interface OverwriteOptions {
  readonly writes: number;
  readonly valueBytes: number;
  readonly clients: number;
  /** Server flags. */
  readonly flags: readonly string[];
  readonly folder?: string | undefined;
}

/** Sizes are observed peaks, in bytes. */
export interface OverwriteResult {
  readonly writes: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  /** The error that ended the run early. */
  readonly refused: string | undefined;
  /** True if the NOSPACE alarm was seen, however briefly. */
  readonly alarmed: boolean;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  readonly diskBytes: number;
}

export async function benchOverwrite(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      writes: { type: 'string', default: '2000000' },
      'value-bytes': { type: 'string', default: '1024' },
      quota: { type: 'string', default: String(256 * MIB) },
      mode: { type: 'string', default: 'revision' },
      retention: { type: 'string', default: '1000' },
      clients: { type: 'string', default: '100' },
      folder: { type: 'string' },
      only: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const flags = ['--quota-backend-bytes', values.quota];
  flags.push('--auto-compaction-mode', values.mode, '--auto-compaction-retention', values.retention);
  const [writes, valueBytes, clients] = [values.writes, values['value-bytes'], values.clients].map(Number);
  const options = { writes: writes!, valueBytes: valueBytes!, clients: clients!, flags, folder: values.folder };
  console.log(`one key, ${valueBytes} bytes, ${writes} times, ${clients} clients; ${flags.join(' ')}\n`);
  for (const name of serverNames) {
    if (values.only !== undefined && values.only !== name) continue;
    const cluster = await startServers(name, 1, options);
    try {
      printResult(
        cluster.name,
        await measureOverwrites(cluster, options, (line) => console.log(`  ${name.padEnd(7)} ${line}`)),
      );
    } finally {
      await cluster.stop();
    }
  }
}

function printResult(name: string, result: OverwriteResult): void {
  const mib = (bytes: number): string => `${(bytes / MIB).toFixed(0)} MiB`;
  const alarm = result.alarmed ? 'alarm NOSPACE raised' : 'no alarm';
  const end = result.refused === undefined ? `no write rejected, ${alarm}` : `REJECTED: ${result.refused}`;
  console.log(
    `  ${name.padEnd(7)} ${result.writes} writes at ${result.perSecond.toFixed(0)}/s, p99 ${result.p99Ms.toFixed(2)} ms; ${end}`,
  );
  console.log(
    `  ${name.padEnd(7)} at most: db size ${mib(result.dbSize)}, in use ${mib(result.dbSizeInUse)}, data directory on disk ${mib(result.diskBytes)}\n`,
  );
}

/** Stops early, without throwing, if the server runs out of space. */
export async function measureOverwrites(
  cluster: ClusterUnderTest,
  { writes, valueBytes, clients }: OverwriteOptions,
  progress: (line: string) => void = () => {},
): Promise<OverwriteResult> {
  const member = cluster.members[0]!;
  const put = encode(PutRequest, { key: KEY, value: Buffer.alloc(valueBytes, 'v') });
  const load = await Load.open({
    ports: [member.port],
    clients,
    connections: CONNECTIONS_MAX,
    kinds: [{ path: PUT_PATH, request: () => put }],
  });
  const sizes = new PeakSizeTracker(member);
  let isDone = false;
  let calls = 0;
  const sampling = (async () => {
    for (let lastReportMs = performance.now(); !isDone; await sleep(SAMPLE_MS)) {
      await sizes.sample();
      if (performance.now() - lastReportMs < PROGRESS_INTERVAL_MS) continue;
      lastReportMs = performance.now();
      progress(`${calls} writes so far`);
    }
    await sizes.sample();
  })();
  // Awaited below; until then, a rejection must not count as unhandled.
  sampling.catch(() => {});
  let result: LoadResult;
  try {
    const shouldContinue = (callCount: number): boolean => {
      calls = callCount;
      return callCount < writes;
    };
    result = await load.run(shouldContinue, { isStopError: (status) => status === GrpcStatus.RESOURCE_EXHAUSTED });
  } finally {
    isDone = true;
    await sampling;
    load.close();
  }
  const written = result.latencyMs.count;
  const { perSecond, latencyMs, ended } = result;
  await checkVersion(member, written, ended !== undefined);
  const { dbSize, dbSizeInUse, diskBytes } = sizes;
  return {
    writes: written,
    perSecond,
    p99Ms: latencyMs.percentile(0.99),
    refused: ended?.text,
    alarmed: sizes.alarmed,
    dbSize,
    dbSizeInUse,
    diskBytes,
  };
}

class PeakSizeTracker {
  readonly #member: MemberUnderTest;
  dbSize = 0;
  dbSizeInUse = 0;
  diskBytes = 0;
  alarmed = false;

  constructor(member: MemberUnderTest) {
    this.#member = member;
  }

  async sample(): Promise<void> {
    const status = await fetchStatus(this.#member);
    this.dbSize = Math.max(this.dbSize, status.dbSize);
    this.alarmed ||= status.errors.some((error) => error.includes('NOSPACE'));
    this.dbSizeInUse = Math.max(this.dbSizeInUse, status.dbSizeInUse);
    this.diskBytes = Math.max(this.diskBytes, await readDiskUsage(this.#member.dataDir));
  }
}

/**
 * Verifies that every acknowledged write created a version. When etcd runs out of space, it also creates versions for
 * some rejected writes.
 */
async function checkVersion(member: MemberUnderTest, written: number, wasRejected: boolean): Promise<void> {
  const { kvs } = decode(RangeResponse, await callOnce(member, rpcs.range, encode(RangeRequest, { key: KEY })));
  const version = kvs[0]?.version ?? 0;
  if (version < written || (version > written && !wasRejected))
    throw new Error(`${written} writes were acknowledged, but the key has version ${version}`);
}
