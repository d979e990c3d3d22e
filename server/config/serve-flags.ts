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
  literal,
  optionalUrls,
  originList,
  text,
  urls,
  whole,
  wordSet,
} from '../../lib/flags/values.ts';
import { BCRYPT_COST, BCRYPT_COST_MAX, BCRYPT_COST_MIN } from './bcrypt-cost.ts';
import { checkDiscoveryFlags, discoveryFlags } from './discovery-flags.ts';
import { featureGates, GATES_WITH_EFFECT } from './feature-gates.ts';
import { ignoredFlags } from './ignored-flags.ts';
import { type FirstAccess, imageVariables, readImageVariables } from './image-variables.ts';
import { parseInitialCluster } from './initial-cluster.ts';
import { logOutputs } from './log.ts';
import { olderFlags, refusedFlags } from './older-flags.ts';
import { parseRetention } from './retention.ts';
import { readSources, type Sources } from './sources.ts';
import { checkTlsFlags, tlsFlags } from './tls-flags.ts';

const UINT32_MAX = 0xffff_ffff;
/** A larger request would exceed the limits of a log record. */
const REQUEST_BYTES_MAX = 64 * 1024 * 1024;
/** A commit of the database includes a sync, which competes with those of the log. */
const BATCH_INTERVAL_MS = 5000;

/** etcd's default. */
export const DEFAULT_PEER_URL = 'http://localhost:2380';

/** The value of --cors that nobody has given. Unlike `--cors '*'`, it can mean fewer origins: see access-control.ts. */
export const ORIGINS_BY_DEFAULT: readonly string[] = ['*'];

