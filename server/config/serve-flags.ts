/**
 * The flags of `roster serve`, with etcd's names, environment variables and defaults (etcd v3.7 "Configuration
 * options"), and the checks that involve several flags.
 */

import { UsageError } from '../../core/util/usage-error.ts';
import type { Environment } from '../../lib/flags/environment.ts';
import type { FlagTable, FlagValues } from '../../lib/flags/table.ts';
import {
  choice,
  duration,
  durationOrOff,
  flag,
  integer,
  literal,
  optionalUrls,
  originList,
  text,
  urls,
  wildcardList,
} from '../../lib/flags/values.ts';
import { BCRYPT_COST, BCRYPT_COST_MAX, BCRYPT_COST_MIN } from './bcrypt-cost.ts';
import { checkDiscoveryFlags, discoveryFlags } from './discovery-flags.ts';
import { featureGates, GATES_WITH_EFFECT } from './feature-gates.ts';
import { ignoredFlags } from './ignored-flags.ts';
import { type AuthBootstrapOptions, imageVariables, readImageVariables } from './image-variables.ts';
import { parseInitialCluster } from './initial-cluster.ts';
import { legacyFlags, unsupportedFlags } from './legacy-flags.ts';
import { logOutputs } from './log.ts';
import { parseRetention } from './retention.ts';
import { readSources, type Sources } from './sources.ts';
import { checkTlsFlags, tlsFlags } from './tls-flags.ts';

const UINT32_MAX = 0xffff_ffff;
/** A larger request would exceed the limits of a log record. */
const REQUEST_BYTES_MAX = 64 * 1024 * 1024;
/** Each database commit includes an fsync, which competes with the log's fsyncs. */
const BATCH_INTERVAL_MS = 5000;

/** etcd's default. */
export const DEFAULT_PEER_URL = 'http://localhost:2380';

