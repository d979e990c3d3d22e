/**
 * Flag names from older etcd versions (2.x to 3.6) and their current equivalents. Flags with no equivalent are rejected
 * with an explanation. Current flags are in serve-flags.ts.
 */
import { UsageError } from '../../core/util/usage-error.ts';
import type { ArgumentKind } from '../../lib/flags/table.ts';
import { flag } from '../../lib/flags/values.ts';

export interface OlderFlag extends ArgumentKind {
  /** The current equivalent, for logs and help text. */
  readonly now: string;
  readonly duration?: boolean;
  /** Converts the value to current flags. Throws UsageError. */
  readonly translate: (text: string) => readonly (readonly [name: string, text: string])[];
}

const isTrue = flag(false, '').parse;

function renamed(now: string, kind: { boolean?: boolean; duration?: boolean } = {}): OlderFlag {
  return { ...kind, help: `now --${now}`, now: `--${now}`, translate: (text) => [[now, text]] };
}

/** `--experimental-x` that became `--x` in 3.6. */
function graduated(kind: { boolean?: boolean; duration?: boolean }, ...names: string[]): [string, OlderFlag][] {
  return names.map((name) => [`experimental-${name}`, renamed(name, kind)]);
}

/** `--experimental-x` that became a feature gate in 3.6. */
function gate(now: string): OlderFlag {
  return {
    boolean: true,
    help: `now --feature-gates ${now}=true`,
    now: `--feature-gates ${now}=true`,
    translate: (text) => [['feature-gates', `${now}=${isTrue(text)}`]],
  };
}

/** An etcd 0.4 flag whose value is `host:port`. */
function address(now: string): OlderFlag {
  return {
    ...renamed(now),
    translate(text) {
      if (!/^[^:/\s]+:\d+$|^\[[^\]\s]+\]:\d+$/.test(text)) throw new UsageError('must be host:port');
      return [[now, `http://${text}`]];
    },
  };
}

/** Until etcd 3.0, a CA file alone was enough to require certificates. */
function caFile(prefix: '' | 'peer-'): OlderFlag {
  const now = `${prefix}trusted-ca-file`;
  return {
    help: `now --${now} and --${prefix}client-cert-auth`,
    now: `--${now} and --${prefix}client-cert-auth`,
    translate: (text) => [
      [now, text],
      [`${prefix}client-cert-auth`, 'true'],
    ],
  };
}

export const olderFlags: Readonly<Record<string, OlderFlag>> = {
  ...Object.fromEntries([
    ...graduated(
      { duration: true },
      'corrupt-check-time',
      'compact-hash-check-time',
      'compaction-sleep-interval',
      'watch-progress-notify-interval',
      'warning-apply-duration',
      'warning-unary-request-duration',
      'downgrade-check-time',
    ),
    ...graduated(
      {},
      'compaction-batch-limit',
      'bootstrap-defrag-threshold-megabytes',
      'snapshot-catchup-entries',
      'max-learners',
      'backend-bbolt-freelist-type',
      'distributed-tracing-address',
      'distributed-tracing-service-name',
      'distributed-tracing-instance-id',
      'distributed-tracing-sampling-rate',
      'enable-v2v3',
    ),
    ...graduated({ boolean: true }, 'memory-mlock', 'enable-distributed-tracing', 'peer-skip-client-san-verification'),
  ]),
  'experimental-snapshot-catch-up-entries': renamed('snapshot-catchup-entries'),
  'experimental-compact-hash-check-enabled': gate('CompactHashCheck'),
  'experimental-enable-lease-checkpoint': gate('LeaseCheckpoint'),
  'experimental-enable-lease-checkpoint-persist': gate('LeaseCheckpointPersist'),
  'experimental-txn-mode-write-with-shared-buffer': gate('TxnModeWriteWithSharedBuffer'),
  'experimental-stop-grpc-service-on-defrag': gate('StopGRPCServiceOnDefrag'),
  'experimental-set-member-localaddr': gate('SetMemberLocalAddr'),
  'log-output': renamed('log-outputs'),
  debug: {
    boolean: true,
    help: 'now --log-level debug',
    now: '--log-level debug',
    translate: (text) => (isTrue(text) ? [['log-level', 'debug']] : []),
  },
  'ca-file': caFile(''),
  'peer-ca-file': caFile('peer-'),
  addr: address('advertise-client-urls'),
  'bind-addr': address('listen-client-urls'),
  'peer-addr': address('initial-advertise-peer-urls'),
  'peer-bind-addr': address('listen-peer-urls'),
};

/**
 * Rejected flags and their suggested alternatives. Ignoring one would silently drop behavior that the user relies on.
 * Empty values are accepted, because charts often set them.
 */
export const refusedFlags: Readonly<Record<string, string>> = {
  peers: 'use --initial-cluster',
  'peers-file': 'use --initial-cluster',
  discovery:
    'the v2 discovery service has been removed; use --discovery-token with --discovery-endpoints, --discovery-srv, or --initial-cluster',
  'discovery-proxy':
    'the v2 discovery service has been removed; use --discovery-token with --discovery-endpoints, --discovery-srv, or --initial-cluster',
};
