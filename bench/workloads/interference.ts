/**
 * Measures small-put latency during large operations: compacting a million revisions, taking snapshots and listing all
 * keys. Also monitors Roster's event loop.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { rpcs } from '../../core/rpc/table.ts';
import { encode } from '../../core/wire/binary.ts';
import { CompactionRequest, PutRequest, SnapshotRequest } from '../../core/wire/messages.ts';
import { populateStore } from '../support/fill.ts';
import { encodeCallHeaders, GrpcConnection } from '../support/grpc-connection.ts';
import { Lister } from '../support/lister.ts';
import { Load } from '../support/load.ts';
import { computeMetrics, createWorkload, type Workload, type WorkloadMetrics } from '../support/measurement.ts';
import { readMemory } from '../support/proc.ts';
import { CONNECTIONS_MAX, PUT_PATH, VALUE_BYTES } from '../support/puts.ts';
import type { ClusterUnderTest, MemberUnderTest } from '../support/servers.ts';
import { callOnce, fetchStatus } from '../support/status.ts';
import { createPutCalls } from './put.ts';
import {
  type BenchmarkSection,
  measureAndRecord,
  readClusterCpuSeconds,
  type SectionRun,
  withEachCluster,
  withTimeout,
} from './section.ts';

const CLIENTS = 10;
/** Open-loop rate, so calls keep coming due even while the server is stalled. */
const PUTS_PER_SECOND = 500;
const WRITING_CLIENTS = 200;
/** Number of keys to overwrite repeatedly to build up revisions. */
const OVERWRITTEN_KEYS = 10_000;
const BIG_VALUE_BYTES = 1024;
const SETTLE_MS = 3000;
const PHASE_TIMEOUT_MS = 600_000;
/** Rendering the metrics delays the puts, so poll infrequently. */
const COMPACTION_POLL_MS = 4000;
/** Rough write rate, used only to estimate the section's duration. */
const WRITES_PER_SECOND = 12_000;

const smallPut = { path: PUT_PATH, request: encodeSmallPut };

function encodeSmallPut(client: number): Uint8Array {
  return encode(PutRequest, { key: `small-${client}`, value: Buffer.alloc(64, 'v') });
}

/** An operation that runs concurrently with the puts. Resolves when it completes. */
type BackgroundOperation = (member: MemberUnderTest) => Promise<unknown>;

export const interferenceSection: BenchmarkSection = {
  name: 'calm',
  estimateSeconds: ({ revisions, seconds, rounds }) =>
    2 * (revisions / WRITES_PER_SECOND + rounds * (seconds + 6) + 40),
  run: (run) => withEachCluster(run, 1, createPhaseWorkload('idle', run), (cluster) => measure(run, cluster)),
};

function createPhaseWorkload(phase: string, { scale }: SectionRun): Workload {
  const keys = phase === 'compaction' ? scale.revisions : scale.bigKeys;
  return createWorkload(`small puts: ${phase}`, { clients: CLIENTS, keys, valueBytes: 64 });
}

async function measure(run: SectionRun, cluster: ClusterUnderTest): Promise<void> {
  const { scale, progress } = run;
  const member = cluster.members[0]!;
  progress(`${cluster.name}: ${scale.revisions.toLocaleString('en')} revisions being written`);
  await populateStore(member, { keys: scale.bigKeys, valueBytes: BIG_VALUE_BYTES });
  const ports = [member.port];
  const writing = { ports, clients: WRITING_CLIENTS, connections: CONNECTIONS_MAX };
  const writer = await Load.open({ ...writing, kinds: [createPutCalls(VALUE_BYTES, OVERWRITTEN_KEYS)] });
  const load = await Load.open({ ports, clients: CLIENTS, connections: CLIENTS, kinds: [smallPut] });
  try {
    await writer.run((calls) => calls < scale.revisions);
    await sleep(SETTLE_MS);
    await load.run(1000);
    const phases: readonly (readonly [string, BackgroundOperation | undefined])[] = [
      ['idle', undefined],
      ['list of everything', (target) => listAllKeys(target, scale.bigKeys)],
      ['snapshot', downloadSnapshot],
      ['compaction', runCompaction],
    ];
    for (const [phase, operation] of phases) {
      progress(`${cluster.name}: small puts, ${phase}`);
      // Compaction discards the revisions, so it can only be measured once.
      const rounds = operation === runCompaction ? 1 : scale.rounds;
      for (let round = 0; round < rounds; round++) {
        await measureAndRecord(run, createPhaseWorkload(phase, run), cluster.name, round, () =>
          withTimeout(PHASE_TIMEOUT_MS, phase, measurePhase(cluster, load, scale.seconds, operation)),
        );
      }
      await sleep(SETTLE_MS);
    }
  } finally {
    writer.close();
    load.close();
  }
}

