/** The routing flags that `roster confd` and `roster init renderer` share. */
import { resolve } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import type { FlagTable, FlagValues } from '../../lib/flags/table.ts';
import { choice, duration, flag, integer, list, literal } from '../../lib/flags/values.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { parseDomains } from '../../model/routes/policy.ts';
import { parseTcpPorts } from '../../model/routes/tcp-port.ts';
import type { RoutePolicy } from '../../model/routing-report.ts';
import {
  ACCESS_LOG_FORMATS,
  DEFAULT_PROXY_SETTINGS,
  OLD_WORKER_TIMEOUT_MS_MIN,
  PROXY_NAMES,
  type ProxyName,
  type ProxySettings,
  UNVERIFIED_CA,
  UPSTREAM_CA,
  UPSTREAM_CA_SYNTAX,
} from './common/settings.ts';
import { parseTrustedProxies } from './common/trusted-proxies.ts';

/** These become part of the generated template. */
export function defineProxyFlags(help: string) {
  return {
    proxy: choice<ProxyName | ''>('', PROXY_NAMES, help),
    'proxy-http-port': {
      ...integer(80, 1, 65_535, 'port on which --proxy accepts plain requests, on all addresses (default 80)'),
      takes: 'PORT',
    },
    'proxy-https-port': {
      ...integer(443, 1, 65_535, 'port on which --proxy accepts TLS, once a host has a certificate (default 443)'),
      takes: 'PORT',
    },
    'proxy-old-worker-timeout': duration(
      DEFAULT_PROXY_SETTINGS.oldWorkerTimeoutMs,
      OLD_WORKER_TIMEOUT_MS_MIN,
      'how long WebSockets and other open connections of --proxy may outlive a reload (default 24h)',
    ),
    'no-access-log': flag(false, 'do not log the requests that --proxy serves'),
    'proxy-log-format': choice(
      DEFAULT_PROXY_SETTINGS.accessLogFormat,
      ACCESS_LOG_FORMATS,
      "format of --proxy's access log; json has the same fields in every proxy, and the instance's ID",
    ),
    'trusted-proxies': {
      ...list(''),
      takes: 'CIDR[,...]',
      help: "take the client's address and scheme from X-Forwarded-For and -Proto if a request comes from these peers",
      repeatable: true,
    },
    'proxy-protocol-from': {
      ...list(''),
      takes: 'CIDR[,...]',
      help: "take the client's address from a PROXY header if a connection comes from these peers, such as a TCP load balancer",
      repeatable: true,
    },
    'https-redirect': flag(false, 'redirect plain HTTP to HTTPS once a host has a certificate'),
    'proxy-upstream-ca': {
      ...literal(
        '',
        `CA certificates (PEM) that verify the instances of :https routes; ${UNVERIFIED_CA} skips verification`,
      ),
      takes: `FILE|${UNVERIFIED_CA}`,
    },
    'proxy-max-timeout': duration(
      DEFAULT_PROXY_SETTINGS.maxTimeoutMs,
      1_000,
      "limit on a route's :timeout (default 24h)",
    ),
  } as const satisfies FlagTable;
}

type ProxyFlagValues = FlagValues<ReturnType<typeof defineProxyFlags>>;

/** Flags that are not given keep their value in `base`. Throws a UsageError. */
export function readProxySettings(
  name: ProxyName,
  { values, given }: { values: ProxyFlagValues; given: ReadonlyMap<string, string> },
  base = DEFAULT_PROXY_SETTINGS,
): ProxySettings {
  const read = <Name extends keyof ProxyFlagValues>(flag: Name): ProxyFlagValues[Name] | undefined =>
    given.has(flag) ? values[flag] : undefined;
  const httpPort = read('proxy-http-port') ?? base.httpPort;
  const httpsPort = read('proxy-https-port') ?? base.httpsPort;
  if (httpPort === httpsPort) throw new UsageError('--proxy-http-port and --proxy-https-port must differ');
  const hasAccessLog = !(read('no-access-log') ?? !base.hasAccessLog);
  const oldWorkerTimeoutMs = read('proxy-old-worker-timeout') ?? base.oldWorkerTimeoutMs;
  const readRanges = (flag: 'trusted-proxies' | 'proxy-protocol-from', before: readonly string[]): string[] => {
    const ranges = parseTrustedProxies((read(flag) ?? before).join());
    if (ranges instanceof InvalidRecord) throw new UsageError(`--${flag}: ${ranges.reason}`);
    return ranges;
  };
  return {
    name,
    httpPort,
    httpsPort,
    hasAccessLog,
    accessLogFormat: read('proxy-log-format') ?? base.accessLogFormat,
    oldWorkerTimeoutMs,
    trustedProxies: readRanges('trusted-proxies', base.trustedProxies),
    proxyProtocolPeers: readRanges('proxy-protocol-from', base.proxyProtocolPeers),
    redirectsToHttps: read('https-redirect') ?? base.redirectsToHttps,
    upstreamCa: resolveUpstreamCa(read('proxy-upstream-ca') ?? base.upstreamCa),
    maxTimeoutMs: read('proxy-max-timeout') ?? base.maxTimeoutMs,
  };
}

