/**
 * Injects faults into a cluster of real processes under load, then verifies the client-facing guarantees and reports
 * metrics and violations.
 */
import { rmSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Prng } from '../../../core/util/prng.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { byTier } from '../../support/tier.ts';
import { atExit } from './at-exit.ts';
import { Cluster } from './cluster.ts';
import { SmallDisk } from './disk.ts';
import { type FaultCounts, FaultInjector, type FaultKind } from './faults.ts';
import type { ClusterKind } from './processes.ts';
import { Workload } from './workload.ts';

export interface ChaosOptions {
  kind: ClusterKind;
  size: number;
  seed: number;
  /** Minimum number of kills, pauses and partitions. If all three are 0, the run ends after the other faults. */
  kills: number;
  pauses: number;
  partitions: number;
  /** Number of times to inject each fault other than kills, pauses and partitions. */
  otherFaults: Readonly<Partial<Record<FaultKind, number>>>;
  /** Time budget for all faults. The run fails if it is exceeded. */
  secondsMax: number;
  /** Called with a progress line after each round of faults. */
  onRound?: (line: string) => void;
}

export interface ChaosReport {
  readonly faultCounts: FaultCounts;
  readonly problems: readonly string[];
  readonly acknowledged: number;
  readonly operations: number;
  readonly keysSearched: number;
  readonly undecidedKeys: number;
  readonly revisions: number;
  readonly watchStreams: number;
  readonly compactions: number;
  /** Time from the end of each fault until every running member acknowledged a write again. */
  readonly recoveryMs: readonly number[];
  readonly seconds: number;
  /** The reason the full-disk and slow-disk faults were skipped, if they were. */
  readonly diskSkipReason: string | undefined;
}

const DISK_MEGABYTES = 600;
/** Every member must serve writes within this time after a round of faults. */
const RECOVERY_TIMEOUT_MS = 60_000;
/** Percentage of rounds that inject two faults concurrently. */
const CONCURRENT_FAULTS_PERCENT = 35;
const SKIP_RECOVERY_PERCENT = 20;

/** A short log and short timeouts (below) cause many snapshots and elections. */
const flagsByKind: Readonly<Record<ClusterKind, readonly string[]>> = {
  roster: ['--snapshot-catchup-entries', '500'],
  etcd: ['--snapshot-count', '1000'],
};
const timingFlags = ['--heartbeat-interval', '50', '--election-timeout', '500'];

const killKinds: readonly FaultKind[] = ['kill', 'kill leader', 'kill all'];
const pauseKinds: readonly FaultKind[] = ['pause', 'pause leader'];
const partitionKinds: readonly FaultKind[] = ['partition', 'one-way partition', 'leader isolated', 'cut links'];
/** Faults that never run concurrently with another fault. A membership change needs a healthy quorum. */
const exclusiveKinds: ReadonlySet<FaultKind> = new Set(['replace member', 'kill all']);

export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const prng = new Prng(options.seed);
  const started = performance.now();
  const testDisk = await TempDisk.create();
  let cluster: Cluster | undefined;
  let workload: Workload | undefined;
  const shutdown = new AbortController();
  let supervisor: Promise<void> | undefined;
  try {
    const { disk } = testDisk;
    cluster = await Cluster.start({
      kind: options.kind,
      size: options.size,
      proxyPeers: true,
      flags: [...timingFlags, ...flagsByKind[options.kind]],
      ...(disk === undefined ? {} : { firstDataDir: `${disk.mountPoint}/data` }),
    });
    const pauseMsMax = byTier({ ci: 100, soak: 20 });
    const load = new Workload(cluster, {
      seed: options.seed,
      writers: 8,
      sharedKeyClients: 8,
      watchers: 3,
      pauseMsMax,
    });
    workload = load;
    workload.start();
    const faults = new FaultInjector(cluster, prng, disk, (signal) => load.writeBulk(signal));
    if (disk !== undefined) supervisor = faults.supervise(cluster.members[0]!, shutdown.signal);
    const recoveryMs = await runRounds(options, faults, workload, prng, disk !== undefined);
    const revision = await workload.settle();
    const problems = await verifyFinalState(cluster, workload, revision);
    const verdict = workload.verify();
    return {
      faultCounts: faults.tally,
      problems: [...problems, ...verdict.problems],
      acknowledged: workload.acknowledged,
      operations: workload.history.operations.length,
      keysSearched: verdict.keys,
      undecidedKeys: verdict.undecided,
      revisions: workload.timeline.size,
      watchStreams: workload.streams,
      compactions: workload.compactions,
      recoveryMs,
      seconds: (performance.now() - started) / 1000,
      diskSkipReason: testDisk.unavailableReason,
    };
  } finally {
    shutdown.abort();
    await supervisor;
    await workload?.stop();
    await cluster?.stop();
    await testDisk.remove();
  }
}

