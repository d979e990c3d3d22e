/** Flags for `roster gateway start`, with etcd's names and defaults. */

import { UsageError } from '../../../core/util/usage-error.ts';
import type { FlagTable, FlagValues } from '../../../lib/flags/table.ts';
import { choice, duration, flag, integer, list, text } from '../../../lib/flags/values.ts';
import { srvFlags } from '../../config/discovery-flags.ts';

const { 'discovery-srv': srv, 'discovery-srv-name': srvName, 'discovery-dns-servers': dnsServers } = srvFlags;

export const gatewayFlags = {
  'listen-addr': text('127.0.0.1:23790', 'address to listen on, as host:port'),
  endpoints: { ...list('cluster endpoints, as host:port or URL'), initial: ['127.0.0.1:2379'] },
  'discovery-srv': { ...srv, help: 'DNS domain to query for SRV records of the endpoints; overrides --endpoints' },
  'discovery-srv-name': { ...srvName, help: 'suffix for the SRV service name, as in _etcd-client-NAME._tcp' },
  'discovery-dns-servers': dnsServers,
  'insecure-discovery': flag(
    false,
    'accept endpoints from SRV records without verifying their certificates, including endpoints without TLS',
  ),
  'trusted-ca-file': text(
    '',
    'CA certificates used to verify the endpoints (PEM file); endpoints that fail verification are skipped',
  ),
  'retry-delay': duration(60_000, 1, 'interval between attempts to reach an unavailable endpoint'),
  'max-connections': integer(
    10_000,
    1,
    1_000_000,
    'maximum number of concurrent client connections; additional ones are closed',
  ),
  'log-level': choice('info', ['debug', 'info', 'warn', 'error', 'panic', 'fatal'], 'minimum severity to log'),
  'log-format': choice('json', ['json', 'console'], "log format: 'json', or 'console' for human-readable output"),
} satisfies FlagTable;

export type GatewayFlags = FlagValues<typeof gatewayFlags>;

export interface HostPort {
  /** IPv6 addresses are stored without brackets. */
  readonly host: string;
  readonly port: number;
}

/** Parses `host:port` or `http(s)://host:port`. Throws a UsageError that names the flag. */
export function parseHostPort(value: string, flagName: string): HostPort {
  const match = /^(?:https?:\/\/)?(?:\[([0-9A-Fa-f:.%]+)\]|([^\s:/[\]@]*)):(\d{1,5})\/?$/.exec(value);
  const port = Number(match?.[3]);
  if (match === null || port > 65_535) {
    throw new UsageError(`--${flagName}: ${JSON.stringify(value)} must be host:port`);
  }
  return { host: match[1] ?? match[2]!, port };
}
