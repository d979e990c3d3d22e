/** The benchmark phases, in execution order. */
import { rpcs } from '../../core/rpc/table.ts';
import { sleep } from '../../lib/async/wait.ts';
import { monotonicMs } from '../../lib/host/boot.ts';
import { formatNumber } from '../report/tables.ts';
import { Histogram } from '../support/histogram.ts';
import { hashPassword, LOCAL_ENDPOINTS, withPartition } from './cluster.ts';
import { withCpuLimit } from './cpu-limit.ts';
import { TTL_SECONDS } from './plan.ts';
import type { PhaseMetrics, Testbed } from './testbed.ts';

export interface PhaseOutcome extends PhaseMetrics {
  readonly remark?: string;
  /** The measurement window, if it is longer than the phase. */
  readonly windowMs?: number;
}

/** One agent reconciliation interval. */
const IDLE_MS = 30_000;
const CHANGE_COUNT = 100;
const CHANGE_INTERVAL_MS = 300;
/** The fraction of the fleet that is restarting at any time. */
const ROLLING_FRACTION = 0.02;
/** Long enough for a lease to expire. */
const PAST_TTL_MS = (TTL_SECONDS + 5) * 1_000;

export const PHASES: Readonly<Record<string, (testbed: Testbed, windowMs: number) => Promise<PhaseOutcome>>> = {
  async start(testbed, windowMs) {
    const hashSeconds = testbed.plan.auth.startsWith('password') ? await timeHashes(testbed.plan.agents) : undefined;
    const readAuthRevision = async () => (await testbed.cluster.client.call(rpcs.authStatus, {})).authRevision;
    const authRevision = await readAuthRevision();
    const outcome = await measureRecovery(testbed, windowMs, async () => {
      await testbed.shards.broadcast('start', Math.ceil(testbed.plan.starting / testbed.shards.pids.length));
      await testbed.waitUntilSettled(0);
    });
    if ((await readAuthRevision()) !== authRevision) throw new Error('starting the fleet changed the auth revision');
    return hashSeconds
      ? { ...outcome, remark: `one hash for each agent takes ${formatNumber(hashSeconds)} s` }
      : outcome;
  },

  idle: (testbed) => testbed.measure(() => sleep(IDLE_MS)),

  async change(testbed) {
    const latencyMs = new Histogram();
    const metrics = await testbed.measure(async () => {
      for (let weight = CHANGE_COUNT; weight >= 1; weight--) {
        await testbed.shards.broadcast('expectWeight', weight);
        const startMs = monotonicMs();
        const [arrivals] = await Promise.all([
          testbed.shards.broadcast('setWeight', weight),
          sleep(CHANGE_INTERVAL_MS),
        ]);
        latencyMs.record(Math.max(...arrivals) - startMs);
      }
      await testbed.waitUntilSettled(0);
    });
    const [p50, p99] = [0.5, 0.99].map((share) => formatNumber(latencyMs.percentile(share)));
    return { ...metrics, remark: `${CHANGE_COUNT} changes reached the last agent in ${p50} ms (p50), ${p99} ms (p99)` };
  },

  upgrade: (testbed, windowMs) =>
    measureRecovery(testbed, windowMs, async () => {
      await testbed.shards.broadcast(
        'start',
        Math.ceil((testbed.plan.agents * ROLLING_FRACTION) / testbed.shards.pids.length),
      );
      await testbed.waitUntilSettled(0);
    }),

  async restart(testbed, windowMs) {
    const { members } = testbed.cluster;
    const outcome = await measureRecovery(testbed, windowMs, async () => {
      await Promise.all(members.map((member) => member.stop('SIGKILL')));
      await sleep(PAST_TTL_MS);
      for (const member of members) member.start();
      await testbed.waitUntilSettled();
    });
    return { ...outcome, seconds: outcome.seconds - PAST_TTL_MS / 1_000 };
  },

  async leader(testbed, windowMs) {
    const { client, members } = testbed.cluster;
    const statuses = await Promise.all(LOCAL_ENDPOINTS.map((endpoint) => client.status(endpoint)));
    const leader = members[statuses.findIndex((status) => status.leader === status.header?.member_id)]!;
    return measureRecovery(testbed, windowMs, async () => {
      await leader.stop('SIGKILL');
      await testbed.waitUntilSettled();
      leader.start();
    });
  },

  async partition(testbed, windowMs) {
    await withPartition(() => testbed.waitForExpiry());
    return measureRecovery(testbed, windowMs, () => testbed.waitUntilSettled());
  },

  async throttled(testbed, windowMs) {
    await withPartition(() => testbed.waitForExpiry());
    const pids = testbed.cluster.members.map(({ pid }) => pid);
    return measureRecovery(testbed, windowMs, () => withCpuLimit(pids, 0.5, () => testbed.waitUntilSettled()));
  },
};

/**
 * Times `work`, then keeps counting until any lease that it starved would have expired, and for at least `windowMs` in
 * total.
 */
async function measureRecovery(testbed: Testbed, windowMs: number, work: () => Promise<void>): Promise<PhaseOutcome> {
  let seconds = 0;
  const metrics = await testbed.measure(async () => {
    const startMs = performance.now();
    await work();
    seconds = (performance.now() - startMs) / 1_000;
    await sleep(Math.max(PAST_TTL_MS, windowMs - seconds * 1_000));
  });
  return { ...metrics, seconds, windowMs: Math.max(windowMs, seconds * 1_000 + PAST_TTL_MS) };
}

/** Returns the total time in seconds. Yields between hashes to keep this process's connections alive. */
async function timeHashes(count: number): Promise<number> {
  let totalMs = 0;
  for (let i = 0; i < count; i++) {
    const startMs = performance.now();
    hashPassword();
    totalMs += performance.now() - startMs;
    await sleep(0);
  }
  return totalMs / 1_000;
}
