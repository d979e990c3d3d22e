/** Measures memory, disk usage and startup time for stores with many keys. */

import { setTimeout as sleep } from 'node:timers/promises';
import { rpcs } from '../../core/rpc/table.ts';
import { encode } from '../../core/wire/binary.ts';
import { RangeRequest } from '../../core/wire/messages.ts';
import { formatFillKey, populateStore } from '../support/fill.ts';
import { createWorkload, type WorkloadMetrics } from '../support/measurement.ts';
import { readDiskUsage, readMemory } from '../support/proc.ts';
import { VALUE_BYTES } from '../support/puts.ts';
import type { ClusterUnderTest, MemberUnderTest } from '../support/servers.ts';
import { callOnce } from '../support/status.ts';
import { type BenchmarkSection, measureAndRecord, type SectionRun, withEachCluster } from './section.ts';

const SETTLE_MS = 3000;
const POLL_MS = 5;
const START_TIMEOUT_MS = 300_000;
const RESTART_COUNT = 3;
/** Rough fill rate and startup overhead, used only to estimate the section's duration. */
const KEYS_PER_SECOND = 15_000;
const OVERHEAD_SECONDS = 25;

export const sizesSection: BenchmarkSection = {
  name: 'sizes',
  estimateSeconds: ({ sizes }) => 2 * sizes.reduce((sum, keys) => sum + keys / KEYS_PER_SECOND + OVERHEAD_SECONDS, 0),
  async run(run) {
    for (const keys of run.scale.sizes) {
      const workload = createWorkload('stored keys', { keys, valueBytes: VALUE_BYTES });
      run.progress(`${keys.toLocaleString('en')} keys in the store`);
      await withEachCluster(run, 1, workload, (cluster) => measureSize(run, cluster, keys));
    }
  },
};

async function measureSize(run: SectionRun, cluster: ClusterUnderTest, keys: number): Promise<void> {
  const { name } = cluster;
  const member = cluster.members[0]!;
  await measureAndRecord(run, createWorkload('stored keys', { keys, valueBytes: VALUE_BYTES }), name, 0, async () => {
    await populateStore(member, { keys, valueBytes: VALUE_BYTES });
    await sleep(SETTLE_MS);
    const diskBytes = await readDiskUsage(member.dataDir);
    return { ...(await readMemory(member.pid)), diskBytes };
  });
  for (let round = 0; round < RESTART_COUNT; round++) {
    await measureAndRecord(run, createWorkload('start-up', { keys, valueBytes: VALUE_BYTES }), name, round, () =>
      measureRestart(member, keys),
    );
  }
}

/** Measures the time from process start to the first linearizable read, with a warm page cache. */
async function measureRestart(member: MemberUnderTest, keys: number): Promise<WorkloadMetrics> {
  await member.stop('SIGTERM');
  const startMs = performance.now();
  member.start();
  const last = encode(RangeRequest, { key: formatFillKey(keys - 1) });
  for (;;) {
    const reply = await callOnce(member, rpcs.range, last).catch(() => undefined);
    if (reply !== undefined) {
      if (reply.length < VALUE_BYTES) throw new Error('the last key is gone after a restart');
      break;
    }
    if (performance.now() - startMs > START_TIMEOUT_MS)
      throw new Error(`the server does not answer ${START_TIMEOUT_MS} ms after its start`);
    await sleep(POLL_MS);
  }
  const startSeconds = (performance.now() - startMs) / 1000;
  const { residentBytes, peakBytes } = await readMemory(member.pid);
  return { startSeconds, residentBytes, peakBytes };
}