/**
 * Issues small puts until `operation` completes, or for `seconds` if there is no operation. `tookSeconds` is the
 * operation's duration.
 */
async function measurePhase(
  cluster: ClusterUnderTest,
  load: Load,
  seconds: number,
  operation: BackgroundOperation | undefined,
): Promise<WorkloadMetrics> {
  const member = cluster.members[0]!;
  const cpuBefore = await readClusterCpuSeconds(cluster);
  member.startLoopMonitor();
  const startMs = performance.now();
  let tookSeconds: number | undefined;
  const working = (operation?.(member) ?? Promise.resolve()).finally(() => {
    tookSeconds = (performance.now() - startMs) / 1000;
  });
  const minimumMs = operation === undefined ? seconds * 1000 : 0;
  const shouldContinue = (): boolean => tookSeconds === undefined || performance.now() - startMs < minimumMs;
  const [result] = await Promise.all([load.run(shouldContinue, { perSecond: PUTS_PER_SECOND }), working]);
  const loop = await member.stopLoopMonitor();
  const metrics = computeMetrics(result, (await readClusterCpuSeconds(cluster)) - cpuBefore);
  metrics.peakBytes = (await readMemory(member.pid)).peakBytes;
  if (operation !== undefined && tookSeconds !== undefined) metrics.tookSeconds = tookSeconds;
  if (loop !== undefined) Object.assign(metrics, { loopP999Ms: loop.p999Ms, loopMaxMs: loop.maxMs });
  return metrics;
}

/**
 * Compacts to the current revision without blocking a client, as auto-compaction does, then polls until the server's
 * metrics show that the compaction has finished.
 */
async function runCompaction(member: MemberUnderTest): Promise<void> {
  const before = await countCompactions(member);
  const revision = (await fetchStatus(member)).header!.revision;
  await callOnce(member, rpcs.compact, encode(CompactionRequest, { revision, physical: false }));
  while ((await countCompactions(member)) === before) await sleep(COMPACTION_POLL_MS);
}

async function countCompactions({ port }: MemberUnderTest): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  const count = /^etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count (\d+)$/m.exec(text)?.[1];
  if (count === undefined) throw new Error('the server has no metric that counts compactions');
  return Number(count);
}

async function listAllKeys({ port }: MemberUnderTest, keys: number): Promise<void> {
  const lister = new Lister(port, 'Range', keys * BIG_VALUE_BYTES);
  try {
    while (lister.lists === 0) {
      if (lister.failure !== undefined) throw lister.failure;
      await sleep(20);
    }
  } finally {
    await lister.stop();
  }
}

async function downloadSnapshot({ port }: MemberUnderTest): Promise<void> {
  const connection = await GrpcConnection.open(port);
  try {
    await new Promise<void>((resolve, reject) => {
      connection.onError = reject;
      const headers = encodeCallHeaders(rpcs.snapshot.path, `127.0.0.1:${port}`);
      connection.callForResponseSize(headers, encode(SnapshotRequest, {}), (status, bytes, text) => {
        if (status !== 0) reject(new Error(`Snapshot answered gRPC status ${status}: ${text}`));
        else if (bytes === 0) reject(new Error('Snapshot returned no data'));
        else resolve();
      });
    });
  } finally {
    connection.close();
  }
}
