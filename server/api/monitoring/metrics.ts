/**
 * Prometheus metrics with etcd's names, labels and help text (Apache-2.0), so that etcd dashboards and alerts work. Hot
 * paths only update plain numbers; everything else happens at scrape time.
 */

import { Registry } from 'prom-client';
import { GrpcStatus } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { PRODUCTION_SETTING_METRIC, type ProductionSettings } from '../../../model/production-settings.ts';
import { FEATURE_GATES } from '../../config/feature-gates.ts';
import { QUOTA_COMPACTION_METRIC, RETENTION_METRIC, type Retention } from '../../config/retention.ts';
import { ETCD_VERSION, ROSTER_COMMIT, ROSTER_VERSION } from '../../config/version.ts';
import type { Measurements } from '../../member/measurements/measurements.ts';
import type { CertificateValidity } from '../../member/problems/certificates.ts';
import type { Problem } from '../../member/problems/problem.ts';
import type { RpcContext } from '../rpc/context.ts';
import { BOUNDS_MS, rebucket } from './buckets.ts';
import type { RpcCounts } from './call-counts.ts';
import type { ClientRequestCounter } from './client-requests.ts';
import type { HealthCounts } from './health-counts.ts';
import { registerHistogram } from './histogram-metric.ts';
import { type PeerTraffic, registerPeerMetrics, registerSnapshotMetrics } from './peer-metrics.ts';
import { createPlainMetrics } from './plain-metrics.ts';
import { registerProcessMetrics } from './process-metrics.ts';
import { registerRpcMetrics } from './rpc-metrics.ts';
import { scrape } from './scrape.ts';
import { registerStoreMetrics } from './store-metrics.ts';
import { registerV2Metrics } from './v2-metrics.ts';
import { registerMaintenanceMetrics, registerWorkMetrics } from './work-metrics.ts';

export interface Metrics {
  readonly type: string;
  text(): Promise<string>;
}

interface ByteCounts {
  readonly received: number;
  readonly sent: number;
}

export interface MetricsSources {
  readonly clients: ClientRequestCounter;
  readonly calls: RpcCounts;
  readonly peers: PeerTraffic;
  readonly leaderChanges: { readonly count: number };
  readonly health: HealthCounts;
  readonly measurements: Measurements;
  /** This member's active problems. */
  readonly problems: () => readonly Problem[];
  readonly productionSettings: () => ProductionSettings;
  readonly retention: Retention | undefined;
  readonly dropsHistoryForSpace: boolean;
  readonly certificates: () => readonly CertificateValidity[];
  /** Free space on the database disk. */
  readonly diskFreeBytes: () => number;
  /** Bytes transferred on client connections, across all protocols. */
  readonly clientBytes: () => ByteCounts;
  /** Bytes of gRPC messages. */
  readonly grpcBytes: () => ByteCounts;
  /** See --metrics. */
  readonly extensive: boolean;
  /** See --feature-gates. */
  readonly featureGates: ReadonlyMap<string, boolean>;
}

export function createMetrics(context: RpcContext, sources: MetricsSources): Metrics {
  const registry = createMemberRegistry(context, sources);
  return { type: registry.contentType, text: () => scrape(registry) };
}

export function createMemberRegistry(context: RpcContext, sources: MetricsSources): Registry {
  const { calls, clients, peers, health, measurements } = sources;
  const registry = new Registry();
  clients.register(registry);
  registerServerMetrics(registry, context, sources);
  registerStoreMetrics(registry, context, calls, {
    leaseTtl: measurements.leaseTtl,
    compactedAtMs: () => measurements.compactedAtMs,
    diskFreeBytes: sources.diskFreeBytes,
  });
  registerIdentityMetrics(registry, context, sources.featureGates);
  registerPeerMetrics(registry, context, peers);
  registerSnapshotMetrics(registry, measurements.stages.snapshots);
  registerV2Metrics(registry, context.machine.v2Counts);
  registerRpcMetrics(registry, calls, sources.extensive);
  registerHistogram(registry, 'etcd_server_range_duration_seconds', RANGE_DURATION_HELP, ['success'], () => {
    const { succeeded, failed } = calls.get(rpcs.range.path)!;
    return [
      { labels: { success: 'true' }, histogram: rebucket(succeeded, BOUNDS_MS.range) },
      { labels: { success: 'false' }, histogram: rebucket(failed, BOUNDS_MS.range) },
    ];
  });
  registerWorkMetrics(registry, measurements);
  registerMaintenanceMetrics(registry, calls, measurements);
  registerHealthMetrics(registry, health);
  registerProblemMetrics(registry, sources);
  registerProcessMetrics(registry);
  return registry;
}

