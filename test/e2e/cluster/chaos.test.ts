import { afterAll, expect, it } from 'vitest';
import { findPeer } from '../../support/peers.ts';
import { byTier, readEnvInteger, TIER } from '../../support/tier.ts';
import { type ChaosOptions, type ChaosReport, runChaos } from './chaos.ts';
import type { ClusterKind } from './processes.ts';

/**
 * Runs clusters of real processes under load while members are killed, paused, partitioned, stopped, replaced, and
 * starved of disk space. No acknowledged write may be lost, responses must be linearizable, and every watcher must
 * receive every event exactly once.
 *
 * For a long run: `CHAOS_KILLS=300 CHAOS_PAUSES=100 CHAOS_PARTITIONS=100 npx vitest run
 * test/e2e/cluster/chaos.test.ts`. `CHAOS_KIND=etcd` tests etcd, `CHAOS_SEED=n` changes the order of faults, and
 * `CLUSTER_LOGS=DIR` saves the member logs.
 */
const readChaosSetting = (name: string, fallback: number): number => readEnvInteger(`CHAOS_${name}`, fallback);
const isLongRun =
  TIER === 'soak' || ['KILLS', 'PAUSES', 'PARTITIONS'].some((name) => process.env[`CHAOS_${name}`] !== undefined);
const kind = (process.env.CHAOS_KIND ?? 'roster') as ClusterKind;
const seed = readChaosSetting('SEED', 20_261_122);
const clusterSizes = (process.env.CHAOS_SIZES ?? (isLongRun ? '3,5' : '3')).split(',').map(Number);

/** Time budget for the faults. A busy machine takes many times longer than an idle one. */
const secondsMax = isLongRun ? 4 * 3600 : 120;
/** Time budget for recovering from the last fault, settling, and checking the history. */
const SETTLE_SECONDS = isLongRun ? 240 : 60;

const reportLines: string[] = [];
afterAll(() => console.log(reportLines.join('\n')));

function buildChaosOptions(size: number): ChaosOptions {
  const share = 1 / clusterSizes.length;
  const computeFaultCount = (name: string, shortRun: number): number =>
    isLongRun ? Math.ceil(readChaosSetting(name, byTier({ ci: 0, soak: 25 * shortRun })) * share) : shortRun;
  const otherFaultCount = isLongRun ? Math.ceil(readChaosSetting('OTHERS', 10) * share) : 1;
  return {
    kind,
    size,
    seed: seed + size,
    secondsMax,
    kills: computeFaultCount('KILLS', 2),
    pauses: computeFaultCount('PAUSES', 1),
    partitions: computeFaultCount('PARTITIONS', 2),
    otherFaults: {
      terminate: otherFaultCount,
      'replace member': otherFaultCount,
      'full disk': otherFaultCount,
      'slow disk': otherFaultCount,
      'slow links': otherFaultCount,
    },
    ...(isLongRun ? { onRound: (line: string) => process.stderr.write(`${size} members, ${line}\n`) } : {}),
  };
}

function recordReport(report: ChaosReport, size: number): void {
  const { faultCounts } = report;
  const kinds = [...faultCounts.byKind].map(([name, times]) => `${name} ${times}`).join(', ');
  const recovery = [...report.recoveryMs].sort((a, b) => a - b);
  const percentile = (p: number) =>
    (recovery[Math.min(recovery.length - 1, Math.floor(recovery.length * p))] ?? 0).toFixed(0);
  reportLines.push(
    `${size} members of ${kind}, ${report.seconds.toFixed(0)} s: ${faultCounts.kills} kills, ${faultCounts.pauses} pauses, ${faultCounts.partitions} partitions (${kinds}); the one with a disk of its own gave up ${faultCounts.spontaneousExits} times`,
    `  ${report.acknowledged} writes acknowledged, ${report.problems.length} problems; ${report.operations} operations, an order searched for on ${report.keysSearched} keys (${report.undecidedKeys} given up)`,
    `  ${report.revisions} revisions received by each watcher over ${report.watchStreams} streams in all; ${report.compactions} compactions`,
    `  writes through every member again after p50 ${percentile(0.5)} ms, longest ${percentile(1)} ms`,
  );
  if (report.diskSkipReason !== undefined) reportLines.push(`  no full and no slow disk: ${report.diskSkipReason}`);
}

for (const size of clusterSizes) {
  const installed = kind === 'roster' || findPeer('etcd-oldest') !== undefined;
  it.skipIf(!installed)(
    `a cluster of ${size} members stays consistent under faults`,
    { timeout: (secondsMax + SETTLE_SECONDS) * 1000 },
    async () => {
      const report = await runChaos(buildChaosOptions(size));
      recordReport(report, size);
      expect(report.problems.slice(0, 20)).toEqual([]);
      expect(report.undecidedKeys).toBe(0);
      expect(report.acknowledged).toBeGreaterThan(100);
      expect(report.keysSearched).toBeGreaterThan(3);
    },
  );
}
