/**
 * `roster gateway start`: a TCP gateway for applications that support only one address. Starts the gateway from its
 * flags; the caller handles the process and its signals.
 */
import { networkInterfaces } from 'node:os';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { UsageError } from '../../../core/util/usage-error.ts';
import { readSmallFileSync } from '../../../lib/files/read-file.ts';
import { describeFlags, VALUES_HELP } from '../../../lib/flags/help.ts';
import { parseFlags } from '../../../lib/flags/table.ts';
import { createLogger, type Logger } from '../../config/log.ts';
import { Dns } from '../../member/discovery/dns.ts';
import { lookUpSrvEndpoints } from '../../member/discovery/srv.ts';
import { runStartCommand } from '../start/start-command.ts';
import { type GatewayFlags, gatewayFlags, type HostPort, parseHostPort } from './flags.ts';
import { Gateway } from './gateway.ts';
import { type RemoteAddress, Remotes, type TlsVerification } from './remotes.ts';

export const GATEWAY_HELP = `usage: roster gateway start [flags]

Forwards TCP connections to cluster members in round-robin order, skipping
unreachable members. TLS traffic passes through unchanged.

${VALUES_HELP}
${describeFlags(gatewayFlags)}
`;

/** See runStartCommand. */
export function runGateway(args: readonly string[], signal: AbortSignal, onReady?: () => void): Promise<number> {
  return runStartCommand({ name: 'gateway', help: GATEWAY_HELP, start }, args, signal, onReady);
}

async function start(args: readonly string[]): Promise<() => Promise<void>> {
  const { values: flags } = parseFlags(gatewayFlags, args, {});
  const log = createLogger({ level: flags['log-level'], format: flags['log-format'], outputs: ['default'] });
  const gateway = await startGateway(flags, log);
  return async () => {
    await gateway.close();
    log.info('stopped');
  };
}

/** Starts a gateway and its listener. Throws UsageError or RosterError. */
export async function startGateway(flags: GatewayFlags, log: Logger): Promise<Gateway & { readonly port: number }> {
  const listenAddress = parseHostPort(flags['listen-addr'], 'listen-addr');
  const addresses = await resolveEndpoints(flags);
  const dns = new Dns(flags['discovery-dns-servers']);
  for (const address of addresses) await rejectOwnAddress(dns, listenAddress, address);
  const remotes = new Remotes(addresses, loadTlsVerification(flags), (remote, error) => {
    if (error === undefined) log.info({ endpoint: remote.name }, 'endpoint is available');
    else log.warn({ endpoint: remote.name, reason: error.message }, 'endpoint is unavailable');
  });
  const gateway = new Gateway({
    remotes,
    log,
    retryDelayMs: flags['retry-delay'],
    connectionsMax: flags['max-connections'],
  });
  const { address, port } = await gateway.listen(
    listenAddress.host === '' ? '::' : listenAddress.host,
    listenAddress.port,
  );
  log.info({ address, port, endpoints: remotes.all.map(({ name }) => name) }, 'gateway: accepting connections');
  return Object.assign(gateway, { port });
}

async function resolveEndpoints(flags: GatewayFlags): Promise<RemoteAddress[]> {
  const domain = flags['discovery-srv'];
  if (domain === '') {
    if (flags.endpoints.length === 0) throw new UsageError('--endpoints must list at least one member');
    return flags.endpoints.map((endpoint) => {
      return { ...parseEndpoint(endpoint), priority: 0, weight: 0 };
    });
  }
  const dns = new Dns(flags['discovery-dns-servers']);
  const found = await lookUpSrvEndpoints(dns, { domain, serviceName: flags['discovery-srv-name'] });
  const usable = found.filter(({ url }) => flags['insecure-discovery'] || url.startsWith('https:'));
  if (usable.length === 0) {
    const text = `the SRV records for ${domain} list only endpoints without TLS (${found.map(({ url }) => url).join(', ')}), which cannot be verified; enable TLS on the members and publish _etcd-client-ssl records, or use --insecure-discovery`;
    throw otherError(GrpcStatus.FAILED_PRECONDITION, text);
  }
  return usable.map(({ url, priority, weight }) => ({ ...parseEndpoint(url), priority, weight }));
}

function parseEndpoint(value: string): HostPort {
  const address = parseHostPort(value, 'endpoints');
  if (address.host === '') throw new UsageError(`--endpoints: ${JSON.stringify(value)} must be host:port`);
  return address;
}

/** As in etcd, endpoints discovered through DNS must present a certificate for the queried domain. */
function loadTlsVerification(flags: GatewayFlags): TlsVerification | undefined {
  const file = flags['trusted-ca-file'];
  const domain = flags['discovery-srv'];
  const discovered = domain !== '' && !flags['insecure-discovery'];
  if (file === '' && !discovered) return undefined;
  let ca: string | undefined;
  try {
    if (file !== '') ca = readSmallFileSync(file).toString();
  } catch (error) {
    const text = `cannot use the TLS file ${file}: ${(error as Error).message}`;
    throw otherError(GrpcStatus.FAILED_PRECONDITION, text, { cause: error });
  }
  return { ca, serverName: discovered ? domain : undefined };
}

/** A gateway that lists itself as an endpoint would connect to itself until it runs out of sockets (CVE-2020-15114). */
async function rejectOwnAddress(dns: Dns, listen: HostPort, endpoint: HostPort): Promise<void> {
  if (listen.port === 0 || listen.port !== endpoint.port) return;
  const ownAddresses = /^(?:|0\.0\.0\.0|::)$/.test(listen.host)
    ? listLocalAddresses()
    : await dns.resolveAddresses(listen.host);
  const endpointAddresses = await dns.resolveAddresses(endpoint.host);
  if (!endpointAddresses.some((address) => ownAddresses.includes(address))) return;
  throw new UsageError(`--endpoints: ${endpoint.host}:${endpoint.port} is the gateway's own address`);
}

function listLocalAddresses(): string[] {
  const all = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  return ['127.0.0.1', '::1', ...all.map(({ address }) => address)];
}