function resolveUpstreamCa(value: string): string {
  const resolved = value === '' || value === UNVERIFIED_CA ? value : resolve(value);
  if (UPSTREAM_CA.test(resolved)) return resolved;
  throw new UsageError(`--proxy-upstream-ca ${UPSTREAM_CA_SYNTAX}`);
}

/** These affect the `routes` and `certificates` functions in any template. */
export const ROUTE_FLAGS = {
  'assign-domain': {
    ...list(''),
    takes: 'DOMAIN=SERVICE[,...]',
    help: 'route DOMAIN and its subdomains only to these services; * stands for all other domains; repeatable',
    repeatable: true,
  },
  'allow-hostless-routes': flag(false, 'serve routes without a host, which match requests for any host'),
  'allow-loopback': flag(false, 'route to loopback addresses, which any registration can then reach on this host'),
  'allow-tcp-ports': {
    ...list(''),
    takes: 'PORT[,...]',
    help: 'open these ports on all addresses, so that TCP routes can claim them',
    repeatable: true,
  },
  'route-probe-port': {
    ...integer(
      0,
      0,
      65_535,
      "confirm each route with a request to this port on 127.0.0.1; 0 turns that off (default: --proxy's HTTP port)",
    ),
    takes: 'PORT',
  },
  'certificate-dir': {
    ...literal('', 'directory with the PEM certificates and keys that the proxy uses for HTTPS'),
    takes: 'DIR',
  },
} as const satisfies FlagTable;

/** Throws a UsageError. */
export function readTcpPorts(values: FlagValues<typeof ROUTE_FLAGS> & ProxyFlagValues): number[] {
  const tcpPorts = parseTcpPorts(values['allow-tcp-ports']);
  if (tcpPorts instanceof InvalidRecord) throw new UsageError(`--allow-tcp-ports: ${tcpPorts.reason}`);
  const taken = tcpPorts.find((port) => port === values['proxy-http-port'] || port === values['proxy-https-port']);
  if (taken !== undefined) throw new UsageError(`--allow-tcp-ports: the proxy serves HTTP or HTTPS on port ${taken}`);
  return tcpPorts;
}

/** `source` names the flag or variable that set the domains. Throws a UsageError. */
export function parseRoutePolicy(
  values: FlagValues<typeof ROUTE_FLAGS> & ProxyFlagValues,
  source = '--assign-domain',
): RoutePolicy {
  const domains = parseDomains(values['assign-domain']);
  if (domains instanceof InvalidRecord) throw new UsageError(`${source}: ${domains.reason}`);
  const tcpPorts = readTcpPorts(values);
  return {
    domains,
    allowHostless: values['allow-hostless-routes'],
    allowLoopback: values['allow-loopback'],
    ...(tcpPorts.length > 0 && { tcpPorts }),
  };
}

/** Throws a UsageError if a flag would silently have no effect. */
export function checkProxyFlags(values: ProxyFlagValues, given: ReadonlyMap<string, string>): void {
  const [dependent] = Object.keys(defineProxyFlags('')).flatMap((name) => (name !== 'proxy' && given.get(name)) || []);
  if (values.proxy === '' && dependent !== undefined) throw new UsageError(`${dependent} requires --proxy`);
}
