/** Resolves service hostnames for outputs that require an IP address. */
import { lookup } from 'node:dns/promises';
import { isIPv4 } from 'node:net';
import { withTimeout } from '../../lib/async/wait.ts';
import { isInstanceAddress } from '../../model/services/ip-address.ts';
import type { AgentService } from '../service/service.ts';
import { isLinkLocal, isLoopback, isWildcard } from './host.ts';

/** How long a registration waits for its first lookup. */
export const LOOKUP_WAIT_MS = 2_000;

/** Resolves to an empty list if the lookup fails. */
export type HostnameLookup = (name: string) => Promise<readonly string[]>;

export const lookupAll: HostnameLookup = (name) =>
  lookup(name, { all: true }).then(
    (found) => found.map(({ address }) => address),
    () => [],
  );

/**
 * Keeps `current` while it is still valid, so that round-robin DNS does not cause rewrites. A loopback result is
 * replaced with `ownAddress`, because Debian maps the host's own name to 127.0.1.1, which other hosts cannot use.
 */
export function chooseAddress(
  found: readonly string[],
  ownAddress: string | undefined,
  current?: string,
): string | undefined {
  const usable = found
    .filter((ip) => isInstanceAddress(ip) && !isLoopback(ip) && !isLinkLocal(ip) && !isWildcard(ip))
    .sort();
  if (usable.length === 0) return found.some(isLoopback) ? ownAddress : undefined;
  return (
    [current, ownAddress].find((ip) => ip !== undefined && usable.includes(ip)) ?? usable.find(isIPv4) ?? usable[0]
  );
}

export async function resolveHostname(name: string, ownAddress: string | undefined): Promise<string | undefined> {
  return chooseAddress((await withTimeout(lookupAll(name), LOOKUP_WAIT_MS)) ?? [], ownAddress);
}

/** Applies a lookup result. An unresolved service is visible only to clients that resolve the hostname themselves. */
export function withResolvedAddress(service: AgentService, ip: string | undefined, sinceMs = Date.now()): AgentService {
  const { consul } = service;
  if (consul?.hostname === undefined) return service;
  if (ip !== undefined) return { ...service, ip };
  const output = 'the agent cannot resolve this host name; only the Consul API and DNS list the instance';
  const failures = [{ check: `resolve ${consul.hostname}`, sinceMs, output }];
  return { ...service, state: 'starting', failures, consul: { ...consul, isUnresolved: true } };
}
