/**
 * Expressions from etcd's official Grafana dashboard and alert rules, the monitoring mixin (github.com/etcd-io/etcd,
 * contrib/mixin, Apache-2.0). The mixin's variables have their usual values: the job is `etcd`, the `instance` label
 * identifies a member, and members are scraped every 30 seconds.
 */

const ETCD_SELECTOR = 'job=~".*etcd.*"';
const CLUSTER_SELECTOR = `${ETCD_SELECTOR}, job="etcd"`;
const FAILED_CODES =
  'grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"';
/** Grafana derives `$__rate_interval` from the scrape interval, which is one second in tests. */
const RATE_INTERVAL = '[30s]';

const buildStreamsQuery = (service: string) =>
  `sum(grpc_server_started_total{${CLUSTER_SELECTOR},grpc_service="etcdserverpb.${service}",grpc_type="bidi_stream"}) - ` +
  `sum(grpc_server_handled_total{job="etcd",grpc_service="etcdserverpb.${service}",grpc_type="bidi_stream"})`;
const p99 = (histogram: string) =>
  `histogram_quantile(0.99, sum(rate(${histogram}{${CLUSTER_SELECTOR}}${RATE_INTERVAL})) by (instance, le))`;
const buildInstanceRateQuery = (counter: string) =>
  `sum(rate(${counter}{${CLUSTER_SELECTOR}}${RATE_INTERVAL})) by (instance)`;

/** Dashboard queries, keyed by panel or series name. */
export const PANELS = {
  up: `sum(etcd_server_has_leader{${CLUSTER_SELECTOR}})`,
  rpcRate: `sum(rate(grpc_server_started_total{${CLUSTER_SELECTOR},grpc_type="unary"}${RATE_INTERVAL}))`,
  rpcFailedRate: `sum(rate(grpc_server_handled_total{${CLUSTER_SELECTOR},grpc_type="unary",${FAILED_CODES}}${RATE_INTERVAL}))`,
  watchStreams: buildStreamsQuery('Watch'),
  leaseStreams: buildStreamsQuery('Lease'),
  dbSize: `etcd_mvcc_db_total_size_in_bytes{${CLUSTER_SELECTOR}}`,
  walFsync: p99('etcd_disk_wal_fsync_duration_seconds_bucket'),
  dbFsync: p99('etcd_disk_backend_commit_duration_seconds_bucket'),
  memory: `process_resident_memory_bytes{${CLUSTER_SELECTOR}}`,
  clientTrafficIn: `rate(etcd_network_client_grpc_received_bytes_total{${CLUSTER_SELECTOR}}${RATE_INTERVAL})`,
  clientTrafficOut: `rate(etcd_network_client_grpc_sent_bytes_total{${CLUSTER_SELECTOR}}${RATE_INTERVAL})`,
  peerTrafficIn: buildInstanceRateQuery('etcd_network_peer_received_bytes_total'),
  peerTrafficOut: buildInstanceRateQuery('etcd_network_peer_sent_bytes_total'),
  proposalFailures: `sum(rate(etcd_server_proposals_failed_total{${CLUSTER_SELECTOR}}${RATE_INTERVAL}))`,
  proposalsPending: `sum(etcd_server_proposals_pending{${CLUSTER_SELECTOR}})`,
  proposalsCommitted: `sum(rate(etcd_server_proposals_committed_total{${CLUSTER_SELECTOR}}${RATE_INTERVAL}))`,
  proposalsApplied: `sum(rate(etcd_server_proposals_applied_total{${CLUSTER_SELECTOR}}${RATE_INTERVAL}))`,
  leaderElections: `changes(etcd_server_leader_changes_seen_total{${CLUSTER_SELECTOR}}[1d])`,
  peerRoundTrip: p99('etcd_network_peer_round_trip_time_seconds_bucket'),
} as const;
export type Panel = keyof typeof PANELS;

const buildFailedCallsQuery = (percent: number) =>
  `100 * sum(rate(grpc_server_handled_total{${ETCD_SELECTOR}, ${FAILED_CODES}}[5m])) without (grpc_type, grpc_code) / ` +
  `sum(rate(grpc_server_handled_total{${ETCD_SELECTOR}}[5m])) without (grpc_type, grpc_code) > ${percent}`;

/** Alerts on cluster and store state. */
export const ALERTS = {
  etcdMembersDown:
    `max without (endpoint) (sum without (instance) (up{${ETCD_SELECTOR}} == bool 0) or ` +
    `count without (To) (sum without (instance) (rate(etcd_network_peer_sent_failures_total{${ETCD_SELECTOR}}[120s])) > 0.01)) > 0`,
  etcdInsufficientMembers: `sum(up{${ETCD_SELECTOR}} == bool 1) without (instance) < ((count(up{${ETCD_SELECTOR}}) without (instance) + 1) / 2)`,
  etcdNoLeader: `etcd_server_has_leader{${ETCD_SELECTOR}} == 0`,
  etcdHighNumberOfLeaderChanges:
    `increase((max without (instance) (etcd_server_leader_changes_seen_total{${ETCD_SELECTOR}}) or ` +
    `0*absent(etcd_server_leader_changes_seen_total{${ETCD_SELECTOR}}))[15m:1m]) >= 4`,
  etcdHighNumberOfFailedGRPCRequests: buildFailedCallsQuery(1),
  etcdHighNumberOfFailedGRPCRequestsCritical: buildFailedCallsQuery(5),
  etcdHighNumberOfFailedProposals: `rate(etcd_server_proposals_failed_total{${ETCD_SELECTOR}}[15m]) > 5`,
  etcdDatabaseQuotaLowSpace:
    `(last_over_time(etcd_mvcc_db_total_size_in_bytes{${ETCD_SELECTOR}}[5m]) / ` +
    `last_over_time(etcd_server_quota_backend_bytes{${ETCD_SELECTOR}}[5m]))*100 > 95`,
  etcdExcessiveDatabaseGrowth: `predict_linear(etcd_mvcc_db_total_size_in_bytes{${ETCD_SELECTOR}}[4h], 4*60*60) > etcd_server_quota_backend_bytes{${ETCD_SELECTOR}}`,
  etcdDatabaseHighFragmentationRatio:
    `(last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{${ETCD_SELECTOR}}[5m]) / ` +
    `last_over_time(etcd_mvcc_db_total_size_in_bytes{${ETCD_SELECTOR}}[5m])) < 0.5 ` +
    `and etcd_mvcc_db_total_size_in_use_in_bytes{${ETCD_SELECTOR}} > 104857600`,
} as const;
export type Alert = keyof typeof ALERTS;

/** Latency alerts. These can legitimately fire on a busy machine, so tests only check that they have a value. */
export const LATENCY_ALERTS = {
  etcdGRPCRequestsSlow: {
    value:
      `histogram_quantile(0.99, sum(rate(grpc_server_handling_seconds_bucket{${ETCD_SELECTOR}, ` +
      `grpc_method!="Defragment", grpc_type="unary"}[5m])) without(grpc_type))`,
    above: 0.15,
  },
  etcdMemberCommunicationSlow: {
    value: `histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{${ETCD_SELECTOR}}[5m]))`,
    above: 0.15,
  },
  etcdHighFsyncDurations: {
    value: `histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{${ETCD_SELECTOR}}[5m]))`,
    above: 0.5,
  },
  etcdHighCommitDurations: {
    value: `histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{${ETCD_SELECTOR}}[5m]))`,
    above: 0.25,
  },
} as const;
