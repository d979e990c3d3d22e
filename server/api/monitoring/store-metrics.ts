/**
 * Store metrics: keys, revisions, space, leases, watches and alarms. Some use etcd's names and help text (Apache-2.0);
 * the rest are specific to Roster.
 */

import type { Registry } from 'prom-client';
import type { Rpc } from '../../../core/rpc/rpc.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { toByteString } from '../../../core/util/bytes.ts';
import { AlarmType } from '../../../core/wire/messages.ts';
import { BACKUP_REPORT_KEY, parseBackupReport } from '../../../model/backup-report.ts';
import { PROBLEM_SEVERITIES } from '../../../model/problems/problem.ts';
import type { Measurements } from '../../member/measurements/measurements.ts';
import type { RpcContext } from '../rpc/context.ts';
import { computeStoreSize } from '../rpc/store-size.ts';
import type { RpcCounts } from './call-counts.ts';
import { FleetProblemCounter } from './fleet-problems.ts';
import { registerHistogram } from './histogram-metric.ts';
import { createPlainMetrics } from './plain-metrics.ts';
import { countRolloutProblems, type RolloutCounts } from './rollout-problems.ts';

export interface StoreSources extends Pick<Measurements, 'leaseTtl'> {
  readonly compactedAtMs: () => number;
  /** Free space on the database disk. */
  readonly diskFreeBytes: () => number;
}

export function registerStoreMetrics(
  registry: Registry,
  context: RpcContext,
  calls: RpcCounts,
  { compactedAtMs, diskFreeBytes, leaseTtl }: StoreSources,
): void {
  const { gauge, counter } = createPlainMetrics(registry);
  const { machine, node } = context;
  const started = ({ path }: Rpc) => calls.get(path)?.started ?? 0;

  registerSpaceMetrics(registry, context);
  gauge('roster_disk_free_bytes', 'Free space on the database disk, in bytes.', diskFreeBytes);
  gauge(
    'roster_snapshot_sent_seconds',
    'Unix time of the last completed snapshot download from this member. Resets to 0 on restart.',
    () => context.snapshots.sentAtMs / 1000,
  );
  gauge('roster_backup_saved_seconds', 'Unix time of the last rosterctl backup --report, or 0.', () => {
    const found = machine.store.range(BACKUP_REPORT_KEY, '');
    const value = typeof found === 'string' ? undefined : found.kvs[0]?.value;
    return ((value && parseBackupReport(toByteString(value)))?.savedMs ?? 0) / 1000;
  });
  const problems = new FleetProblemCounter(() => machine.store);
  gauge(
    'roster_fleet_problems',
    'Number of problems behind the entries of rosterctl failing. Absent while it is unknown.',
    ['severity'],
    async () => {
      const counts = await problems.read();
      return counts ? PROBLEM_SEVERITIES.map((severity) => ({ labels: { severity }, value: counts[severity] })) : [];
    },
  );
  // A scrape collects all metrics concurrently, so these share one scan.
  let scan: Promise<RolloutCounts> | undefined;
  const countRollouts = (name: keyof RolloutCounts) => async () => {
    scan ??= countRolloutProblems(() => machine.store).finally(() => (scan = undefined));
    return (await scan)[name];
  };
  gauge(
    'roster_rollouts_halted',
    'Number of rollout groups that a failed restart or a pause has halted.',
    countRollouts('halted'),
  );
  gauge(
    'roster_rollouts_blocked',
    'Number of rollout groups that wait for more instances to be serving.',
    countRollouts('blocked'),
  );
  gauge(
    'roster_rollouts_crashing',
    'Number of rollout groups with an instance that keeps crashing.',
    countRollouts('crashing'),
  );
  counter('etcd_mvcc_put_total', 'Total number of puts seen by this member.', () => machine.store.changes.puts);
  counter(
    'etcd_mvcc_delete_total',
    'Total number of deletes seen by this member.',
    () => machine.store.changes.deletes,
  );
  counter('etcd_mvcc_txn_total', 'Total number of txns seen by this member.', () => machine.store.changes.txns);
  counter(
    'etcd_mvcc_range_total',
    'Total number of ranges seen by this member.',
    () => started(rpcs.range) + started(rpcs.rangeStream),
  );
  counter('etcd_debugging_mvcc_events_total', 'Total number of events sent by this member.', () => {
    const { puts, deletes } = machine.store.changes;
    return puts + deletes;
  });
  gauge(
    'etcd_debugging_mvcc_total_put_size_in_bytes',
    'The total size of put kv pairs seen by this member.',
    () => machine.store.changes.putBytes,
  );
  gauge('etcd_debugging_mvcc_keys_total', 'Total number of keys.', () => machine.store.keyCount);
  gauge('etcd_debugging_mvcc_current_revision', 'The current revision of store.', () => machine.store.revision);
  gauge(
    'etcd_debugging_mvcc_compact_revision',
    'The revision of the last compaction in store.',
    () => machine.store.compactRevision,
  );
  counter(
    'etcd_debugging_mvcc_db_compaction_keys_total',
    'Total number of db keys compacted.',
    () => machine.store.compactedRows,
  );
  gauge(
    'etcd_debugging_mvcc_db_compaction_last',
    'The unix time of the last db compaction. Resets to 0 on start.',
    () => compactedAtMs() / 1000,
  );
  gauge('etcd_debugging_mvcc_watch_stream_total', 'Total number of watch streams.', () => machine.hub.counts.streams);
  gauge('etcd_debugging_mvcc_watcher_total', 'Total number of watchers.', () => machine.hub.counts.watchers);
  gauge(
    'etcd_debugging_mvcc_slow_watcher_total',
    'Total number of unsynced slow watchers.',
    () => machine.hub.counts.unsynced,
  );
  gauge('etcd_debugging_auth_revision', 'The current revision of auth store.', () => machine.auth.revision);

  const { leaseCounts } = machine;
  counter('etcd_debugging_lease_granted_total', 'The total number of granted leases.', () => leaseCounts.granted);
  counter('etcd_debugging_lease_revoked_total', 'The total number of revoked leases.', () => leaseCounts.revoked);
  counter(
    'etcd_debugging_lease_renewed_total',
    'The number of renewed leases seen by the leader.',
    () => leaseCounts.renewed,
  );
  counter('etcd_debugging_server_lease_expired_total', 'The total number of expired leases.', () => node.expiredLeases);
  const ttls = () => [{ labels: {}, histogram: leaseTtl }];
  registerHistogram(registry, 'etcd_debugging_lease_ttl_total', 'Bucketed histogram of lease TTLs.', [], ttls, 1);
}

