/**
 * Flags that find the founding members of a cluster through SRV records or a discovery service, instead of
 * --initial-cluster. They have etcd's names and defaults.
 */
import { UsageError } from '../../core/util/usage-error.ts';
import type { FlagTable, FlagValues } from '../../lib/flags/table.ts';
import { duration, flag, list, literal, text } from '../../lib/flags/values.ts';

/** Used by every command that looks up SRV records: members, gateway and proxy. */
export const srvFlags = {
  'discovery-srv': text('', 'DNS domain whose SRV records list the members'),
  'discovery-srv-name': text('', 'suffix of the service name in these records: _etcd-server-NAME._tcp'),
  'discovery-dns-servers': list('DNS servers to use, as address or address:port (default: those of the system)'),
} as const satisfies FlagTable;

export const discoveryFlags = {
  ...srvFlags,
  'discovery-token': text('', 'name of the new cluster at the discovery service'),
  'discovery-endpoints': list(
    'endpoints of the discovery service: a running etcd or Roster cluster through which the first members of a new cluster find each other',
  ),
  'discovery-dial-timeout': duration(2000, 1, 'time limit for a connection to the discovery service'),
  'discovery-request-timeout': duration(5000, 1, 'time limit for a request to the discovery service'),
  'discovery-insecure-transport': flag(
    true,
    'connect without TLS to endpoints of the discovery service that have no http:// or https://',
  ),
  'discovery-insecure-skip-tls-verify': flag(
    false,
    'DANGEROUS: do not verify the certificate of the discovery service',
  ),
  'discovery-cert': text('', 'client certificate for the discovery service (PEM file)'),
  'discovery-key': text('', 'private key of --discovery-cert (PEM file)'),
  'discovery-cacert': text('', 'CA certificates that verify the discovery service (PEM file)'),
  'discovery-user': literal('', 'user at the discovery service, as NAME or NAME:PASSWORD'),
  'discovery-password': literal('', 'password of --discovery-user'),
} as const satisfies FlagTable;

export type DiscoveryFlags = FlagValues<typeof discoveryFlags>;

/** Returns whether the members have to be discovered. Throws UsageError if the flags contradict each other. */
export function checkDiscoveryFlags(flags: DiscoveryFlags & { readonly 'initial-cluster': string }): boolean {
  const endpoints = flags['discovery-endpoints'];
  const ways = [flags['initial-cluster'] !== '', endpoints.length > 0, flags['discovery-srv'] !== ''];
  if (ways.filter((way) => way).length > 1) {
    throw new UsageError(
      'multiple discovery or bootstrap flags are set: choose one of --initial-cluster, --discovery-endpoints and --discovery-srv',
    );
  }
  if (endpoints.length > 0 !== (flags['discovery-token'] !== '')) {
    throw new UsageError('--discovery-endpoints and --discovery-token must be given together');
  }
  // The token becomes part of keys.
  if (/[/\s]/.test(flags['discovery-token'])) throw new UsageError('--discovery-token must have no slash and no space');
  if ((flags['discovery-cert'] === '') !== (flags['discovery-key'] === '')) {
    throw new UsageError('--discovery-cert and --discovery-key must be given together');
  }
  if (flags['discovery-srv'] === '' && flags['discovery-srv-name'] !== '') {
    throw new UsageError('--discovery-srv-name needs --discovery-srv');
  }
  return flags['discovery-srv'] !== '' || endpoints.length > 0;
}
