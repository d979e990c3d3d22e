/** Resolves the host names that services are registered with, for the outputs that need an IP address. */
import { lookup } from 'node:dns/promises';
import { isIPv4 } from 'node:net';
import { withTimeout } from '../../lib/host/wait.ts';
import { isInstanceAddress } from '../../model/services/ip-address.ts';
import type { Service } from '../service/service.ts';
import { isLinkLocal, isLoopback, isWildcard } from './host.ts';

/** How long a registration waits for its first lookup. */
export const LOOKUP_WAIT_MS = 2_000;

/** Resolves with no address if the lookup fails. */
export type Lookup = (name: string) => Promise<readonly string[]>;

export const lookupAll: Lookup = (name) =>
  lookup(name, { all: true }).then(
    (found) => found.map(({ address }) => address),
    () => [],
  );

/**
 * Keeps `current` if it is still valid, so that round-robin DNS causes no rewrite. Debian maps the host's own name to
 * 127.0.1.1, which other hosts cannot use, so a loopback address stands for `ownAddress`.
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

/** Without an address, the service is only for clients that resolve its name themselves. */
export function withResolved(service: Service, ip: string | undefined, sinceMs = Date.now()): Service {
  const { consul } = service;
  if (consul?.hostname === undefined) return service;
  if (ip !== undefined) return { ...service, ip };
  const output = 'the agent cannot resolve this host name; only the Consul API and DNS list the instance';
  const failures = [{ check: `resolve ${consul.hostname}`, sinceMs, output }];
  return { ...service, state: 'starting', failures, consul: { ...consul, isUnresolved: true } };
}
