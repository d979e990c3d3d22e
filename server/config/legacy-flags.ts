/**
 * Flag names from older etcd versions (2.x to 3.6) and their current equivalents. Flags with no equivalent are rejected
 * with an explanation. Current flags are in serve-flags.ts.
 */
import { UsageError } from '../../core/util/usage-error.ts';
import type { ArgumentKind } from '../../lib/flags/table.ts';
import { flag } from '../../lib/flags/values.ts';

export interface LegacyFlag extends ArgumentKind {
  /** The current equivalent, for logs and help text. */
  readonly now: string;
  readonly duration?: boolean;
  /** Converts the value to current flags. Throws UsageError. */
  readonly translate: (text: string) => readonly (readonly [name: string, text: string])[];
}

const parseBool = flag(false, '').parse;

function renamedFlag(current: string, kind: { boolean?: boolean; duration?: boolean } = {}): LegacyFlag {
  return { ...kind, help: `now --${current}`, now: `--${current}`, translate: (text) => [[current, text]] };
}

/** `--experimental-x` that became `--x` in 3.6. */
function graduatedFlags(kind: { boolean?: boolean; duration?: boolean }, ...names: string[]): [string, LegacyFlag][] {
  return names.map((name) => [`experimental-${name}`, renamedFlag(name, kind)]);
}

/** `--experimental-x` that became a feature gate in 3.6. */
function featureGateFlag(gateName: string): LegacyFlag {
  return {
    boolean: true,
    help: `now --feature-gates ${gateName}=true`,
    now: `--feature-gates ${gateName}=true`,
    translate: (text) => [['feature-gates', `${gateName}=${parseBool(text)}`]],
  };
}

/** An etcd 0.4 flag whose value is `host:port`. */
function addressFlag(current: string): LegacyFlag {
  return {
    ...renamedFlag(current),
    translate(text) {
      if (!/^[^:/\s]+:\d+$|^\[[^\]\s]+\]:\d+$/.test(text)) throw new UsageError('must be host:port');
      return [[current, `http://${text}`]];
    },
  };
}

/** Until etcd 3.0, a CA file alone was enough to require certificates. */
function caFileFlag(prefix: '' | 'peer-'): LegacyFlag {
  const current = `${prefix}trusted-ca-file`;
  return {
    help: `now --${current} and --${prefix}client-cert-auth`,
    now: `--${current} and --${prefix}client-cert-auth`,
    translate: (text) => [
      [current, text],
      [`${prefix}client-cert-auth`, 'true'],
    ],
  };
}

export const legacyFlags: Readonly<Record<string, LegacyFlag>> = {
  ...Object.fromEntries([
    ...graduatedFlags(
      { duration: true },
      'corrupt-check-time',
      'compact-hash-check-time',
      'compaction-sleep-interval',
      'watch-progress-notify-interval',
      'warning-apply-duration',
      'warning-unary-request-duration',
      'downgrade-check-time',
    ),
    ...graduatedFlags(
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
    ...graduatedFlags(
      { boolean: true },
      'memory-mlock',
      'enable-distributed-tracing',
      'peer-skip-client-san-verification',
    ),
  ]),
  'experimental-snapshot-catch-up-entries': renamedFlag('snapshot-catchup-entries'),
  'experimental-compact-hash-check-enabled': featureGateFlag('CompactHashCheck'),
  'experimental-enable-lease-checkpoint': featureGateFlag('LeaseCheckpoint'),
  'experimental-enable-lease-checkpoint-persist': featureGateFlag('LeaseCheckpointPersist'),
  'experimental-txn-mode-write-with-shared-buffer': featureGateFlag('TxnModeWriteWithSharedBuffer'),
  'experimental-stop-grpc-service-on-defrag': featureGateFlag('StopGRPCServiceOnDefrag'),
  'experimental-set-member-localaddr': featureGateFlag('SetMemberLocalAddr'),
  'log-output': renamedFlag('log-outputs'),
  debug: {
    boolean: true,
    help: 'now --log-level debug',
    now: '--log-level debug',
    translate: (text) => (parseBool(text) ? [['log-level', 'debug']] : []),
  },
  'ca-file': caFileFlag(''),
  'peer-ca-file': caFileFlag('peer-'),
  addr: addressFlag('advertise-client-urls'),
  'bind-addr': addressFlag('listen-client-urls'),
  'peer-addr': addressFlag('initial-advertise-peer-urls'),
  'peer-bind-addr': addressFlag('listen-peer-urls'),
};

/**
 * Rejected flags and their suggested alternatives. Ignoring one would silently drop behavior that the user relies on.
 * Empty values are accepted, because charts often set them.
 */
export const unsupportedFlags: Readonly<Record<string, string>> = {
  peers: 'use --initial-cluster',
  'peers-file': 'use --initial-cluster',
  discovery:
    'the v2 discovery service has been removed; use --discovery-token with --discovery-endpoints, --discovery-srv, or --initial-cluster',
  'discovery-proxy':
    'the v2 discovery service has been removed; use --discovery-token with --discovery-endpoints, --discovery-srv, or --initial-cluster',
};
