/** The benchmark phases, in execution order. */
import { monotonicMs } from '../../lib/host/boot.ts';
import { sleep } from '../../lib/host/wait.ts';
import { short } from '../report/tables.ts';
import { Histogram } from '../support/histogram.ts';
import { hashPassword, LOCAL_ENDPOINTS, partitioned } from './cluster.ts';
import { TTL_SECONDS } from './plan.ts';
import type { Figures, Site } from './site.ts';
import { throttled } from './throttle.ts';

export interface Outcome extends Figures {
  readonly remark?: string;
  /** The measurement window, if it is longer than the phase. */
  readonly windowMs?: number;
}

/** One agent reconciliation interval. */
const IDLE_MS = 30_000;
const CHANGES = 100;
const CHANGE_INTERVAL_MS = 300;
/** The fraction of the fleet that is restarting at any time. */
const ROLLING_SHARE = 0.02;
/** Long enough for a lease to expire. */
const PAST_TTL_MS = (TTL_SECONDS + 5) * 1_000;

export const PHASES: Readonly<Record<string, (site: Site, windowMs: number) => Promise<Outcome>>> = {
  async start(site, windowMs) {
    const hashSeconds = site.plan.auth === 'certificate' ? undefined : await timeHashes(site.plan.agents);
    const outcome = await recover(site, windowMs, async () => {
      await site.shards.ask('start', Math.ceil(site.plan.starting / site.shards.pids.length));
      await site.settle(0);
    });
    return hashSeconds ? { ...outcome, remark: `one hash for each agent takes ${short(hashSeconds)} s` } : outcome;
  },

  idle: (site) => site.measure(() => sleep(IDLE_MS)),

  async change(site) {
    const latencyMs = new Histogram();
    const figures = await site.measure(async () => {
      for (let weight = CHANGES; weight >= 1; weight--) {
        await site.shards.ask('expectWeight', weight);
        const startMs = monotonicMs();
        const [arrivals] = await Promise.all([site.shards.ask('setWeight', weight), sleep(CHANGE_INTERVAL_MS)]);
        latencyMs.record(Math.max(...arrivals) - startMs);
      }
      await site.settle(0);
    });
    const [p50, p99] = [0.5, 0.99].map((share) => short(latencyMs.percentile(share)));
    return { ...figures, remark: `${CHANGES} changes reached the last agent in ${p50} ms (p50), ${p99} ms (p99)` };
  },

  upgrade: (site, windowMs) =>
    recover(site, windowMs, async () => {
      await site.shards.ask('start', Math.ceil((site.plan.agents * ROLLING_SHARE) / site.shards.pids.length));
      await site.settle(0);
    }),

  async restart(site, windowMs) {
    const { members } = site.cluster;
    const outcome = await recover(site, windowMs, async () => {
      await Promise.all(members.map((member) => member.end('SIGKILL')));
      await sleep(PAST_TTL_MS);
      for (const member of members) member.start();
      await site.settle();
    });
    return { ...outcome, seconds: outcome.seconds - PAST_TTL_MS / 1_000 };
  },

  async leader(site, windowMs) {
    const { client, members } = site.cluster;
    const statuses = await Promise.all(LOCAL_ENDPOINTS.map((endpoint) => client.status(endpoint)));
    const leader = members[statuses.findIndex((status) => status.leader === status.header?.member_id)]!;
    return recover(site, windowMs, async () => {
      await leader.end('SIGKILL');
      await site.settle();
      leader.start();
    });
  },

  async partition(site, windowMs) {
    await partitioned(() => site.expire());
    return recover(site, windowMs, () => site.settle());
  },

  async throttled(site, windowMs) {
    await partitioned(() => site.expire());
    const pids = site.cluster.members.map(({ pid }) => pid);
    return recover(site, windowMs, () => throttled(pids, 0.5, () => site.settle()));
  },
};

/**
 * Times `work`, then keeps counting until any lease that it starved would have expired, and for at least `windowMs` in
 * total.
 */
async function recover(site: Site, windowMs: number, work: () => Promise<void>): Promise<Outcome> {
  let seconds = 0;
  const figures = await site.measure(async () => {
    const startMs = performance.now();
    await work();
    seconds = (performance.now() - startMs) / 1_000;
    await sleep(Math.max(PAST_TTL_MS, windowMs - seconds * 1_000));
  });
  return { ...figures, seconds, windowMs: Math.max(windowMs, seconds * 1_000 + PAST_TTL_MS) };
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
