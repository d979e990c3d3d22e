/** A running cluster and its fleet, with per-phase measurement. */

import { prefixRange } from '../../client/kv/key.ts';
import { RosterError } from '../../core/errors.ts';
import { FilterType } from '../../core/wire/messages.ts';
import { sleep } from '../../lib/async/wait.ts';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import { MARKERS_PREFIX } from '../../model/services/hold-marker.ts';
import { DEFAULT_PREFIXES } from '../../model/services/layout.ts';
import { WAIT_TIMEOUT_MS } from '../agents/wait-until.ts';
import { readMemory } from '../support/proc.ts';
import { type FleetCluster, startCluster } from './cluster.ts';
import { Meter, readTotalCpuSeconds, type StoreCounts, sum } from './meter.ts';
import { type FleetPlan, INSTANCES_PER_AGENT } from './plan.ts';
import { type RenderedProxy, startProxy } from './proxy.ts';
import { Shards } from './shards.ts';

const POLL_MS = 500;
const PROGRESS_MS = 10_000;
const LAYOUT_PREFIXES = Object.values(DEFAULT_PREFIXES).map((prefix) => `${prefix}/`);

type Counts = StoreCounts &
  Record<'seconds' | 'agentCpuSeconds' | 'reloads' | 'revisions' | 'elections' | 'deletedKeys', number>;

export interface PhaseMetrics extends Counts {
  /** Number of instance keys written. */
  readonly writtenKeys: number;
  /** Resident memory of the largest member. */
  readonly residentBytes: number;
}

export class Testbed {
  readonly plan: FleetPlan;
  readonly cluster: FleetCluster;
  readonly shards: Shards;
  readonly #proxy: RenderedProxy;
  readonly #meter: Meter;
  #deletedKeys = 0;

  private constructor(plan: FleetPlan, cluster: FleetCluster, proxy: RenderedProxy) {
    this.plan = plan;
    this.cluster = cluster;
    this.shards = new Shards(plan);
    this.#proxy = proxy;
    this.#meter = new Meter(cluster.members);
  }

  static async start(plan: FleetPlan): Promise<Testbed> {
    const testbed = new Testbed(plan, await startCluster(plan), await startProxy(plan));
    for (const prefix of [...LAYOUT_PREFIXES, NODES_PREFIX]) void testbed.#countDeletions(prefix);
    await testbed.shards.broadcast('takeWarnings');
    return testbed;
  }

  async measure(work: () => Promise<void>): Promise<PhaseMetrics> {
    const before = await this.#readCounts();
    await work();
    const counts = await this.#readCounts();
    for (const name of Object.keys(counts) as (keyof Counts)[]) counts[name] -= before[name];
    const { client, members } = this.cluster;
    const since = { min_mod_revision: before.revisions + 1, keys_only: true };
    const written = await Promise.all(
      LAYOUT_PREFIXES.map((prefix) => client.range({ ...prefixRange(prefix), ...since })),
    );
    const memory = await Promise.all(members.map(({ pid }) => readMemory(pid)));
    const residentBytes = Math.max(...memory.map((usage) => usage.residentBytes));
    return { ...counts, writtenKeys: sum(written.map(({ kvs }) => kvs.length)), residentBytes };
  }

  /**
   * Waits until every agent has heard from the store since `sinceMs`, and both the store and the proxy are up to date.
   */
  waitUntilSettled(sinceMs = Date.now()): Promise<void> {
    return waitFor(async () => {
      const unsettled = sum(await this.shards.broadcast('countUnsettled', sinceMs));
      if (unsettled > 0) return `${unsettled} agents`;
      const { agents } = this.plan;
      const missing = 3 * agents * INSTANCES_PER_AGENT + 2 * agents - (await this.#countKeys(MARKERS_PREFIX));
      if (missing > 0) return `${missing} keys`;
      return (await this.#proxy.isCurrent()) ? undefined : 'the proxy';
    });
  }

  /** Waits until only the node records remain, since they survive an outage. */
  waitForExpiry(): Promise<void> {
    return waitFor(async () => ((await this.#countKeys()) > this.plan.agents ? 'leases to expire' : undefined));
  }

  async stop(): Promise<void> {
    this.cluster.client.close();
    await Promise.all([this.shards.stop(), this.#proxy.stop()]);
    await Promise.all(this.cluster.members.map((member) => member.stop('SIGTERM')));
  }

  /**
   * Counts deleted keys, to distinguish a lost lease from one that expires with no keys (after a restart, or because
   * its grant timed out).
   */
  async #countDeletions(prefix: string): Promise<void> {
    for await (const item of this.cluster.client.watch(prefix, { prefix: true, filters: [FilterType.values.NOPUT] })) {
      if (item.kind === 'compacted') throw new Error(`missed deletions below ${prefix}`);
      if (item.kind === 'events') this.#deletedKeys += item.events.length;
    }
  }

  async #countKeys(...extraPrefixes: string[]): Promise<number> {
    const ranges = [...LAYOUT_PREFIXES, NODES_PREFIX, ...extraPrefixes].map(prefixRange);
    const responses = await Promise.all(
      ranges.map((range) => this.cluster.client.range({ ...range, count_only: true })),
    );
    return sum(responses.map(({ count }) => count));
  }

  async #readCounts(): Promise<Counts> {
    const { header } = await this.cluster.client.range({ key: '/', count_only: true });
    return {
      ...(await this.#meter.read()),
      seconds: performance.now() / 1_000,
      agentCpuSeconds: await readTotalCpuSeconds(this.shards.pids),
      reloads: await this.#proxy.countReloads(),
      deletedKeys: this.#deletedKeys,
      revisions: header!.revision,
      elections: header!.raft_term,
    };
  }
}

/** Polls until `findMissing`, which describes what is still pending, returns undefined. */
async function waitFor(findMissing: () => Promise<string | undefined>): Promise<void> {
  const startMs = performance.now();
  for (let reportedMs = startMs; ; await sleep(POLL_MS)) {
    const missing = await findMissing().catch((error: unknown) => {
      if (!(error instanceof RosterError)) throw error;
      return `the store (${error.message})`;
    });
    if (missing === undefined) return;
    if (performance.now() - startMs > WAIT_TIMEOUT_MS) throw new Error(`gave up waiting for ${missing}`);
    if (performance.now() - reportedMs < PROGRESS_MS) continue;
    reportedMs = performance.now();
    console.error(`  waiting for ${missing}`);
  }
}