export const serveFlags = {
  name: text('default', 'human-readable name for this member'),
  'data-dir': literal('', 'path to the data directory (default: NAME.etcd)'),
  'wal-dir': literal(
    '',
    'dedicated directory for the write-ahead log, such as on a separate disk; applies only when the data directory is created',
  ),
  'snapshot-count': integer(
    10_000,
    1,
    100_000_000,
    'has no effect: the Raft log is truncated as soon as its entries are saved to the database',
  ),
  'snapshot-catchup-entries': integer(
    5000,
    1,
    100_000_000,
    'number of Raft log entries to retain so that slow followers can catch up',
  ),
  'heartbeat-interval': integer(100, 1, 60_000, 'interval between leader heartbeats, in milliseconds'),
  'election-timeout': integer(
    1000,
    10,
    50_000,
    'how long a follower waits for a heartbeat before starting an election, in milliseconds; must be at least 5 times the heartbeat interval',
  ),
  'initial-election-tick-advance': flag(
    true,
    'start the first election soon after startup instead of waiting a full election timeout',
  ),
  'pre-vote': flag(
    true,
    'enable the Raft pre-vote phase, which prevents a rejoining member from disrupting the cluster',
  ),
  'listen-peer-urls': urls([DEFAULT_PEER_URL], 'URLs to listen on for peer traffic'),
  'listen-client-urls': urls(['http://localhost:2379'], 'URLs to listen on for client traffic'),
  'advertise-client-urls': urls(
    ['http://localhost:2379'],
    'client URLs to advertise to clients and other members; required with --listen-client-urls',
  ),
  'initial-advertise-peer-urls': urls([DEFAULT_PEER_URL], 'peer URLs to advertise to the other members'),
  'initial-cluster': text(
    '',
    'initial cluster members, as NAME=PEER-URL,...; used only on first start (default: this member only)',
  ),
  ...discoveryFlags,
  'initial-cluster-state': choice('new', ['new', 'existing'], "'new' to bootstrap a cluster, 'existing' to join one"),
  'initial-cluster-token': literal(
    'etcd-cluster',
    'token that distinguishes clusters with the same member list; must be the same on all members',
  ),
  'strict-reconfig-check': flag(true, 'reject membership changes that would cause quorum loss'),
  'max-learners': integer(1, 1, 1000, 'maximum number of learners (non-voting members)'),
  'auto-promote': flag(false, 'if this member is a learner, promote it to a voter once it has caught up'),
  'force-new-cluster': flag(
    false,
    'DANGEROUS: keep the data and remove all other members; use only after permanent quorum loss',
  ),
  'backend-batch-interval': duration(
    BATCH_INTERVAL_MS,
    0,
    'maximum time before changes in the write-ahead log are flushed to the database; does not affect durability (0 uses the default; etcd defaults to 100ms)',
  ),
  'backend-batch-limit': integer(
    10_000,
    0,
    10_000_000,
    'number of pending changes that triggers an immediate flush to the database (0 uses the default)',
  ),
  'quota-backend-bytes': integer(
    0,
    Number.MIN_SAFE_INTEGER,
    Number.MAX_SAFE_INTEGER,
    'storage quota for keys and their history, in bytes; writes are rejected if dropping history cannot make room (0: 2 GiB, negative: unlimited)',
  ),
  'quota-manual-disarm': flag(
    false,
    'keep the NOSPACE alarm active until you run `rosterctl alarm disarm` (the etcd behavior), instead of clearing it when space is freed',
  ),
  'corrupt-check-time': duration(0, 0, 'how often the leader checks that all members have the same data (0: disabled)'),
  'experimental-initial-corrupt-check': flag(
    false,
    'compare data with the other members at startup and exit if it differs',
  ),
  'quota-compaction-floor': integer(
    1000,
    -1,
    Number.MAX_SAFE_INTEGER,
    'number of revisions that auto-compaction keeps when it runs early, until 90% of the quota is in use (-1: never compact because of the quota)',
  ),
  'auto-compaction-mode': choice(
    'periodic',
    ['periodic', 'revision'],
    "how to interpret --auto-compaction-retention: 'periodic' for a duration, 'revision' for a number of revisions",
  ),
  'auto-compaction-retention': text(
    '0',
    'how much history to keep: a number of hours or a duration such as 30m in periodic mode, or a number of revisions in revision mode (unset: drop the oldest history above 90% of the quota; an explicit 0: never compact)',
  ),
  'initial-auto-compaction-retention': text(
    '0',
    'default for --auto-compaction-retention in periodic mode, if this flag was set when the member founded its cluster; existing data keeps its history',
  ),
  'max-txn-ops': integer(128, 1, 1_000_000, 'maximum number of operations in a transaction'),
  'max-request-bytes': integer(1_572_864, 1, REQUEST_BYTES_MAX, 'maximum request size, in bytes'),
  'max-concurrent-streams': integer(
    10_000,
    1,
    UINT32_MAX,
    'maximum number of concurrent HTTP/2 streams per connection; etcd has no limit by default',
  ),
  'grpc-keepalive-min-time': durationOrOff(
    5000,
    'minimum interval between client pings; clients that ping more often are disconnected (0: no limit)',
  ),
  'grpc-keepalive-interval': durationOrOff(7_200_000, 'idle time before the server pings a client (0: never)'),
  'grpc-keepalive-timeout': durationOrOff(
    20_000,
    'how long to wait for a ping response before closing the connection (0: disable pings)',
  ),
  'enable-grpc-gateway': flag(true, 'serve the JSON API under /v3'),
  console: choice('on', ['on', 'read-only', 'off'], "web console under /console: 'on', 'read-only', or 'off'"),
  'config-strict-labels': flag(false, 'return 404 from /config for a Spring label that has no keys'),
  'enable-v2': flag(true, 'serve the etcd v2 API under /v2, sharing its keys with the v3 API'),
  ...tlsFlags,
  'auth-token': text(
    'simple',
    "authentication token type: 'simple', or jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m",
  ),
  'auth-token-ttl': integer(
    300,
    0,
    UINT32_MAX,
    'idle time before a simple token expires, in seconds (0 uses the default)',
  ),
  'bcrypt-cost': integer(
    BCRYPT_COST,
    BCRYPT_COST_MIN,
    BCRYPT_COST_MAX,
    'bcrypt cost for password hashes; each increment doubles the time to authenticate',
  ),
  'watch-progress-notify-interval': duration(
    600_000,
    100,
    'interval between progress notifications on idle watches that set progress_notify',
  ),
  'feature-gates': featureGates,
  'listen-client-http-urls': optionalUrls(
    'URLs to listen on for HTTP only; --listen-client-urls then serves only gRPC (default: both share the same URLs)',
  ),
  cors: originList('origins whose web pages may call the API, such as https://example.com'),
  'host-whitelist': wildcardList('allowed Host headers for HTTP requests without TLS; protects against DNS rebinding'),
  'listen-metrics-urls': optionalUrls('additional URLs that serve only /metrics, /health, /livez and /readyz'),
  metrics: choice('basic', ['basic', 'extensive'], "level of detail for /metrics; 'extensive' adds RPC durations"),
  'enable-pprof': flag(
    false,
    'accepted for etcd compatibility; /debug/pprof/ serves Node.js profiling instructions instead of Go profiles',
  ),
  'warning-unary-request-duration': duration(
    300,
    0,
    'log a warning for requests that take longer than this (0: disabled)',
  ),
  'warning-apply-duration': duration(
    100,
    0,
    'log a warning when applying a batch of Raft entries takes longer than this (0: disabled)',
  ),
  logger: choice(
    'zap',
    ['zap', 'capnslog'],
    "accepted for etcd 3.4 compatibility; 'capnslog' is equivalent to --log-format console",
  ),
  'log-outputs': logOutputs,
  'log-level': choice('info', ['debug', 'info', 'warn', 'error', 'panic', 'fatal'], 'minimum severity to log'),
  'log-format': choice('json', ['json', 'console'], "log format: 'json', or 'console' for human-readable output"),
  'audit-log': literal(
    '',
    'path to the audit log, which records each change and each rejected request as a JSON line, omitting values',
  ),
} as const satisfies FlagTable;

