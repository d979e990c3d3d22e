/** Starts and stops a gRPC proxy's components in the right order. The caller handles the process and its signals. */
import { X509Certificate } from 'node:crypto';
import { hostname } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import type { ClientOptions } from '../../../client/etcd/client.ts';
import { Namespace } from '../../../client/etcd/namespace.ts';
import { loadTls } from '../../../client/flags/connection.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { utf8ToByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { RangeRequest } from '../../../core/wire/messages.ts';
import type { Method, UnaryMethod } from '../../../lib/grpc/call/service.ts';
import type { Pem } from '../../../lib/tls/pem.ts';
import { ClientListeners, type ListenerFlags } from '../../api/listeners/client-listeners.ts';
import { instrumentMethods } from '../../api/monitoring/call-counts.ts';
import { createElectionMethods } from '../../api/rpc/election.ts';
import { createHealthMethods } from '../../api/rpc/health.ts';
import { InnerMethods } from '../../api/rpc/inner-calls.ts';
import { createLockMethods } from '../../api/rpc/lock.ts';
import type { Logger } from '../../config/log.ts';
import { Dns } from '../../member/discovery/dns.ts';
import { lookUpSrvEndpoints } from '../../member/discovery/srv.ts';
import { Upstream } from '../../transport/upstream/upstream.ts';
import { type HostPort, parseHostPort } from '../tcp-gateway/flags.ts';
import { createClusterProxyMethods } from './cluster.ts';
import type { ProxyFlags } from './flags.ts';
import { forwardStream, forwardUnary } from './forward.ts';
import { createHistoryProxyMethods } from './history.ts';
import { createProxyApps } from './http.ts';
import { createKvProxyMethods, type KvProxyDeps } from './kv.ts';
import { createLeaseProxyMethods, type LeaseCounts } from './lease.ts';
import { openListenerTls } from './listener-tls.ts';
import { createProxyMetrics } from './metrics.ts';
import { ReadCache } from './read-cache.ts';
import { ProxyRegistration } from './registration.ts';
import { RevisionTracker } from './revisions.ts';
import { invalidatingRpcs, passthroughRpcs } from './rpcs.ts';
import { createWatchProxyMethods } from './watch.ts';
import type { WatchCounts } from './watch-coalescer.ts';

export interface RunningProxy {
  /** The client URL, with the port that was actually bound. */
  readonly url: string;
  readonly watches: Readonly<WatchCounts>;
  readonly leases: Readonly<LeaseCounts>;
  readonly cache: ReadCache;
  /** Rejects new calls, closes the streams, and lets in-flight calls finish. */
  close(): Promise<void>;
}

/** Maximum number of cached responses. */
const CACHE_ENTRIES_MAX = 16_384;
/** Large in-flight responses may use up to Node's heap limit divided by this number. */
const RESPONSE_HEAP_DIVISOR = 8;
/** Timeout for a store health check. */
const HEALTH_TIMEOUT_MS = 1000;

/** Throws UsageError or RosterError if flags, files or the port cannot be used. */
export async function startProxy(flags: ProxyFlags, log: Logger): Promise<RunningProxy> {
  const tls = loadUpstreamTls(flags, log);
  const endpoints = await resolveEndpoints(flags);
  const client = { endpoints, ...(tls === undefined ? {} : { tls }) };
  // A decoded response takes several times its wire size.
  const responseBytesMax = Math.floor(getHeapStatistics().heap_size_limit / RESPONSE_HEAP_DIVISOR);
  const upstream = new Upstream({ ...client, dialTimeoutMs: flags['dial-timeout'], responseBytesMax });
  const listenAddress = parseHostPort(flags['listen-addr'], 'listen-addr');
  const listenerTls = await openListenerTls(flags, listenAddress.host, log);
  const registration = createRegistration(flags, client, log);
  const stopping = new AbortController();
  const watches: WatchCounts = { receivers: 0, broadcasts: 0, created: 0, eventsShared: 0 };
  const leases: LeaseCounts = { requested: 0, sent: 0 };
  const deps = createKvDeps(flags, upstream);
  const basic: Method[] = [
    ...createKvProxyMethods(deps),
    ...createWatchProxyMethods({ ...deps, counts: watches }),
    ...createHistoryProxyMethods(deps),
    ...createLeaseProxyMethods({ ...deps, leases }),
    ...createClusterProxyMethods({ upstream, advertisedUrl: flags['advertise-client-url'], registration }),
    ...passthroughRpcs.map((rpc) => withTracking(deps, forwardUnary(upstream, rpc), false)),
    ...invalidatingRpcs.map((rpc) => withTracking(deps, forwardUnary(upstream, rpc), true)),
    forwardStream(upstream, rpcs.snapshot, { request: (request) => request, response: (response) => response }),
    ...createHealthMethods(),
  ];
  // Built on the other methods, so that they use the namespace and share watches.
  const inner = new InnerMethods(basic, stopping.signal);
  const all = instrumentMethods([...basic, ...createLockMethods(inner), ...createElectionMethods(inner)], {
    slowMs: 0,
    onSlow: () => {},
  });
  const listeners = new ClientListeners({
    flags: toListenerFlags(flags, listenAddress, listenerTls !== undefined),
    tls: listenerTls?.tls,
    methods: all.methods,
    log,
  });
  const metrics = createProxyMetrics({
    cache: deps.cache,
    watches,
    leases,
    calls: all.counts,
    clientBytes: () => listeners.grpcBytes,
  });
  const onBug = (error: Error) => log.error({ error }, 'HTTP request failed');
  listeners.serve(createProxyApps(metrics, () => checkHealth(upstream), onBug));
  const close = async () => {
    stopping.abort();
    await registration?.close();
    await listeners.close();
    upstream.close();
    listenerTls?.close();
  };
  try {
    await listeners.listenForMonitoring();
    await listeners.listen();
  } catch (error) {
    await close();
    throw error;
  }
  const url = listeners.urls[0]!;
  log.info({ url, endpoints, namespace: flags.namespace }, 'grpc-proxy: serving clients');
  return { url, watches, leases, cache: deps.cache, close };
}