async function runRounds(
  options: ChaosOptions,
  faults: FaultInjector,
  workload: Workload,
  prng: Prng,
  hasDisk: boolean,
): Promise<number[]> {
  const deadlineMs = performance.now() + options.secondsMax * 1000;
  const recoveryMs: number[] = [];
  const { tally } = faults;
  for (let round = 1; ; round++) {
    const due = listRemainingFaults(options, tally, hasDisk);
    if (due.length === 0) {
      await workload.waitForProgress(RECOVERY_TIMEOUT_MS);
      return recoveryMs;
    }
    if (performance.now() > deadlineMs) {
      throw new Error(`after ${options.secondsMax} s these faults are still due: ${[...new Set(due)].join(', ')}`);
    }
    const first = due[prng.int(due.length)]!;
    const second = due[prng.int(due.length)]!;
    const isConcurrent =
      prng.int(100) < CONCURRENT_FAULTS_PERCENT &&
      !exclusiveKinds.has(first) &&
      !exclusiveKinds.has(second) &&
      first !== second;
    const kinds = isConcurrent ? [first, second] : [first];
    await sleep(prng.int(300));
    await Promise.all(kinds.map((kind) => faults.run(kind)));
    const healedAtMs = performance.now();
    // In some rounds, the next fault starts before the cluster has recovered.
    const shouldWait = prng.int(100) >= SKIP_RECOVERY_PERCENT;
    if (shouldWait) {
      await workload.waitForProgress(RECOVERY_TIMEOUT_MS);
      recoveryMs.push(performance.now() - healedAtMs);
    }
    options.onRound?.(
      `${round}: ${kinds.join(' + ')}, ${shouldWait ? `recovered after ${recoveryMs.at(-1)!.toFixed(0)} ms` : 'no rest'}; ` +
        `${tally.kills} kills, ${tally.pauses} pauses, ${tally.partitions} partitions, ${workload.acknowledged} writes`,
    );
  }
}

/** Returns the fault kinds that have not yet reached their target count. */
function listRemainingFaults(options: ChaosOptions, tally: FaultCounts, hasDisk: boolean): FaultKind[] {
  const due: FaultKind[] = [];
  if (tally.kills < options.kills) due.push(...killKinds);
  if (tally.pauses < options.pauses) due.push(...pauseKinds);
  if (tally.partitions < options.partitions) due.push(...partitionKinds);
  for (const [kind, times] of Object.entries(options.otherFaults) as [FaultKind, number][]) {
    if (kind.endsWith('disk') && !hasDisk) continue;
    if ((tally.byKind.get(kind) ?? 0) < times) due.push(kind);
  }
  return due;
}

/** Compares the hashes of all members, and checks that each member has every acknowledged write. */
export async function verifyFinalState(cluster: Cluster, workload: Workload, revision: number): Promise<string[]> {
  const problems: string[] = [];
  const hashes = new Map<string, string[]>();
  for (const member of cluster.members) {
    await workload.waitForCatchUp(member, revision);
    const admin = cluster.admin(member);
    const { hash, compact_revision } = await admin.hashKv(revision);
    const text = `${hash} (compacted ${compact_revision})`;
    hashes.set(text, [...(hashes.get(text) ?? []), member.name]);
    const kvs = await admin.readAllKeys(revision);
    for (const problem of workload.ledger.findProblems(kvs, revision)) problems.push(`${member.name}: ${problem}`);
  }
  if (hashes.size > 1) problems.push(`hashes differ: ${JSON.stringify([...hashes])}`);
  return problems;
}

/** A small disk in its own temporary directory, or the reason it could not be mounted. */
class TempDisk {
  readonly #directory: string;
  readonly #unregisterCleanup: () => void;
  readonly disk: SmallDisk | undefined;
  readonly unavailableReason: string | undefined;

  private constructor(directory: string, diskOrReason: SmallDisk | string, unregisterCleanup: () => void) {
    this.#directory = directory;
    this.#unregisterCleanup = unregisterCleanup;
    this.disk = typeof diskOrReason === 'string' ? undefined : diskOrReason;
    this.unavailableReason = typeof diskOrReason === 'string' ? diskOrReason : undefined;
  }

  static async create(): Promise<TempDisk> {
    const directory = await mkdtemp(join(tmpdir(), 'roster-disk-'));
    // Register this before the disk's own cleanup, so that it runs after the unmount.
    const unregisterCleanup = atExit(() => rmSync(directory, { recursive: true, force: true }));
    return new TempDisk(directory, await SmallDisk.create(directory, DISK_MEGABYTES), unregisterCleanup);
  }

  async remove(): Promise<void> {
    await this.disk?.remove();
    await rm(this.#directory, { recursive: true, force: true });
    this.#unregisterCleanup();
  }
}
