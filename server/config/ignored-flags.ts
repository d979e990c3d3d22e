/**
 * etcd flags that have no effect because Roster has nothing to configure for them. They accept the same values as in
 * etcd, so that existing unit files and charts keep working. Any that are set are listed in the log.
 */
import { UsageError } from '../../core/util/usage-error.ts';
import type { Flag, FlagTable } from '../../lib/flags/table.ts';
import { choice, duration, flag, integer, text } from '../../lib/flags/values.ts';

const COUNT_MAX = Number.MAX_SAFE_INTEGER;
const MINUTE_MS = 60_000;

/** A flag that etcd itself has ignored since 2.0. The value is optional. */
function obsoleteFlag(): Flag<string> {
  return { ...text('', 'ignored by etcd too'), boolean: true };
}

/** Accepts only the value that matches Roster's behavior. */
function fixedValueFlag(help: string, initial: string, advice: string): Flag<string> {
  return {
    initial,
    help,
    takes: initial,
    parse(value) {
      if (value !== initial) throw new UsageError(`must be ${initial}: ${advice}`);
      return value;
    },
  };
}

export const ignoredFlags = {
  'max-snapshots': integer(5, 0, COUNT_MAX, 'number of snapshot files to keep; Roster creates none'),
  'max-wals': integer(5, 0, COUNT_MAX, 'number of log files to keep; Roster removes them as soon as possible'),
  'memory-mlock': flag(false, 'in etcd, locks the database in memory'),
  'backend-bbolt-freelist-type': choice(
    'map',
    ['map', 'array', ''],
    "in etcd, selects bbolt's freelist type; Roster does not use bbolt",
  ),
  'bootstrap-defrag-threshold-megabytes': integer(0, 0, COUNT_MAX, 'there is nothing to defragment'),
  'unsafe-no-fsync': flag(false, 'every write is durable before it is acknowledged'),
  'socket-reuse-port': flag(false, 'in etcd, sets SO_REUSEPORT on listeners'),
  'socket-reuse-address': flag(false, 'SO_REUSEADDR is always set on listeners'),
  'raft-read-timeout': duration(5000, 0, 'Roster detects dead connections without a setting'),
  'raft-write-timeout': duration(5000, 0, 'Roster detects dead connections without a setting'),
  'compact-hash-check-time': duration(MINUTE_MS, 0, 'see --corrupt-check-time'),
  'compaction-batch-limit': integer(0, 0, COUNT_MAX, 'compaction yields to requests without a setting'),
  'compaction-sleep-interval': duration(0, 0, 'compaction yields to requests without a setting'),
  'downgrade-check-time': duration(5000, 0, 'in etcd, the interval between downgrade status checks'),
  'v2-deprecation': text('write-only', 'ignored by etcd too'),
  'enable-v2v3': text('', 'in etcd 3.5 and earlier, serves the v2 API from v3 keys'),
  'enable-log-rotation': flag(false, 'use logrotate (copytruncate) or journald instead'),
  'log-rotation-config-json': text(
    '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
    'use logrotate (copytruncate) or journald instead',
  ),
  'log-package-levels': text('', 'see --log-level'),
  'enable-distributed-tracing': flag(false, 'in etcd, sends traces to an OpenTelemetry collector'),
  'distributed-tracing-address': text('localhost:4317', 'in etcd, the address of the trace collector'),
  'distributed-tracing-service-name': text('etcd', 'in etcd, the service name in traces'),
  'distributed-tracing-instance-id': text('', 'in etcd, the instance ID in traces'),
  'distributed-tracing-sampling-rate': integer(0, 0, 1_000_000, 'in etcd, the number of traces per million requests'),
  proxy: fixedValueFlag('mode of the v2 proxy', 'off', 'the v2 proxy was removed in etcd 3.6'),
  'proxy-failure-wait': integer(5000, 0, COUNT_MAX, 'applies to the v2 proxy, which etcd 3.6 removed'),
  'proxy-refresh-interval': integer(30_000, 0, COUNT_MAX, 'applies to the v2 proxy, which etcd 3.6 removed'),
  'proxy-dial-timeout': integer(1000, 0, COUNT_MAX, 'applies to the v2 proxy, which etcd 3.6 removed'),
  'proxy-write-timeout': integer(5000, 0, COUNT_MAX, 'applies to the v2 proxy, which etcd 3.6 removed'),
  'proxy-read-timeout': integer(0, 0, COUNT_MAX, 'applies to the v2 proxy, which etcd 3.6 removed'),
  'discovery-keepalive-time': duration(2000, 0, 'Roster detects dead connections without a setting'),
  'discovery-keepalive-timeout': duration(6000, 0, 'Roster detects dead connections without a setting'),
  'discovery-fallback': fixedValueFlag(
    'what to do when discovery fails',
    'exit',
    'the v2 proxy was removed in etcd 3.6',
  ),
  ...Object.fromEntries(
    [
      'cluster-active-size',
      'cluster-remove-delay',
      'cluster-sync-interval',
      'config',
      'force',
      'max-result-buffer',
      'max-retry-attempts',
      'peer-heartbeat-interval',
      'peer-election-timeout',
      'retry-interval',
      'snapshot',
      'v',
      'vv',
    ].map((name) => [name, obsoleteFlag()]),
  ),
} satisfies FlagTable;