export const serveFlags = {
  name: text('default', 'human-readable name of this member'),
  'data-dir': literal('', 'directory that holds all data of this member (default: NAME.etcd)'),
  'wal-dir': literal(
    '',
    'directory for the write-ahead log, to put it on another disk; used only when the data directory is created',
  ),
  'snapshot-count': whole(
    10_000,
    1,
    100_000_000,
    'accepted, without effect: the log is truncated as soon as the database has its entries',
  ),
  'snapshot-catchup-entries': whole(
    5000,
    1,
    100_000_000,
    'number of log entries kept for followers that are slightly behind',
  ),
  'heartbeat-interval': whole(100, 1, 60_000, 'time between two heartbeats of the leader, in milliseconds'),
  'election-timeout': whole(
    1000,
    10,
    50_000,
    'time without a heartbeat after which a follower calls an election, in milliseconds; at least 5 times the heartbeat interval',
  ),
  'initial-election-tick-advance': flag(
    true,
    'call the first election soon after the start, not only after a whole election timeout',
  ),
  'pre-vote': flag(
    true,
    'ask the other members whether an election could be won before calling it; avoids needless elections',
  ),
  'listen-peer-urls': urls([DEFAULT_PEER_URL], 'URLs on which this member accepts connections of other members'),
  'listen-client-urls': urls(['http://localhost:2379'], 'URLs on which this member accepts clients'),
  'advertise-client-urls': urls(
    ['http://localhost:2379'],
    'URLs under which clients reach this member, as told to clients and other members; required with --listen-client-urls',
  ),
  'initial-advertise-peer-urls': urls([DEFAULT_PEER_URL], 'URLs under which the other members reach this one'),
  'initial-cluster': text(
    '',
    'members of a new cluster, as NAME=PEER-URL,...; used only at the first start (default: this member alone)',
  ),
  ...discoveryFlags,
  'initial-cluster-state': choice('new', ['new', 'existing'], "'new' to start a new cluster, 'existing' to join one"),
  'initial-cluster-token': literal(
    'etcd-cluster',
    'name that keeps clusters apart that have the same members; the same on all members',
  ),
  'strict-reconfig-check': flag(true, 'refuse membership changes after which the cluster would have no quorum'),
  'max-learners': whole(1, 1, 1000, 'maximum number of learners, which are members that do not vote yet'),
  'force-new-cluster': flag(
    false,
    'DANGEROUS: keep the data and remove all other members; only for a cluster that has lost its majority for good',
  ),
  'backend-batch-interval': duration(
    BATCH_INTERVAL_MS,
    0,
    'maximum time until a change is copied from the log to the database; it is durable before that (0: 5s; etcd: 100ms)',
  ),
  'backend-batch-limit': whole(
    10_000,
    0,
    10_000_000,
    'number of changes after which they are copied at once (0: 10000)',
  ),
  'quota-backend-bytes': whole(
    0,
    Number.MIN_SAFE_INTEGER,
    Number.MAX_SAFE_INTEGER,
    'maximum size of all keys and their history, in bytes; above it, writes are refused (0: 2 GiB, negative: unlimited)',
  ),
  'quota-manual-disarm': flag(
    false,
    'keep the NOSPACE alarm until `alarm disarm`, as etcd does, instead of clearing it when there is space again',
  ),
  'corrupt-check-time': duration(0, 0, 'interval at which the leader compares the data of all members (0: never)'),
  'experimental-initial-corrupt-check': flag(
    false,
    'compare the data with the other members before the start, and refuse to start if it differs',
  ),
  'quota-compaction-floor': whole(
    1000,
    -1,
    Number.MAX_SAFE_INTEGER,
    'auto-compaction removes history early when the quota is nearly used up, but keeps this many revisions (-1: never early)',
  ),
  'auto-compaction-mode': choice(
    'periodic',
    ['periodic', 'revision'],
    "what --auto-compaction-retention counts: 'periodic' for time, 'revision' for revisions",
  ),
  'auto-compaction-retention': text(
    '0',
    'history to keep: hours (1), a duration (30m) or, with mode revision, a number of revisions (0: all history)',
  ),
  'max-txn-ops': whole(128, 1, 1_000_000, 'maximum number of operations in a transaction'),
  'max-request-bytes': whole(1_572_864, 1, REQUEST_BYTES_MAX, 'maximum size of a request, in bytes'),
  'max-concurrent-streams': whole(
    10_000,
    1,
    UINT32_MAX,
    'maximum number of concurrent HTTP/2 streams of a connection (etcd: unlimited)',
  ),
  'grpc-keepalive-min-time': durationOrOff(
    5000,
    'minimum time between two pings of a client; clients that ping more often are disconnected (0: no limit)',
  ),
  'grpc-keepalive-interval': durationOrOff(
    7_200_000,
    'time without traffic after which the server pings a client (0: never)',
  ),
  'grpc-keepalive-timeout': durationOrOff(
    20_000,
    'time a client has to answer such a ping before its connection is closed (0: the server never pings)',
  ),
  'enable-grpc-gateway': flag(true, 'serve the JSON API under /v3'),
  console: choice('on', ['on', 'read-only', 'off'], "web console under /console: 'on', 'read-only', or 'off'"),
  'enable-v2': flag(true, "serve etcd's v2 API under /v2, with the same keys"),
  ...tlsFlags,
  'auth-token': text(
    'simple',
    "kind of login tokens: 'simple', or jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m",
  ),
  'auth-token-ttl': whole(300, 0, UINT32_MAX, 'time after which an unused simple token expires, in seconds (0: 300)'),
  'bcrypt-cost': whole(
    BCRYPT_COST,
    BCRYPT_COST_MIN,
    BCRYPT_COST_MAX,
    'cost of password hashes; each step more doubles the time of a login',
  ),
  'watch-progress-notify-interval': duration(
    600_000,
    100,
    'time without events after which a watch created with progress_notify gets a notification',
  ),
  'feature-gates': featureGates,
  'listen-client-http-urls': optionalUrls(
    'URLs that serve HTTP only; --listen-client-urls then serve gRPC only (default: both on the same URLs)',
  ),
  cors: { ...originList('origins (https://host) whose web pages may call the API'), initial: ORIGINS_BY_DEFAULT },
  'host-whitelist': wordSet('host names that HTTP requests without TLS may use; protects against DNS rebinding'),
  'listen-metrics-urls': optionalUrls('additional URLs that serve only /metrics, /health, /livez and /readyz'),
  metrics: choice('basic', ['basic', 'extensive'], "'extensive' adds the duration of each RPC to /metrics"),
  'enable-pprof': flag(false, 'accepted; /debug/pprof/ explains how to profile Node.js instead'),
  'warning-unary-request-duration': duration(300, 0, 'log requests that take longer than this (0: none)'),
  'warning-apply-duration': duration(
    100,
    0,
    'log batches of log entries that take longer than this to apply (0: none)',
  ),
  logger: choice(
    'zap',
    ['zap', 'capnslog'],
    "'capnslog', the logger of etcd 3.4 and before, selects --log-format console",
  ),
  'log-outputs': logOutputs,
  'log-level': choice(
    'info',
    ['debug', 'info', 'warn', 'error', 'panic', 'fatal'],
    'minimum severity of the messages that are logged',
  ),
  'log-format': choice('json', ['json', 'console'], "'json', or 'console' for readable lines"),
  'audit-log': literal('', 'file that gets a JSON line for each change and each refused call, without values'),
} as const satisfies FlagTable;