function createKvDeps(flags: ProxyFlags, upstream: Upstream): KvProxyDeps {
  const ordered = flags['experimental-serializable-ordering'];
  const cache = new ReadCache({
    ageMaxMs: ordered ? 0 : flags['cache-max-age'],
    bytesMax: flags['cache-max-bytes'],
    entriesMax: CACHE_ENTRIES_MAX,
  });
  const namespace = new Namespace(utf8ToByteString(flags.namespace));
  return { upstream, namespace, cache, revisions: new RevisionTracker(), enforcesOrdering: ordered };
}

function toListenerFlags(flags: ProxyFlags, { host, port }: HostPort, secure: boolean): ListenerFlags {
  const name = host === '' ? '[::]' : host.includes(':') ? `[${host}]` : host;
  return {
    ...flags,
    'max-request-bytes': flags['max-send-bytes'],
    'listen-client-urls': [`${secure ? 'https' : 'http'}://${name}:${port}`],
    'listen-client-http-urls': [],
    'listen-metrics-urls': flags['metrics-addr'],
  };
}

/** Wraps a forwarded method so that it records revisions and, if `invalidatesAll` is set, clears the cache. */
function withTracking({ cache, revisions }: KvProxyDeps, method: UnaryMethod, invalidatesAll: boolean): Method {
  return {
    ...method,
    handle: (call, request, done) =>
      method.handle(call, request, (result) => {
        if (invalidatesAll) cache.clear();
        done(result instanceof RosterError ? result : revisions.observe(result));
      }),
  };
}

/** Probes the store with a linearizable read, as etcd's proxy does. A permission error still counts as healthy. */
async function checkHealth(upstream: Upstream): Promise<string> {
  try {
    const request = { ...createDefaultMessage(RangeRequest), key: 'a' };
    await upstream.call(rpcs.range, request, { timeoutMs: HEALTH_TIMEOUT_MS });
    return '';
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    const isDenied = error.code === 'UserEmpty' || error.code === 'PermissionDenied';
    return isDenied ? '' : error.message;
  }
}

function loadUpstreamTls(flags: ProxyFlags, log: Logger) {
  const check = ({ cert }: Pem): void => {
    if (cert !== undefined) rejectCommonName(flags.cert, cert);
  };
  const { cacert, cert, key, 'insecure-skip-tls-verify': insecureSkipTlsVerify } = flags;
  const tls = loadTls(
    { cacert, cert, key, insecureSkipTlsVerify },
    { forceTls: insecureSkipTlsVerify, check, onProblem: (message) => log.warn({}, message) },
  );
  if (tls !== undefined) check(tls);
  return tls;
}

/**
 * For calls without a token, the store treats the certificate's common name as the user, so every proxy client would
 * act as that user (CVE-2018-16886).
 */
function rejectCommonName(file: string, pem: string | Uint8Array): void {
  let subject: string;
  try {
    ({ subject } = new X509Certificate(pem));
  } catch (error) {
    throw otherError(GrpcStatus.FAILED_PRECONDITION, `cannot use the TLS file ${file}: ${(error as Error).message}`);
  }
  const name = /^CN=(.+)$/m.exec(subject)?.[1];
  if (name === undefined) return;
  const text = `--cert: cert has non empty Common Name (${name}): ${file}. Every proxy client would authenticate as that user; use a certificate without a common name`;
  throw otherError(GrpcStatus.FAILED_PRECONDITION, text);
}

async function resolveEndpoints(flags: ProxyFlags): Promise<readonly string[]> {
  const domain = flags['discovery-srv'];
  if (domain === '') return flags.endpoints;
  const dns = new Dns(flags['discovery-dns-servers']);
  const found = await lookUpSrvEndpoints(dns, { domain, serviceName: flags['discovery-srv-name'] });
  const usable = found.filter(({ url }) => flags['insecure-discovery'] || url.startsWith('https:'));
  if (usable.length > 0) return usable.map(({ url }) => url);
  const text = `the SRV records for ${domain} list only endpoints without TLS (${found.map(({ url }) => url).join(', ')}), which cannot be verified; enable TLS on the members and publish _etcd-client-ssl records, or use --insecure-discovery`;
  throw otherError(GrpcStatus.FAILED_PRECONDITION, text);
}

function createRegistration(flags: ProxyFlags, client: ClientOptions, log: Logger): ProxyRegistration | undefined {
  if (flags['resolver-prefix'] === '') return undefined;
  return new ProxyRegistration({
    client,
    prefix: `${flags.namespace}${flags['resolver-prefix']}`,
    address: flags['advertise-client-url'],
    name: hostname(),
    ttlSeconds: flags['resolver-ttl'],
    log,
  });
}
