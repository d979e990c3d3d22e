/**
 * Measures how long a follower takes to catch up from a snapshot after a long outage, and the event loop delay during
 * the restore.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Load } from '../support/load.ts';
import { computeMetrics, createWorkload, type WorkloadMetrics } from '../support/measurement.ts';
import { readMemory } from '../support/proc.ts';
import { CONNECTIONS_MAX, VALUE_BYTES } from '../support/puts.ts';
import type { ClusterUnderTest, MemberUnderTest } from '../support/servers.ts';
import { fetchStatus, findLeader, waitForCatchUp } from '../support/status.ts';
import { createPutCalls } from './put.ts';
import { type BenchmarkSection, measureAndRecord, withEachCluster } from './section.ts';

const BACKLOG_CLIENTS = 200;
const CLIENTS = 10;
const PUTS_PER_SECOND = 500;
const SETTLE_MS = 2000;
const START_TIMEOUT_MS = 60_000;
const POLL_MS = 10;
/** Each round needs a new cluster and a new backlog. */
const ROUNDS_MAX = 3;
/** Rough write rate, used only to estimate the section's duration. */
const ESTIMATED_PUTS_PER_SECOND = 6000;

export const restoreSection: BenchmarkSection = {
  name: 'restore',
  estimateSeconds: ({ missedPuts, rounds }) =>
    2 * Math.min(rounds, ROUNDS_MAX) * (missedPuts / ESTIMATED_PUTS_PER_SECOND + 25),
  async run(run) {
    const workload = createWorkload('small puts: restore', { nodes: 3, clients: CLIENTS, keys: run.scale.missedPuts });
    for (let round = 0; round < Math.min(run.scale.rounds, ROUNDS_MAX); round++) {
      await withEachCluster(run, 3, workload, async (cluster) => {
        await measureAndRecord(run, workload, cluster.name, round, () =>
          measureRestore(cluster, run.scale.missedPuts, run.progress),
        );
      });
    }
  },
};

async function measureRestore(
  cluster: ClusterUnderTest,
  missedPuts: number,
  progress: (text: string) => void,
): Promise<WorkloadMetrics> {
  const leader = await findLeader(cluster.members);
  const follower = cluster.members.find((member) => member !== leader)!;
  const ports = cluster.members.filter((member) => member !== follower).map(({ port }) => port);
  const load = { ports, connections: CONNECTIONS_MAX, kinds: [createPutCalls(VALUE_BYTES)] as const };
  progress(`${cluster.name}: ${missedPuts.toLocaleString('en')} puts while a follower is down`);
  await follower.stop('SIGKILL');
  const backlogLoad = await Load.open({ ...load, clients: BACKLOG_CLIENTS });
  const smallPutLoad = await Load.open({ ...load, clients: CLIENTS });
  try {
    await backlogLoad.run((calls) => calls < missedPuts);
    await sleep(SETTLE_MS);
    leader.startLoopMonitor();
    follower.start();
    const startMs = performance.now();
    let tookSeconds: number | undefined;
    const catchingUp = monitorCatchUp(follower, leader).finally(() => {
      tookSeconds = (performance.now() - startMs) / 1000;
    });
    const shouldContinue = (): boolean => tookSeconds === undefined;
    const [result] = await Promise.all([smallPutLoad.run(shouldContinue, { perSecond: PUTS_PER_SECOND }), catchingUp]);
    const loops = [await leader.stopLoopMonitor(), await follower.stopLoopMonitor()];
    const metrics: WorkloadMetrics = { ...computeMetrics(result), tookSeconds: tookSeconds! };
    metrics.peakBytes = (await readMemory(follower.pid)).peakBytes;
    for (const loop of loops) {
      if (loop === undefined) continue;
      metrics.loopP999Ms = Math.max(metrics.loopP999Ms ?? 0, loop.p999Ms);
      metrics.loopMaxMs = Math.max(metrics.loopMaxMs ?? 0, loop.maxMs);
    }
    return metrics;
  } finally {
    backlogLoad.close();
    smallPutLoad.close();
  }
}

/**
 * Starts monitoring the follower's event loop only after its first response, because earlier stalls do not delay any
 * client.
 */
async function monitorCatchUp(follower: MemberUnderTest, leader: MemberUnderTest): Promise<void> {
  const deadlineMs = performance.now() + START_TIMEOUT_MS;
  while (
    !(await fetchStatus(follower).then(
      () => true,
      () => false,
    ))
  ) {
    if (performance.now() > deadlineMs)
      throw new Error(`the follower does not answer ${START_TIMEOUT_MS} ms after its start`);
    await sleep(POLL_MS);
  }
  follower.startLoopMonitor();
  await waitForCatchUp(follower, leader);
}