export type ServeFlags = FlagValues<typeof serveFlags>;

/** Accepted and checked, but without effect. */
const WITHOUT_EFFECT: ReadonlySet<string> = new Set(['snapshot-count']);

export interface ServeConfiguration extends Omit<Sources<typeof serveFlags>, 'values' | 'variables'> {
  readonly flags: ServeFlags;
  readonly access: FirstAccess;
}

/** Parses and checks. Throws UsageError. */
export function readServeFlags(args: readonly string[], environment: Environment): ServeFlags {
  return readServeConfiguration(args, environment).flags;
}

/** Also returns where the values come from. Throws UsageError. */
export function readServeConfiguration(args: readonly string[], environment: Environment): ServeConfiguration {
  const names = {
    table: serveFlags,
    older: olderFlags,
    ignored: ignoredFlags,
    refused: refusedFlags,
    variables: imageVariables,
  };
  const { values, variables, ...sources } = readSources(names, args, environment);
  const { origins } = sources;
  const gates = [...values['feature-gates']].filter(([name, on]) => on && !GATES_WITH_EFFECT.has(name));
  const ignored = [
    ...[...origins.keys()].filter((name) => WITHOUT_EFFECT.has(name)).map((name) => `--${name}`),
    ...sources.ignored,
    ...gates.map(([name]) => `--feature-gates ${name}`),
  ];
  if (values['feature-gates'].get('InitialCorruptCheck') === true) values['experimental-initial-corrupt-check'] = true;
  if (values.logger === 'capnslog' && !origins.has('log-format')) values['log-format'] = 'console';
  const flags = settle(values, origins);
  return {
    ...sources,
    ignored,
    warnings: [...sources.warnings, ...spacesAround(flags)],
    flags,
    access: readImageVariables(variables),
  };
}

/**
 * All other flags ignore surrounding spaces. These keep them, because an earlier start may have created the directory
 * with them.
 */
function spacesAround(flags: ServeFlags): string[] {
  return (['data-dir', 'wal-dir'] as const)
    .filter((name) => flags[name] !== flags[name].trim())
    .map((name) => `--${name} ${JSON.stringify(flags[name])} begins or ends with a space, which is part of its name`);
}

/** Derives values from other flags, and refuses flags that contradict each other. */
function settle(values: ServeFlags, given: { has(name: string): boolean }): ServeFlags {
  if (values['data-dir'] === '') values['data-dir'] = `${values.name}.etcd`;
  if (values['backend-batch-interval'] === 0) values['backend-batch-interval'] = BATCH_INTERVAL_MS;
  if (values['backend-batch-limit'] === 0) values['backend-batch-limit'] = 10_000;
  if (values['auth-token-ttl'] === 0) values['auth-token-ttl'] = 300;
  if (values['election-timeout'] < 5 * values['heartbeat-interval']) {
    throw new UsageError(
      `--election-timeout[${values['election-timeout']}ms] should be at least as 5 times as --heartbeat-interval[${values['heartbeat-interval']}ms]`,
    );
  }
  if (given.has('listen-client-urls') && !given.has('advertise-client-urls')) {
    throw new UsageError('--advertise-client-urls is required when --listen-client-urls is set explicitly');
  }
  checkTlsFlags(values);
  const discovers = checkDiscoveryFlags(values);
  if (values['initial-cluster'] === '' && !discovers) {
    values['initial-cluster'] = values['initial-advertise-peer-urls'].map((url) => `${values.name}=${url}`).join(',');
  }
  if (!discovers) parseInitialCluster(values['initial-cluster']);
  parseRetention(values['auto-compaction-mode'], values['auto-compaction-retention']);
  return values;
}
