/** The flags of `roster gateway start`, with etcd's names and defaults. */

import { UsageError } from '../../../core/util/usage-error.ts';
import type { FlagTable, FlagValues } from '../../../lib/flags/table.ts';
import { choice, duration, flag, list, text, whole } from '../../../lib/flags/values.ts';
import { srvFlags } from '../../config/discovery-flags.ts';

const { 'discovery-srv': srv, 'discovery-srv-name': srvName, 'discovery-dns-servers': dnsServers } = srvFlags;

export const gatewayFlags = {
  'listen-addr': text('127.0.0.1:23790', 'address on which clients connect, as host:port'),
  endpoints: { ...list('members of the cluster, as host:port or URL'), initial: ['127.0.0.1:2379'] },
  'discovery-srv': { ...srv, help: 'DNS domain whose SRV records list the endpoints, instead of --endpoints' },
  'discovery-srv-name': { ...srvName, help: 'suffix of the service name in these records: _etcd-client-NAME._tcp' },
  'discovery-dns-servers': dnsServers,
  'insecure-discovery': flag(
    false,
    'use endpoints from SRV records without verifying their certificates, and those without TLS',
  ),
  'trusted-ca-file': text(
    '',
    'CA certificates that verify the endpoints (PEM file); endpoints without such a certificate are not used',
  ),
  'retry-delay': duration(60_000, 1, 'interval between attempts to reach an unavailable endpoint'),
  'max-connections': whole(10_000, 1, 1_000_000, 'maximum number of concurrent client connections'),
  'log-level': choice(
    'info',
    ['debug', 'info', 'warn', 'error', 'panic', 'fatal'],
    'minimum severity of the messages that are logged',
  ),
  'log-format': choice('json', ['json', 'console'], "'json', or 'console' for human-readable lines"),
} satisfies FlagTable;

export type GatewayFlags = FlagValues<typeof gatewayFlags>;

export interface HostPort {
  /** Without brackets. */
  readonly host: string;
  readonly port: number;
}

/** Parses `host:port` or `http(s)://host:port`. Throws a UsageError that names the flag. */
export function hostPort(value: string, flagName: string): HostPort {
  const match = /^(?:https?:\/\/)?(?:\[([0-9A-Fa-f:.%]+)\]|([^\s:/[\]@]*)):(\d{1,5})\/?$/.exec(value);
  const port = Number(match?.[3]);
  if (match === null || port > 65_535) {
    throw new UsageError(`--${flagName}: ${JSON.stringify(value)} must be host:port`);
  }
  return { host: match[1] ?? match[2]!, port };
}
