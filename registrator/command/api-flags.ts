/** Flags for the API over which programs register services, and for the ways to find services: DNS and xDS. */
import { type Command, InvalidArgumentError } from 'commander';
import { type ListenAddress, parseListenAddress, type TcpAddress } from '../../lib/http/address.ts';
import { type ApiSources, apiSources } from '../consul/agent/sources.ts';
import type { TlsFlags } from './server-tls.ts';
import { domainName, each, keyPrefix, listenAddress } from './values.ts';

export interface ApiFlags extends TlsFlags {
  api?: ListenAddress[];
  apiCommands?: boolean;
  apiRequireToken?: boolean;
  consulKv?: string;
  consulKvWrites?: boolean;
  stateDir?: string;
  dnsListen?: TcpAddress;
  dnsDomain: string;
  xdsListen?: TcpAddress;
}

export function addApiFlags(command: Command): Command {
  return command
    .optionsGroup('API:')
    .option(
      '--api <address>',
      'let programs register services on this port, host:port or unix socket (a path); may be repeated',
      each(apiAddress),
    )
    .option('--api-cert-file <file>', 'serve the API over HTTPS, with this certificate (PEM file)')
    .option('--api-key-file <file>', 'private key of --api-cert-file (PEM file)')
    .option(
      '--api-trusted-ca-file <file>',
      'CA certificates that verify clients of the API (PEM file); every client must then have a certificate',
    )
    .option('--api-commands', 'let callers of the API define checks that run commands on this host')
    .option(
      '--api-require-token',
      "deny requests to --api and --listen without a valid token, like Consul's default policy deny; needs authentication on the store",
    )
    .option(
      '--consul-kv <prefix>',
      "serve the keys below this prefix as the KV store of Consul's API, with sessions and locks",
      keyPrefix,
    )
    .option('--consul-kv-writes', 'let callers write there without a login of the store')
    .optionsGroup('DNS:')
    .option(
      '--dns-listen <address>',
      'answer DNS queries for the services of all hosts on this port or host:port',
      listenAddress,
    )
    .option('--dns-domain <domain>', 'domain of the names, as in NAME.service.<domain>', domainName, 'roster')
    .optionsGroup('gRPC:')
    .option(
      '--xds-listen <address>',
      'let gRPC clients find the services of all hosts as xds:///NAME, on this port or host:port',
      listenAddress,
    )
    .option('--xds-cert-file <file>', 'serve xDS over TLS, with this certificate (PEM file)')
    .option('--xds-key-file <file>', 'private key of --xds-cert-file (PEM file)')
    .option(
      '--xds-trusted-ca-file <file>',
      'CA certificates that verify clients of xDS (PEM file); every client must then have a certificate',
    );
}

/** Undefined without `--api`. */
export function sourcesOfApi({ api, apiCommands = false, stateDir }: ApiFlags): ApiSources | undefined {
  return api === undefined ? undefined : apiSources(stateDir, apiCommands);
}

function apiAddress(text: string): ListenAddress {
  const address = parseListenAddress(text);
  if (address === undefined)
    throw new InvalidArgumentError('Expected a port, host:port, or the path of a unix socket.');
  return address;
}