const RANGE_DURATION_HELP = 'The latency distributions of txn.Range';

function registerServerMetrics(registry: Registry, context: RpcContext, sources: MetricsSources): void {
  const { calls, leaderChanges, measurements, clientBytes, grpcBytes } = sources;
  const { gauge, counter } = createPlainMetrics(registry);
  const { node } = context;
  gauge('etcd_server_has_leader', 'Whether or not a leader exists. 1 is existence, 0 is not.', () =>
    node.status().leader === 0n ? 0 : 1,
  );
  gauge('etcd_server_is_leader', 'Whether or not this member is a leader. 1 if is, 0 otherwise.', () =>
    node.status().isLeader ? 1 : 0,
  );
  gauge('etcd_server_is_learner', 'Whether or not this member is a learner. 1 if is, 0 otherwise.', () =>
    context.isLearner() ? 1 : 0,
  );
  counter('etcd_server_leader_changes_seen_total', 'The number of leader changes seen.', () => leaderChanges.count);
  gauge(
    'etcd_server_proposals_committed_total',
    'The total number of consensus proposals committed.',
    () => node.status().commitIndex,
  );
  gauge(
    'etcd_server_proposals_applied_total',
    'The total number of consensus proposals applied.',
    () => node.status().appliedIndex,
  );
  gauge(
    'etcd_server_proposals_pending',
    'The current number of pending proposals to commit.',
    () => node.pendingProposals,
  );
  counter('etcd_server_proposals_failed_total', 'The total number of failed proposals seen.', () =>
    countFailedWrites(calls),
  );
  counter(
    'etcd_server_slow_apply_total',
    'The total number of slow apply requests (likely overloaded from slow disk).',
    () => measurements.stages.slowApplies,
  );
  counter(
    'etcd_server_read_indexes_failed_total',
    'The total number of failed read indexes seen.',
    () => node.failedReads,
  );
  counter(
    'etcd_server_slow_read_indexes_total',
    "The total number of pending read indexes not in sync with leader's or timed out read index requests.",
    () => node.slowReads,
  );
  counter(
    'etcd_server_heartbeat_send_failures_total',
    'The total number of leader heartbeat send failures (likely overloaded from slow disk).',
    () => measurements.lateHeartbeats,
  );
  gauge(
    'etcd_server_snapshot_apply_in_progress_total',
    '1 if the server is applying the incoming snapshot. 0 if none.',
    () => node.snapshotCounts.installing,
  );
  counter(
    'etcd_network_client_grpc_received_bytes_total',
    'The total number of bytes received from grpc clients.',
    () => grpcBytes().received,
  );
  counter(
    'etcd_network_client_grpc_sent_bytes_total',
    'The total number of bytes sent to grpc clients.',
    () => grpcBytes().sent,
  );
  counter('roster_client_received_bytes_total', 'Bytes received on client connections.', () => clientBytes().received);
  counter('roster_client_sent_bytes_total', 'Bytes sent on client connections.', () => clientBytes().sent);
}

const WRITE_RPCS = [rpcs.put, rpcs.deleteRange, rpcs.txn, rpcs.compact, rpcs.leaseGrant, rpcs.leaseRevoke];
/** Statuses for timeouts and loss of the leader. Such a write may still have been applied. */
const FAILED_WRITE_STATUSES = [GrpcStatus.CANCELLED, GrpcStatus.DEADLINE_EXCEEDED, GrpcStatus.UNAVAILABLE];

function countFailedWrites(calls: RpcCounts): number {
  let failed = 0;
  for (const { path } of WRITE_RPCS) {
    const handled = calls.get(path)?.handled;
    for (const status of FAILED_WRITE_STATUSES) failed += handled?.[status] ?? 0;
  }
  return failed;
}

