import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findPeer } from '../../support/peers.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';
import { Cluster } from './cluster.ts';
import { killLeader, terminateLeader } from './failover.ts';
import type { ClusterKind } from './processes.ts';

/**
 * Kills or stops the leader and measures how long writes stall. The test prints the timings, but only asserts a bound
 * generous enough for slow machines.
 * To benchmark: `FAILOVER_KILLS=50 FAILOVER_TERMS=20 npx vitest run test/e2e/cluster/failover.test.ts`. Add
 * `FAILOVER_KIND=etcd` to measure etcd.
 */
const kills = readEnvInteger('FAILOVER_KILLS', byTier({ ci: 1, soak: 50 }));
const terminations = readEnvInteger('FAILOVER_TERMS', byTier({ ci: 1, soak: 20 }));
const kind = (process.env.FAILOVER_KIND ?? 'roster') as ClusterKind;
const isInstalled = kind === 'roster' || findPeer('etcd-oldest') !== undefined;

const BOUND_MS = 30_000;

describe.skipIf(!isInstalled)('failover', () => {
  let cluster: Cluster;
  const lines: string[] = [];
  beforeAll(async () => {
    cluster = await Cluster.start({ kind, size: 3 });
  });
  afterAll(async () => {
    await cluster?.stop();
    console.log(lines.join('\n'));
  });

  const recordTimings = (label: string, times: readonly number[]): void => {
    const sorted = [...times].sort((a, b) => a - b);
    const percentile = (p: number) => sorted[Math.min(sorted.length - 1, Math.ceil(sorted.length * p) - 1)]!.toFixed(0);
    lines.push(
      `${kind}, ${label}: p50 ${percentile(0.5)} ms, p99 ${percentile(0.99)} ms, longest ${percentile(1)} ms of ${times.length}`,
    );
  };

  it(`accepts writes again after the leader is killed, ${kills} times`, {
    timeout: 60_000 + kills * BOUND_MS,
  }, async () => {
    const times: number[] = [];
    for (let i = 0; i < kills; i++) times.push(await killLeader(cluster));
    recordTimings('next acknowledged write after SIGKILL of the leader', times);
    expect(Math.max(...times)).toBeLessThan(BOUND_MS);
  });

  it(`transfers leadership before a stopped leader exits, ${terminations} times`, {
    timeout: 60_000 + terminations * BOUND_MS,
  }, async () => {
    const gaps: number[] = [];
    const stalls: number[] = [];
    let failed = 0;
    for (let i = 0; i < terminations; i++) {
      const handover = await terminateLeader(cluster);
      gaps.push(handover.longestGapMs);
      stalls.push(handover.longestOutageMs);
      failed += handover.failed;
      expect(handover.acknowledged).toBeGreaterThan(10);
      // A leader sends heartbeats until it exits, so it only sees a successor if it transferred leadership.
      expect(handover.log).toMatch(kind === 'roster' ? /following leader/ : /finished leadership transfer/);
    }
    recordTimings(`longest gap of a writer around SIGTERM of the leader (${failed} writes failed)`, gaps);
    recordTimings('longest silence of all writers together', stalls);
    expect(Math.max(...gaps)).toBeLessThan(BOUND_MS);
  });
});
