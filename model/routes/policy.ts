/** A renderer's rules for which routes it serves, and to which addresses. */
import { InvalidRecord } from '../invalid-record.ts';
import type { RoutePolicy } from '../routing-report.ts';
import { classifyAddress } from './address-class.ts';
import { isWildcard, parseHost, type Route } from './route.ts';
import { isTcpRoute, parseTcpHost, readTcpPort } from './tcp-port.ts';

/** Stands for every host outside the other assigned domains. */
export const ANY_DOMAIN = '*';

export const DEFAULT_POLICY: RoutePolicy = { domains: {}, allowHostless: false, allowLoopback: false };

/** Parses `DOMAIN=SERVICE` items. An item without `=` adds a service to the preceding domain. */
export function parseDomains(items: readonly string[]): RoutePolicy['domains'] | InvalidRecord {
  const domains = new Map<string, string[]>();
  let services: string[] | undefined;
  for (const item of items) {
    const at = item.indexOf('=');
    if (at !== -1) {
      const domain = (isTcpRoute(item) ? parseTcpHost : parseDomain)(item.slice(0, at));
      if (domain instanceof InvalidRecord) return new InvalidRecord(`${JSON.stringify(item)}: ${domain.reason}`);
      services = domains.get(domain) ?? [];
      domains.set(domain, services);
    }
    if (services === undefined) return new InvalidRecord(`expected DOMAIN=SERVICE, not ${JSON.stringify(item)}`);
    const service = item.slice(at + 1);
    // Otherwise, a second assignment with the wrong separator would be lost, leaving its domain open.
    if (/[\s=;/]/.test(service))
      return new InvalidRecord(`${JSON.stringify(item)}: separate services and assignments with commas`);
    if (service !== '') services.push(service);
  }
  return Object.fromEntries(domains);
}

export function parseDomain(text: string): string | InvalidRecord {
  if (text === ANY_DOMAIN) return text;
  return isWildcard(text) ? new InvalidRecord('remove the "*."; a domain includes its subdomains') : parseHost(text);
}

/** A domain includes itself and its subdomains. */
export const isInDomains = (host: string, domains: readonly string[]): boolean =>
  domains.some((domain) => domain === ANY_DOMAIN || `.${host}`.endsWith(`.${domain}`));

/** Returns the most specific assigned domain that contains `host`. */
export function findAssignedDomain({ domains }: RoutePolicy, host: string): string | undefined {
  if (Object.keys(domains).length === 0) return undefined;
  const labels = host.replace(/^\*\./, '').split('.');
  const candidates = [...labels.map((_, index) => labels.slice(index).join('.')), ANY_DOMAIN];
  return candidates.find((domain) => Object.hasOwn(domains, domain));
}

/** Returns the services that may receive requests for `host`, or undefined if all may. */
export function findOwners(policy: RoutePolicy, host: string): readonly string[] | undefined {
  const domain = findAssignedDomain(policy, host);
  return domain === undefined ? undefined : policy.domains[domain];
}

/** Returns the reason that the policy rejects the route, or undefined if it allows it. */
export function findRouteRejection(
  policy: RoutePolicy,
  service: string,
  { host }: Pick<Route, 'host'>,
): string | undefined {
  if (host === '' && !policy.allowHostless) return 'a route without a host requires --allow-hostless-routes';
  const { tcpPorts = [] } = policy;
  if (isTcpRoute(host) && tcpPorts !== 'any' && !tcpPorts.includes(readTcpPort(host)))
    return `port ${readTcpPort(host)} is not in --allow-tcp-ports`;
  const owners = findOwners(policy, host);
  if (owners === undefined || owners.includes(service)) return undefined;
  const domain = findAssignedDomain(policy, host);
  return domain === ANY_DOMAIN
    ? `--assign-domain does not give this ${isTcpRoute(host) ? 'port' : 'host'} to the service`
    : `${domain} is assigned to ${owners.join(', ') || 'no service'}`;
}

/** Returns the reason that the policy rejects an upstream address, or undefined if it allows it. */
export function findAddressRejection({ allowLoopback }: RoutePolicy, ip: string): string | undefined {
  const kind = classifyAddress(ip);
  if (kind === 'reserved') return `${ip} is a link-local, cloud metadata or non-unicast address`;
  if (kind === 'loopback' && !allowLoopback) return `${ip} is a loopback address; set --allow-loopback to route to it`;
  return undefined;
}
