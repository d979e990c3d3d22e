/** Flags for `roster grpc-proxy start`, with etcd's names and defaults, and cross-flag validation. */

import { UsageError } from '../../../core/util/usage-error.ts';
import { type Flag, type FlagTable, type FlagValues, parseFlags } from '../../../lib/flags/table.ts';
import {
  choice,
  duration,
  durationOrOff,
  flag,
  integer,
  list,
  literal,
  optionalUrls,
  text,
} from '../../../lib/flags/values.ts';
import { srvFlags } from '../../config/discovery-flags.ts';
import { parseHostPort } from '../tcp-gateway/flags.ts';

const UINT32_MAX = 0xffff_ffff;
const MIB = 1024 * 1024;
const VALIDITY_YEARS_MAX = 100;

/** Defines an etcd flag that is rejected, because silently ignoring it would mislead the operator. */
function unsupportedFlag(initial: string, reason: string): Flag<string> {
  return {
    initial,
    help: `not supported: ${reason}`,
    parse(value) {
      if (value !== initial && value !== '') throw new UsageError(`is not supported: ${reason}`);
      return initial;
    },
  };
}

export const proxyFlags = {
  'listen-addr': text('127.0.0.1:23790', 'address to listen on, as host:port'),
  endpoints: { ...list('cluster endpoints, as host:port or URL'), initial: ['127.0.0.1:2379'] },
  'endpoints-auto-sync-interval': unsupportedFlag('0', 'use --endpoints or --discovery-srv to set the endpoints'),
  'discovery-srv': {
    ...srvFlags['discovery-srv'],
    help: 'DNS domain to query for SRV records of the endpoints; overrides --endpoints',
  },
  'discovery-srv-name': {
    ...srvFlags['discovery-srv-name'],
    help: 'suffix for the SRV service name, as in _etcd-client-NAME._tcp',
  },
  'discovery-dns-servers': srvFlags['discovery-dns-servers'],
  'insecure-discovery': flag(false, 'accept SRV records for endpoints without TLS'),
  namespace: literal('', 'prefix to add to all keys in requests and strip from responses'),
  'advertise-client-url': text(
    '127.0.0.1:23790',
    'proxy address to return in member list responses (empty: return the cluster members)',
  ),
  'resolver-prefix': literal('', 'key prefix under which proxies register themselves in the store'),
  'resolver-ttl': integer(0, 0, UINT32_MAX, "TTL of the proxy's registration, in seconds"),
  'cache-max-age': duration(1000, 0, 'maximum age of cached responses to serializable reads (0: disable the cache)'),
  'cache-max-bytes': integer(64 * MIB, 0, Number.MAX_SAFE_INTEGER, 'maximum size of the read cache, in bytes'),
  'metrics-addr': optionalUrls('additional URLs that serve /metrics and /health'),
  'max-send-bytes': integer(1.5 * MIB, 1, 64 * MIB, 'maximum request size, in bytes'),
  'max-concurrent-streams': integer(
    10_000,
    1,
    UINT32_MAX,
    'maximum number of concurrent HTTP/2 streams per connection',
  ),
  'grpc-keepalive-min-time': durationOrOff(
    5000,
    'minimum interval between client pings; clients that ping more often are disconnected (0: no limit)',
  ),
  'grpc-keepalive-interval': durationOrOff(7_200_000, 'idle time before the proxy pings a client (0: never)'),
  'grpc-keepalive-timeout': durationOrOff(
    20_000,
    'how long to wait for a ping response before closing the connection (0: disable pings)',
  ),
  'dial-timeout': duration(5000, 1, 'timeout for finding a reachable endpoint'),
  cert: text(
    '',
    'client certificate for connecting to the cluster (PEM file); must not have a common name, or every client would authenticate as that user',
  ),
  key: text('', 'private key for --cert (PEM file)'),
  cacert: text('', 'CA certificates used to verify the members (PEM file)'),
  'insecure-skip-tls-verify': flag(false, 'DANGEROUS: skip verification of member certificates'),
  'cert-file': text('', 'server certificate presented to clients (PEM file); enables TLS'),
  'key-file': text('', 'private key for --cert-file (PEM file)'),
  'trusted-ca-file': text(
    '',
    'CA certificates used to verify clients (PEM file); if set, every client must present a certificate',
  ),
  'client-crl-file': text('', 'revocation list for client certificates (X.509 CRL, PEM or DER file)'),
  'auto-tls': flag(false, 'generate a self-signed certificate for client connections if --cert-file is not set'),
  'self-signed-cert-validity': integer(
    1,
    1,
    VALIDITY_YEARS_MAX,
    'validity period of the --auto-tls certificate, in years',
  ),
  'data-dir': literal('default.proxy', 'directory for the --auto-tls certificate'),
  'listen-cipher-suites': list('TLS 1.2 cipher suites for client connections, using Go names'),
  'tls-min-version': choice('TLS1.2', ['TLS1.2', 'TLS1.3'], 'minimum TLS version'),
  'tls-max-version': choice('', ['', 'TLS1.2', 'TLS1.3'], 'maximum TLS version (default: the latest supported)'),
  'experimental-serializable-ordering': flag(
    false,
    'ensure that serializable reads never return an older revision than a previous read; disables the cache',
  ),
  'experimental-leasing-prefix': unsupportedFlag('', 'with leasing, a disconnected proxy could serve stale values'),
  debug: flag(false, 'same as --log-level debug'),
  'log-level': choice('info', ['debug', 'info', 'warn', 'error', 'panic', 'fatal'], 'minimum severity to log'),
  'log-format': choice('json', ['json', 'console'], "log format: 'json', or 'console' for human-readable output"),
  'max-recv-bytes': integer(2 ** 31 - 1, 1, Number.MAX_SAFE_INTEGER, 'has no effect: response size is unlimited'),
  'dial-keepalive-time': duration(0, 0, 'has no effect: dead connections are always detected'),
  'dial-keepalive-timeout': duration(20_000, 0, 'has no effect: see --dial-keepalive-time'),
  'permit-without-stream': flag(false, 'has no effect: see --dial-keepalive-time'),
  'enable-pprof': flag(false, 'has no effect: /debug/pprof exists only in Go programs'),
  'experimental-enable-grpc-logging': flag(false, 'has no effect: see --log-level'),
} satisfies FlagTable;

