/**
 * Latency metrics for a member's disk, apply, maintenance and event loop work. Some use etcd's names and help text
 * (Apache-2.0); the rest are specific to Roster.
 */

import type { Registry } from 'prom-client';
import type { Rpc } from '../../../core/rpc/rpc.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { DurationHistogram } from '../../member/measurements/duration-histogram.ts';
import type { Measurements } from '../../member/measurements/measurements.ts';
import { BOUNDS_MS, mergeHistograms, rebucket } from './buckets.ts';
import type { RpcCounts } from './call-counts.ts';
import { registerHistogram } from './histogram-metric.ts';
import { createPlainMetrics } from './plain-metrics.ts';

export function registerWorkMetrics(registry: Registry, measurements: Measurements): void {
  const { walWrite, backendCommit, compaction, loopLag, stages } = measurements;
  const { gauge, counter } = createPlainMetrics(registry);
  const addHistogram = (name: string, help: string, histogram: DurationHistogram) =>
    registerHistogram(registry, name, help, [], () => [{ labels: {}, histogram }]);
  addHistogram('etcd_disk_wal_fsync_duration_seconds', 'The latency distributions of fsync called by WAL.', walWrite);
  // Roster writes and syncs in a single call, so both metrics share a histogram.
  addHistogram('etcd_disk_wal_write_duration_seconds', 'The latency distributions of write called by WAL.', walWrite);
  gauge('etcd_disk_wal_write_bytes_total', 'Total number of bytes written in WAL.', () => measurements.walWriteBytes);
  addHistogram(
    'etcd_disk_backend_commit_duration_seconds',
    'The latency distributions of commit called by backend.',
    backendCommit,
  );
  registerHistogram(
    registry,
    'etcd_debugging_mvcc_db_compaction_total_duration_milliseconds',
    'Bucketed histogram of db compaction total duration.',
    [],
    () => [{ labels: {}, histogram: compaction }],
    1,
  );
  // Entries are applied in batches, which mix requests of all kinds.
  const applied = { version: 'v3', op: 'Batch', success: 'true' };
  registerHistogram(
    registry,
    'etcd_server_apply_duration_seconds',
    'The latency distributions of v2 apply called by backend.',
    ['version', 'op', 'success'],
    () => [{ labels: applied, histogram: stages.apply }],
  );
  addHistogram('roster_event_loop_lag_seconds', 'Event loop lag, sampled ten times per second.', loopLag);
  counter(
    'roster_event_loop_busy_seconds_total',
    'Total time the event loop has been busy, in seconds.',
    () => performance.eventLoopUtilization().active / 1000,
  );
  registerHistogram(
    registry,
    'roster_stage_duration_seconds',
    'Duration of each write stage, per batch.',
    ['stage'],
    () => [
      { labels: { stage: 'turn' }, histogram: stages.turn },
      { labels: { stage: 'log' }, histogram: stages.log },
      { labels: { stage: 'commit' }, histogram: stages.commit },
      { labels: { stage: 'apply' }, histogram: stages.apply },
      { labels: { stage: 'answer' }, histogram: stages.answer },
    ],
  );
}

/**
 * etcd measures these durations inside each operation. Roster reports the duration of the corresponding RPC instead.
 */
export function registerMaintenanceMetrics(registry: Registry, calls: RpcCounts, { stages }: Measurements): void {
  const { gauge, counter } = createPlainMetrics(registry);
  const addRpcHistogram = (name: string, help: string, rpc: Rpc, boundsMs: readonly number[]) =>
    registerHistogram(registry, name, help, [], () => {
      const { succeeded, failed } = calls.get(rpc.path)!;
      return [{ labels: {}, histogram: rebucket(mergeHistograms(succeeded, failed), boundsMs) }];
    });
  const { hash, snapshot, defrag } = BOUNDS_MS;
  addRpcHistogram(
    'etcd_mvcc_hash_duration_seconds',
    'The latency distribution of storage hash operation.',
    rpcs.hash,
    hash,
  );
  addRpcHistogram(
    'etcd_mvcc_hash_rev_duration_seconds',
    'The latency distribution of storage hash by revision operation.',
    rpcs.hashKv,
    hash,
  );
  addRpcHistogram(
    'etcd_disk_backend_snapshot_duration_seconds',
    'The latency distribution of backend snapshots.',
    rpcs.snapshot,
    snapshot,
  );
  addRpcHistogram(
    'etcd_disk_backend_defrag_duration_seconds',
    'The latency distribution of backend defragmentation.',
    rpcs.defragment,
    defrag,
  );
  gauge(
    'etcd_disk_defrag_inflight',
    'Whether or not defrag is active on the member. 1 means active, 0 means not.',
    () => {
      const { started, handled } = calls.get(rpcs.defragment.path)!;
      return started > handled.reduce((sum, count) => sum + count, 0) ? 1 : 0;
    },
  );
  registerReceivedSnapshotMetrics(registry, stages);

  const promote = () => calls.get(rpcs.memberPromote.path)!;
  counter(
    'etcd_server_learner_promote_successes',
    'The total number of successful learner promotions while this member is leader.',
    () => promote().handled[0] ?? 0,
  );
  counter(
    'etcd_server_learner_promote_failures',
    'The total number of failed learner promotions (likely learner not ready) while this member is leader.',
    ['Reason'],
    () => [...promote().refusals].map(([Reason, value]) => ({ labels: { Reason }, value })),
  );
  counter(
    'etcd_network_server_stream_failures_total',
    'The total number of stream failures from the local server.',
    ['Type', 'API'],
    () =>
      STREAMS.flatMap(({ API, path }) =>
        (['receive', 'send'] as const).flatMap((Type) => {
          const value = calls.get(path)!.broken[Type];
          return value === 0 ? [] : [{ labels: { Type, API }, value }];
        }),
      ),
  );
}

const STREAMS = [
  { API: 'watch', path: rpcs.watch.path },
  { API: 'lease-keepalive', path: rpcs.leaseKeepAlive.path },
] as const;

/**
 * Received snapshots are written directly to a database, so there is no separate file to sync and the fsync histograms
 * stay empty.
 */
function registerReceivedSnapshotMetrics(registry: Registry, { snapshots }: Measurements['stages']): void {
  const addHistogram = (name: string, help: string, read: () => DurationHistogram) =>
    registerHistogram(registry, name, help, [], () => [{ labels: {}, histogram: read() }]);
  addHistogram('etcd_snap_db_save_total_duration_seconds', 'The total latency distributions of v3 snapshot save', () =>
    [...snapshots.get('receive').values()]
      .map(({ duration }) => duration)
      .reduce(mergeHistograms, DurationHistogram.exponential(100, 10)),
  );
  const empty = DurationHistogram.exponential(1, 14);
  addHistogram(
    'etcd_snap_db_fsync_duration_seconds',
    'The latency distributions of fsyncing .snap.db file',
    () => empty,
  );
  addHistogram('etcd_snap_fsync_duration_seconds', 'The latency distributions of fsync called by snap.', () => empty);
}