/** Read by `rosterctl doctor`, which uses the first metric to detect that this member supports problem reporting. */
function registerProblemMetrics(
  registry: Registry,
  { problems, productionSettings, retention, dropsHistoryForSpace, certificates }: MetricsSources,
): void {
  const { gauge } = createPlainMetrics(registry);
  gauge('roster_member_problems', 'Number of active problems on this member.', () => problems().length);
  gauge(
    'roster_member_problem',
    'Set to 1 for each active problem on this member.',
    ['name', 'severity', 'text', 'remedy'],
    () =>
      problems().map(({ name, severity, text, remedy }) => ({ labels: { name, severity, text, remedy }, value: 1 })),
  );
  gauge(PRODUCTION_SETTING_METRIC, 'Whether this member has each setting recommended for production.', ['name'], () =>
    Object.entries(productionSettings()).map(([name, isSet]) => ({ labels: { name }, value: Number(isSet) })),
  );
  gauge(QUOTA_COMPACTION_METRIC, 'Whether this member drops its oldest history above 90% of its quota.', [], () => [
    { labels: {}, value: Number(dropsHistoryForSpace) },
  ]);
  gauge(
    RETENTION_METRIC,
    'History that automatic compaction keeps, in seconds or revisions; 0 if no retention is set.',
    ['mode'],
    () => [
      {
        labels: { mode: retention?.mode ?? 'periodic' },
        value: retention?.mode === 'revision' ? retention.revisions : (retention?.periodMs ?? 0) / 1000,
      },
    ],
  );
  gauge(
    'roster_certificate_end_seconds',
    'Expiration time of each TLS certificate in use, in Unix seconds.',
    ['flag'],
    () => certificates().map(({ flag, notAfterMs }) => ({ labels: { flag }, value: notAfterMs / 1000 })),
  );
}

/** Metrics for /health, /livez and /readyz. */
function registerHealthMetrics(registry: Registry, health: HealthCounts): void {
  const { gauge, counter } = createPlainMetrics(registry);
  counter('etcd_server_health_success', 'The total number of successful health checks', () => health.successes);
  counter('etcd_server_health_failures', 'The total number of failed health checks', () => health.failures);
  gauge('etcd_server_healthcheck', 'The result of each kind of healthcheck.', ['type', 'name'], () =>
    [...health.checks].map(({ type, name, isHealthy }) => ({ labels: { type, name }, value: isHealthy ? 1 : 0 })),
  );
  counter(
    'etcd_server_healthchecks_total',
    'The total number of each kind of healthcheck.',
    ['type', 'name', 'status'],
    () =>
      [...health.checks].flatMap(({ type, name, success, error }) => [
        { labels: { type, name, status: 'success' }, value: success },
        { labels: { type, name, status: 'error' }, value: error },
      ]),
  );
}

function registerIdentityMetrics(registry: Registry, context: RpcContext, gates: ReadonlyMap<string, boolean>): void {
  const { gauge } = createPlainMetrics(registry);
  const infoGauge = (name: string, help: string, label: string, value: string) =>
    gauge(name, help, [label], () => [{ labels: { [label]: value }, value: 1 }]);
  infoGauge(
    'etcd_server_version',
    "Which version is running. 1 for 'server_version' label with current version.",
    'server_version',
    ETCD_VERSION,
  );
  const build = [{ labels: { release: ROSTER_VERSION, commit: ROSTER_COMMIT }, value: 1 }];
  gauge('roster_build_info', 'Version and commit of the running Roster build.', ['release', 'commit'], () => build);
  gauge(
    'etcd_cluster_version',
    "Which version is running. 1 for 'cluster_version' label with current cluster version",
    ['cluster_version'],
    () => {
      const { clusterVersion } = context.machine.membership;
      if (clusterVersion === '') return [];
      return [{ labels: { cluster_version: clusterVersion.replace(/\.\d+$/, '') }, value: 1 }];
    },
  );
  infoGauge(
    'etcd_server_go_version',
    "Which Go version server is running with. 1 for 'server_go_version' label with current version.",
    'server_go_version',
    `node ${process.version}`,
  );
  infoGauge(
    'etcd_server_id',
    "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.",
    'server_id',
    context.identity.memberId.toString(16),
  );
  gauge(
    'etcd_server_feature_enabled',
    'Whether or not a feature is enabled. 1 is enabled, 0 is not.',
    ['name', 'stage'],
    () =>
      Object.entries(FEATURE_GATES).map(([name, { stage, initial }]) => ({
        labels: { name, stage },
        value: (gates.get(name) ?? initial) ? 1 : 0,
      })),
  );
}
