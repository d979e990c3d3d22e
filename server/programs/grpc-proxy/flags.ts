/** The flags of `roster grpc-proxy start`, with etcd's names and defaults, and the checks across them. */

import { UsageError } from '../../../core/util/usage-error.ts';
import { type Flag, type FlagTable, type FlagValues, parseFlags } from '../../../lib/flags/table.ts';
import {
  choice,
  duration,
  durationOrOff,
  flag,
  list,
  literal,
  optionalUrls,
  text,
  whole,
} from '../../../lib/flags/values.ts';
import { srvFlags } from '../../config/discovery-flags.ts';
import { hostPort } from '../tcp-gateway/flags.ts';

const UINT32_MAX = 0xffff_ffff;
const MIB = 1024 * 1024;
const YEARS_MAX = 100;

/** A flag of etcd's that is rejected, because ignoring it silently would mislead the operator. */
function unsupported(initial: string, reason: string): Flag<string> {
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
  'listen-addr': text('127.0.0.1:23790', 'address on which clients connect, as host:port'),
  endpoints: { ...list('members of the cluster, as host:port or URL'), initial: ['127.0.0.1:2379'] },
  'endpoints-auto-sync-interval': unsupported('0', 'the endpoints come from --endpoints or from SRV records'),
  'discovery-srv': {
    ...srvFlags['discovery-srv'],
    help: 'DNS domain whose SRV records list the endpoints, instead of --endpoints',
  },
  'discovery-srv-name': {
    ...srvFlags['discovery-srv-name'],
    help: 'suffix of the service name in these records: _etcd-client-NAME._tcp',
  },
  'discovery-dns-servers': srvFlags['discovery-dns-servers'],
  'insecure-discovery': flag(false, 'also use SRV records of endpoints without TLS'),
  namespace: literal('', 'prefix that is added to all keys of clients, and removed from answers'),
  'advertise-client-url': text(
    '127.0.0.1:23790',
    'address that member lists show instead of the members (empty: the members)',
  ),
  'resolver-prefix': literal('', 'key prefix under which proxies register themselves in the store'),
  'resolver-ttl': whole(0, 0, UINT32_MAX, 'time after which the registration of a stopped proxy expires, in seconds'),
  'cache-max-age': duration(1000, 0, 'maximum age of cached answers to serializable reads (0: no cache)'),
  'cache-max-bytes': whole(64 * MIB, 0, Number.MAX_SAFE_INTEGER, 'maximum size of these cached answers, in bytes'),
  'metrics-addr': optionalUrls('additional URLs that serve /metrics and /health'),
  'max-send-bytes': whole(1.5 * MIB, 1, 64 * MIB, 'maximum size of a request, in bytes'),
  'max-concurrent-streams': whole(10_000, 1, UINT32_MAX, 'maximum number of concurrent HTTP/2 streams of a connection'),
  'grpc-keepalive-min-time': durationOrOff(
    5000,
    'minimum time between two pings of a client; clients that ping more often are disconnected (0: no limit)',
  ),
  'grpc-keepalive-interval': durationOrOff(
    7_200_000,
    'time without traffic after which the proxy pings a client (0: never)',
  ),
  'grpc-keepalive-timeout': durationOrOff(
    20_000,
    'time a client has to answer such a ping before its connection is closed (0: the proxy never pings)',
  ),
  'dial-timeout': duration(5000, 1, 'time limit for finding an endpoint that answers'),
  cert: text(
    '',
    'client certificate for the members (PEM file); it must not have a common name, which would become the user of all clients',
  ),
  key: text('', 'private key of --cert (PEM file)'),
  cacert: text('', 'CA certificates that verify the members (PEM file)'),
  'insecure-skip-tls-verify': flag(false, 'DANGEROUS: do not verify the certificates of the members'),
  'cert-file': text('', 'certificate of the proxy for clients (PEM file); they then connect with TLS'),
  'key-file': text('', 'private key of --cert-file (PEM file)'),
  'trusted-ca-file': text(
    '',
    'CA certificates that verify clients (PEM file); every client must then have a certificate',
  ),
  'client-crl-file': text('', 'revoked client certificates (X.509 CRL, PEM or DER file)'),
  'auto-tls': flag(false, 'create a self-signed certificate for clients if there is no --cert-file'),
  'self-signed-cert-validity': whole(1, 1, YEARS_MAX, 'validity of that certificate, in years'),
  'data-dir': literal('default.proxy', 'directory for the certificate of --auto-tls'),
  'listen-cipher-suites': list("cipher suites for TLS 1.2 with clients, by Go's names"),
  'tls-min-version': choice('TLS1.2', ['TLS1.2', 'TLS1.3'], 'lowest TLS version that is accepted'),
  'tls-max-version': choice('', ['', 'TLS1.2', 'TLS1.3'], 'highest TLS version that is accepted (default: no limit)'),
  'experimental-serializable-ordering': flag(
    false,
    'serializable reads never return an older revision than before; turns the cache off',
  ),
  'experimental-leasing-prefix': unsupported('', 'with leasing, a disconnected proxy could serve stale values'),
  debug: flag(false, 'the same as --log-level debug'),
  'log-level': choice(
    'info',
    ['debug', 'info', 'warn', 'error', 'panic', 'fatal'],
    'minimum severity of the messages that are logged',
  ),
  'log-format': choice('json', ['json', 'console'], "'json', or 'console' for human-readable lines"),
  'max-recv-bytes': whole(2 ** 31 - 1, 1, Number.MAX_SAFE_INTEGER, 'accepted, no effect: responses may have any size'),
  'dial-keepalive-time': duration(0, 0, 'accepted, no effect: dead connections are always detected'),
  'dial-keepalive-timeout': duration(20_000, 0, 'accepted, no effect: see --dial-keepalive-time'),
  'permit-without-stream': flag(false, 'accepted, no effect: see --dial-keepalive-time'),
  'enable-pprof': flag(false, 'accepted, no effect: /debug/pprof exists only in Go programs'),
  'experimental-enable-grpc-logging': flag(false, 'accepted, no effect: see --log-level'),
} satisfies FlagTable;

