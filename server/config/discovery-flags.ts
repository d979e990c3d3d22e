/**
 * Flags for discovering a cluster's initial members through SRV records or a discovery service instead of
 * --initial-cluster. Names and defaults match etcd's.
 */
import { UsageError } from '../../core/util/usage-error.ts';
import type { FlagTable, FlagValues } from '../../lib/flags/table.ts';
import { duration, flag, list, literal, text } from '../../lib/flags/values.ts';

/** Used by every command that looks up SRV records: members, gateway and proxy. */
export const srvFlags = {
  'discovery-srv': text('', 'DNS domain whose SRV records list the cluster members'),
  'discovery-srv-name': text('', 'suffix for the SRV service name, as in _etcd-server-NAME._tcp'),
  'discovery-dns-servers': list('DNS servers to query, as address or address:port (default: the system resolvers)'),
} as const satisfies FlagTable;

export const discoveryFlags = {
  ...srvFlags,
  'discovery-token': text('', 'token that identifies the new cluster to the discovery service'),
  'discovery-endpoints': list(
    'endpoints of the discovery service, an existing etcd or Roster cluster that the initial members use to find each other',
  ),
  'discovery-dial-timeout': duration(2000, 1, 'timeout for connecting to the discovery service'),
  'discovery-request-timeout': duration(5000, 1, 'timeout for requests to the discovery service'),
  'discovery-insecure-transport': flag(
    true,
    'connect without TLS to discovery endpoints that have no http:// or https:// scheme',
  ),
  'discovery-insecure-skip-tls-verify': flag(
    false,
    "DANGEROUS: skip verification of the discovery service's certificate",
  ),
  'discovery-cert': text('', 'client certificate for the discovery service (PEM file)'),
  'discovery-key': text('', 'private key for --discovery-cert (PEM file)'),
  'discovery-cacert': text('', 'CA certificates used to verify the discovery service (PEM file)'),
  'discovery-user': literal('', 'credentials for the discovery service, as NAME or NAME:PASSWORD'),
  'discovery-password': literal('', 'password for --discovery-user'),
} as const satisfies FlagTable;

export type DiscoveryFlags = FlagValues<typeof discoveryFlags>;

/** Returns whether discovery is enabled. Throws UsageError if the flags conflict. */
export function checkDiscoveryFlags(flags: DiscoveryFlags & { readonly 'initial-cluster': string }): boolean {
  const endpoints = flags['discovery-endpoints'];
  const methods = [flags['initial-cluster'] !== '', endpoints.length > 0, flags['discovery-srv'] !== ''];
  if (methods.filter((isSet) => isSet).length > 1) {
    throw new UsageError(
      'multiple discovery or bootstrap flags are set: choose one of --initial-cluster, --discovery-endpoints and --discovery-srv',
    );
  }
  if (endpoints.length > 0 !== (flags['discovery-token'] !== '')) {
    throw new UsageError('--discovery-endpoints and --discovery-token must be set together');
  }
  // The token is embedded in key names.
  if (/[/\s]/.test(flags['discovery-token']))
    throw new UsageError('--discovery-token must not contain slashes or spaces');
  if ((flags['discovery-cert'] === '') !== (flags['discovery-key'] === '')) {
    throw new UsageError('--discovery-cert and --discovery-key must be set together');
  }
  if (flags['discovery-srv'] === '' && flags['discovery-srv-name'] !== '') {
    throw new UsageError('--discovery-srv-name requires --discovery-srv');
  }
  return flags['discovery-srv'] !== '' || endpoints.length > 0;
}