/**
 * The etcd size metrics report usage that counts against the quota (live keys and retained history), because alerts
 * compare them with the quota. The file also contains reusable free pages, so its size matters only for disk usage.
 */
function registerSpaceMetrics(registry: Registry, context: RpcContext): void {
  const { gauge } = createPlainMetrics(registry);
  const { machine } = context;
  const size = () => computeStoreSize(context);
  const allocated = 'Database size that counts against the quota, in bytes.';
  gauge('etcd_mvcc_db_total_size_in_bytes', allocated, () => size().totalBytes);
  gauge(
    'etcd_debugging_mvcc_db_total_size_in_bytes',
    'Former name of etcd_mvcc_db_total_size_in_bytes.',
    () => size().totalBytes,
  );
  gauge(
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'Total size of the underlying database logically in use in bytes.',
    () => size().inUseBytes,
  );
  // Infinite when there is no quota, so that usage alerts never fire.
  gauge('etcd_server_quota_backend_bytes', 'Current backend storage quota size in bytes.', () => {
    const bytesMax = context.quota?.bytesMax ?? -1;
    return bytesMax < 0 ? Number.POSITIVE_INFINITY : bytesMax;
  });
  gauge('roster_store_live_bytes', 'Size of live data, excluding history, in bytes.', () => machine.store.bytes.live);
  gauge(
    'roster_store_history_bytes',
    'Size of the history that compaction can reclaim, in bytes.',
    () => machine.store.bytes.history,
  );
  gauge('roster_store_used_bytes', 'Bytes that count against the quota.', () => machine.usedBytes);
  gauge('roster_db_file_bytes', 'Size of the database file in bytes.', () => machine.backend.size().total);
  gauge(
    'roster_db_file_in_use_bytes',
    'Size of the database file excluding free pages, in bytes.',
    () => machine.backend.size().inUse,
  );
  gauge(
    'etcd_mvcc_db_open_read_transactions',
    'The number of currently open read transactions',
    () => machine.backend.openViews,
  );
  gauge(
    'etcd_debugging_server_alarms',
    'Set to 1 for each active alarm, by member and alarm type.',
    ['server_id', 'alarm_type'],
    () =>
      machine.alarms.list().map(({ memberID, alarm }) => ({
        labels: { server_id: memberID.toString(16), alarm_type: ALARM_NAMES.get(alarm) ?? String(alarm) },
        value: 1,
      })),
  );
}

const ALARM_NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(AlarmType.values).map(([name, number]) => [number, name]),
);