export type ProxyFlags = FlagValues<typeof proxyFlags>;

const WITHOUT_EFFECT = Object.entries(proxyFlags)
  .filter(([, { help }]) => help.startsWith('accepted'))
  .map(([name]) => name);

/** Throws UsageError. `ignored` lists the given flags that have no effect. */
export function readProxyFlags(args: readonly string[]): { flags: ProxyFlags; ignored: string[] } {
  const { values: flags, given } = parseFlags(proxyFlags, args, {});
  hostPort(flags['listen-addr'], 'listen-addr');
  if (flags.endpoints.length === 0) throw new UsageError('--endpoints must name at least one member');
  for (const [cert, key] of [
    ['cert', 'key'],
    ['cert-file', 'key-file'],
  ] as const) {
    if ((flags[cert] === '') !== (flags[key] === ''))
      throw new UsageError(`--${cert} and --${key} must be given together`);
  }
  const { 'resolver-prefix': prefix, 'resolver-ttl': ttl } = flags;
  if (prefix !== '' && ttl < 1) throw new UsageError(`invalid resolver-ttl ${ttl}: --resolver-prefix needs at least 1`);
  if (prefix === '' && ttl > 0) throw new UsageError('invalid resolver-prefix: --resolver-ttl needs it');
  if (prefix !== '' && flags['advertise-client-url'] === '') {
    throw new UsageError('invalid advertise-client-url: --resolver-prefix needs it');
  }
  if (flags['client-crl-file'] !== '' && flags['trusted-ca-file'] === '') {
    throw new UsageError('--client-crl-file needs --trusted-ca-file: otherwise it revokes nothing');
  }
  if (flags['trusted-ca-file'] !== '' && flags['cert-file'] === '' && !flags['auto-tls']) {
    throw new UsageError('--trusted-ca-file needs --cert-file or --auto-tls: otherwise clients connect without TLS');
  }
  if (flags.debug) flags['log-level'] = 'debug';
  return { flags, ignored: WITHOUT_EFFECT.filter((name) => given.has(name)).map((name) => `--${name}`) };
}
