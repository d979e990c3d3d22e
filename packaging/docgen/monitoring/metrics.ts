import { escapeText, formatCode, formatPage, formatTable } from '../common/markdown.ts';
import type { ReferenceSection } from '../common/section.ts';
import type { MetricDoc } from './exposition.ts';
import { listProgramMetrics, type ProgramMetrics } from './programs.ts';

const SUMMARY = `Every Prometheus metric that Roster's programs serve at \`/metrics\`. A histogram has \`_bucket\`, \`_sum\` and \`_count\` series. A
metric with labels may have no series until its first event. See also [monitoring](../monitoring.md) and the [alerts](alerts.md).`;

const NEVER_RECORDED = 'Always empty, because Roster has no separate snapshot file to sync.';
const QUOTA_USAGE = 'Measures live keys, retained history and leases, not the size of the file.';

/** Markdown that supplements the help text, which for most `etcd_*` metrics is etcd's. */
export const METRIC_NOTES: Readonly<Record<string, string>> = {
  etcd_disk_wal_write_duration_seconds:
    'Equals `etcd_disk_wal_fsync_duration_seconds`, because one call both writes and syncs.',
  etcd_mvcc_db_total_size_in_bytes: QUOTA_USAGE,
  etcd_mvcc_db_total_size_in_use_in_bytes: QUOTA_USAGE,
  etcd_server_apply_duration_seconds: 'In Roster, it measures each batch of entries, with `op="Batch"`.',
  etcd_server_go_version: 'In Roster, the label gives the Node.js version.',
  etcd_server_quota_backend_bytes: 'Infinite if there is no quota.',
  etcd_server_version: 'This is the etcd API version; see `roster_build_info` for the Roster version.',
  etcd_snap_db_fsync_duration_seconds: NEVER_RECORDED,
  etcd_snap_fsync_duration_seconds: NEVER_RECORDED,
  grpc_server_handling_seconds: 'Requires `--metrics extensive`.',
  roster_confd_old_workers:
    'See [old workers](route-proxies.md#old-workers). The gauges have no value while the renderer finds no nginx or HAProxy.',
  roster_confd_targets: 'The states are `in_sync`, `waiting`, `reload_pending` and `failed`.',
  roster_db_file_bytes: 'The file never shrinks, and excludes the write-ahead log.',
  roster_member_problem: 'These are the problems that `rosterctl doctor` reports.',
  roster_registrator_dns_queries_total:
    'The outcome is the response code, `LIMITED` (rate-limited) or `INVALID` (malformed).',
  roster_registrator_services: 'The states are `starting`, `up`, `failing`, `draining` and `maintenance`.',
  roster_stage_duration_seconds:
    'The stages are `turn` (waiting for the event loop), `log`, `commit`, `apply` and `answer`.',
};

export function generateMetrics(): ReferenceSection {
  const programs = listProgramMetrics();
  const entries = programs.flatMap(({ program, metrics }) =>
    metrics.map((metric) => ({
      kind: 'metric',
      scope: program,
      name: metric.name,
      description: describeMetric(metric),
    })),
  );
  return { files: [formatPage('metrics', 'Metrics', SUMMARY, programs.flatMap(formatProgram))], entries };
}

function formatProgram({ title, introduction, metrics }: ProgramMetrics): string[] {
  const isOwn = ({ name }: MetricDoc): number => Number(name.startsWith('roster_'));
  const rows = metrics
    .toSorted((a, b) => isOwn(b) - isOwn(a) || (a.name < b.name ? -1 : 1))
    .map((metric) => [
      formatCode(metric.name),
      metric.type,
      metric.labels.map(formatCode).join(', '),
      describeMetric(metric),
    ]);
  return [`## ${title}`, introduction, formatTable(['Metric', 'Type', 'Labels', 'Description'], rows)];
}

function describeMetric({ name, help }: MetricDoc): string {
  return `${escapeText(help.replace(/\.?$/, '.'))} ${METRIC_NOTES[name] ?? ''}`.trimEnd();
}