export type ProxyFlags = FlagValues<typeof proxyFlags>;

const IGNORED_FLAGS = Object.entries(proxyFlags)
  .filter(([, { help }]) => help.startsWith('has no effect'))
  .map(([name]) => name);

/** Throws UsageError. `ignored` lists the flags that were set but have no effect. */
export function readProxyFlags(args: readonly string[]): { flags: ProxyFlags; ignored: string[] } {
  const { values: flags, given } = parseFlags(proxyFlags, args, {});
  parseHostPort(flags['listen-addr'], 'listen-addr');
  if (flags.endpoints.length === 0) throw new UsageError('--endpoints must list at least one member');
  for (const [cert, key] of [
    ['cert', 'key'],
    ['cert-file', 'key-file'],
  ] as const) {
    if ((flags[cert] === '') !== (flags[key] === ''))
      throw new UsageError(`--${cert} and --${key} must be set together`);
  }
  const { 'resolver-prefix': prefix, 'resolver-ttl': ttl } = flags;
  if (prefix !== '' && ttl < 1)
    throw new UsageError(`invalid resolver-ttl ${ttl}: --resolver-prefix requires a TTL of at least 1`);
  if (prefix === '' && ttl > 0) throw new UsageError('invalid resolver-prefix: required with --resolver-ttl');
  if (prefix !== '' && flags['advertise-client-url'] === '') {
    throw new UsageError('invalid advertise-client-url: required with --resolver-prefix');
  }
  if (flags['client-crl-file'] !== '' && flags['trusted-ca-file'] === '') {
    throw new UsageError('--client-crl-file has no effect without --trusted-ca-file');
  }
  if (flags['trusted-ca-file'] !== '' && flags['cert-file'] === '' && !flags['auto-tls']) {
    throw new UsageError('--trusted-ca-file requires --cert-file or --auto-tls; otherwise clients connect without TLS');
  }
  if (flags.debug) flags['log-level'] = 'debug';
  return { flags, ignored: IGNORED_FLAGS.filter((name) => given.has(name)).map((name) => `--${name}`) };
}