export type ServeFlags = FlagValues<typeof serveFlags>;

/** Flags that are accepted and validated but have no effect. */
const NO_OP_FLAGS: ReadonlySet<string> = new Set(['snapshot-count']);

export interface ServeConfiguration extends Omit<Sources<typeof serveFlags>, 'values' | 'variables'> {
  readonly flags: ServeFlags;
  readonly access: AuthBootstrapOptions;
}

/** Parses and validates the flags. Throws UsageError. */
export function readServeFlags(args: readonly string[], environment: Environment): ServeFlags {
  return readServeConfiguration(args, environment).flags;
}

/** Like {@link readServeFlags}, but also returns the source of each value. Throws UsageError. */
export function readServeConfiguration(args: readonly string[], environment: Environment): ServeConfiguration {
  const names = {
    table: serveFlags,
    older: legacyFlags,
    ignored: ignoredFlags,
    refused: unsupportedFlags,
    variables: imageVariables,
  };
  const { values, variables, ...sources } = readSources(names, args, environment);
  const { origins } = sources;
  const gates = [...values['feature-gates']].filter(([name, on]) => on && !GATES_WITH_EFFECT.has(name));
  const ignored = [
    ...[...origins.keys()].filter((name) => NO_OP_FLAGS.has(name)).map((name) => `--${name}`),
    ...sources.ignored,
    ...gates.map(([name]) => `--feature-gates ${name}`),
  ];
  if (values['feature-gates'].get('InitialCorruptCheck') === true) values['experimental-initial-corrupt-check'] = true;
  if (values.logger === 'capnslog' && !origins.has('log-format')) values['log-format'] = 'console';
  const flags = finalizeFlags(values, origins);
  return {
    ...sources,
    ignored,
    warnings: [...sources.warnings, ...findWhitespaceWarnings(flags)],
    flags,
    access: readImageVariables(variables),
  };
}

/**
 * Warns about spaces around directory paths. All other flags are trimmed, but these are not, because an earlier run may
 * have created a directory whose name includes the spaces.
 */
function findWhitespaceWarnings(flags: ServeFlags): string[] {
  return (['data-dir', 'wal-dir'] as const)
    .filter((name) => flags[name] !== flags[name].trim())
    .map(
      (name) =>
        `--${name} ${JSON.stringify(flags[name])} has a leading or trailing space, which is treated as part of the path`,
    );
}

/** Fills in values derived from other flags and rejects conflicting flags. */
function finalizeFlags(values: ServeFlags, explicit: { has(name: string): boolean }): ServeFlags {
  if (values['data-dir'] === '') values['data-dir'] = `${values.name}.etcd`;
  if (values['backend-batch-interval'] === 0) values['backend-batch-interval'] = BATCH_INTERVAL_MS;
  if (values['backend-batch-limit'] === 0) values['backend-batch-limit'] = 10_000;
  if (values['auth-token-ttl'] === 0) values['auth-token-ttl'] = 300;
  if (values['election-timeout'] < 5 * values['heartbeat-interval']) {
    throw new UsageError(
      `--election-timeout[${values['election-timeout']}ms] should be at least as 5 times as --heartbeat-interval[${values['heartbeat-interval']}ms]`,
    );
  }
  if (explicit.has('listen-client-urls') && !explicit.has('advertise-client-urls')) {
    throw new UsageError('--advertise-client-urls is required when --listen-client-urls is set explicitly');
  }
  checkTlsFlags(values);
  const usesDiscovery = checkDiscoveryFlags(values);
  if (values['initial-cluster'] === '' && !usesDiscovery) {
    values['initial-cluster'] = values['initial-advertise-peer-urls'].map((url) => `${values.name}=${url}`).join(',');
  }
  if (!usesDiscovery) parseInitialCluster(values['initial-cluster']);
  const retention = parseRetention(values['auto-compaction-mode'], values['auto-compaction-retention']);
  if (retention === undefined && explicit.has('auto-compaction-retention')) values['quota-compaction-floor'] = -1;
  parseRetention('periodic', values['initial-auto-compaction-retention'], 'initial-auto-compaction-retention');
  if (explicit.has('auto-compaction-retention')) values['initial-auto-compaction-retention'] = '0';
  return values;
}
