/** Flags for the registration API and for service discovery over DNS and xDS. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { toRepeatableParser } from '../../../lib/cli/values.ts';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { type ListenAddress, parseListenAddress, type TcpAddress } from '../../../lib/http/address.ts';
import { DEFAULT_DATACENTER } from '../../../model/fleet/catalog-node.ts';
import { isDatacenterName, validateNodeMeta } from '../../../model/fleet/node-details.ts';
import { type ApiSources, createApiSources } from '../../sources/api/sources.ts';
import type { ListenerTlsFlags } from './server-tls.ts';
import { parseDomainName, parseKeyPrefix, parseListenFlag } from './values.ts';

export interface ApiFlags extends ListenerTlsFlags {
  api?: ListenAddress[];
  apiCommands?: boolean;
  apiRequireToken?: boolean;
  consulKv?: string;
  consulKvWrites?: boolean;
  consulServer?: boolean;
  datacenter?: string;
  nodeMeta?: Record<string, string>;
  stateDir?: string;
  dnsListen?: TcpAddress;
  dnsDomain: string;
  xdsListen?: TcpAddress;
  catalog?: 'full' | 'on-demand';
  maxHold?: number;
  holdProbes?: boolean;
}

export function addApiFlags(command: Command): Command {
  return command
    .optionsGroup('API:')
    .option(
      '--api <address>',
      'serve the registration API on this port, host:port or Unix socket path; repeatable',
      toRepeatableParser(parseApiAddress),
    )
    .option('--api-cert-file <file>', 'certificate for serving the API over HTTPS (PEM file)')
    .option('--api-key-file <file>', 'private key for --api-cert-file (PEM file)')
    .option(
      '--api-trusted-ca-file <file>',
      'require API clients to present a certificate signed by one of these CAs (PEM file)',
    )
    .option('--api-commands', 'allow API clients to define health checks that run commands on this host')
    .option(
      '--api-require-token',
      'require a valid token for requests to --api and --listen; authentication must be enabled on the cluster',
    )
    .option(
      '--consul-kv <prefix>',
      'serve the keys under this prefix through the Consul KV API, including sessions and locks',
      parseKeyPrefix,
    )
    .option('--consul-kv-writes', 'allow unauthenticated writes through the Consul KV API')
    .option('--consul-server', 'list this node under the service "consul", like a Consul server')
    .option('--datacenter <name>', 'datacenter name in the Consul API and DNS', parseDatacenterName, DEFAULT_DATACENTER)
    .option('--node-meta <key:value>', 'node metadata in the Consul API; repeatable', addNodeMeta)
    .optionsGroup('Outage protection for DNS, xDS and the API:')
    .option(
      '--max-hold <time>',
      'how long to hold expired instances; 0 turns holds off (default: 24h, or 5m with --no-hold-probes)',
      parseHoldDuration,
    )
    .option('--no-hold-probes', 'hold expired instances without checking that they accept connections')
    .optionsGroup('DNS:')
    .option('--dns-listen <address>', 'serve DNS for the service catalog on this port or host:port', parseListenFlag)
    .option('--dns-domain <domain>', 'DNS domain, as in NAME.service.<domain>', parseDomainName, 'roster')
    .addOption(
      new Option(
        '--catalog <scope>',
        'which services DNS and xDS watch: all of them, or only those that clients ask for',
      )
        .choices(['full', 'on-demand'])
        .default('full'),
    )
    .optionsGroup('gRPC:')
    .option(
      '--xds-listen <address>',
      'serve xDS on this port or host:port, so that gRPC clients can discover services as xds:///NAME',
      parseListenFlag,
    )
    .option('--xds-cert-file <file>', 'certificate for serving xDS over TLS (PEM file)')
    .option('--xds-key-file <file>', 'private key for --xds-cert-file (PEM file)')
    .option(
      '--xds-trusted-ca-file <file>',
      'require xDS clients to present a certificate signed by one of these CAs (PEM file)',
    );
}

/** Returns undefined unless `--api` is set. */
export function createApiSourcesFromFlags({ api, apiCommands = false, stateDir }: ApiFlags): ApiSources | undefined {
  return api === undefined ? undefined : createApiSources(stateDir, apiCommands);
}

/** Lowercases the name, as Consul does. */
function parseDatacenterName(text: string): string {
  if (!isDatacenterName(text)) throw new InvalidArgumentError('Expected 1 to 63 letters, digits, "_" or "-".');
  return text.toLowerCase();
}

function addNodeMeta(text: string, previous: Record<string, string> = {}): Record<string, string> {
  const colon = text.indexOf(':');
  const meta = { ...previous, [text.slice(0, colon)]: text.slice(colon + 1) };
  const fault = colon < 0 ? 'Expected key:value' : validateNodeMeta(meta);
  if (fault !== undefined) throw new InvalidArgumentError(`${fault}.`);
  return meta;
}

function parseHoldDuration(text: string): number {
  const ms = parseDuration(text);
  if (ms === undefined) throw new InvalidArgumentError('Expected a duration such as 30m, or 0.');
  return ms;
}

function parseApiAddress(text: string): ListenAddress {
  const address = parseListenAddress(text);
  if (address === undefined) throw new InvalidArgumentError('Expected a port, host:port or a Unix socket path.');
  return address;
}
