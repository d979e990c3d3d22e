/**
 * Selects the address at which a port is registered. The first matching rule wins. The default is the host's address
 * with the published port.
 */

import { BlockList, isIP, isIPv4, isIPv6 } from 'node:net';
import { isInstanceAddress } from '../../model/services/ip-address.ts';
import { type HostAddress, isLinkLocal, isLoopback, isWildcard } from './host.ts';

export type AddressRule =
  /** The host's address and the published port. */
  | { readonly kind: 'host' }
  /** The container's own address and port. */
  | { readonly kind: 'container' }
  /** A fixed address and the published port. */
  | { readonly kind: 'ip'; readonly ip: string }
  /** The container's address on a network, the host's address on an interface, or the address in a label. */
  | { readonly kind: 'network' | 'interface' | 'label'; readonly name: string }
  /** The first address in a CIDR range, preferring host addresses over container addresses. */
  | { readonly kind: 'cidr'; readonly range: string };

export interface SocketAddress {
  readonly ip: string;
  readonly port: number;
}

/** All addresses and ports at which a container port can be reached. */
export interface PortBindings {
  /** Addresses and ports published on the host. A wildcard ({@link isWildcard}) matches every host address. */
  readonly published: readonly SocketAddress[];
  /** The container's own addresses, in order of preference. */
  readonly own: readonly { readonly network: string; readonly ip: string }[];
  /** The container's own port. */
  readonly port: number;
}

export interface AddressContext {
  readonly hosts: readonly HostAddress[];
  readonly labels: Readonly<Record<string, string>>;
  /** Also register addresses that only this host can reach. */
  readonly allowLoopback: boolean;
}

/** Compose and Swarm prefix network names with the project or stack name, so `proxy` becomes `shop_proxy`. */
const PROJECT_LABELS = ['com.docker.compose.project', 'com.docker.stack.namespace'];

export const RULE_HELP =
  'host, container, an IP address, interface:NAME, network:NAME, label:NAME or cidr:RANGE (for example, ' +
  '"cidr:10.0.0.0/8")';

/** Thrown for an invalid address rule. */
export class RuleError extends Error {
  override name = 'RuleError';
}

/**
 * Parses a comma-separated list of rules.
 * @throws RuleError if a rule is invalid
 */
export function parseAddressRules(text: string): AddressRule[] {
  return text.split(',').map((part) => {
    const word = part.trim();
    if (word === 'host' || word === 'container') return { kind: word };
    if (isInstanceAddress(word)) return { kind: 'ip', ip: word };
    const [, kind, name] = /^(network|interface|label|cidr):(.+)$/.exec(word) ?? [];
    if (kind === 'cidr' && parseCidr(name!) !== undefined) return { kind, range: name! };
    if (kind === undefined || kind === 'cidr')
      throw new RuleError(`"${word}" is not a valid address rule: expected ${RULE_HELP}`);
    return { kind: kind as 'network', name: name! };
  });
}

/** Returns the first matching rule and its addresses in order of preference, or undefined if no rule matches. */
export function selectAddresses(
  bindings: PortBindings,
  rules: readonly AddressRule[],
  context: AddressContext,
): { rule: AddressRule; places: readonly SocketAddress[] } | undefined {
  for (const rule of rules) {
    const places = applyRule(bindings, rule, context);
    if (places.length > 0) return { rule, places };
  }
  return undefined;
}

/** Formats a rule in the syntax used by flags and settings. */
export function formatAddressRule(rule: AddressRule): string {
  if (rule.kind === 'ip') return rule.ip;
  if (rule.kind === 'cidr') return `cidr:${rule.range}`;
  return 'name' in rule ? `${rule.kind}:${rule.name}` : rule.kind;
}

/** Returns the address to register for a service that runs directly on this host. */
export function selectHostIp(rules: readonly AddressRule[], context: AddressContext): string | undefined {
  return selectAddresses({ published: [{ ip: '', port: 0 }], own: [], port: 0 }, rules, context)?.places[0]?.ip;
}

function applyRule(bindings: PortBindings, rule: AddressRule, context: AddressContext): SocketAddress[] {
  const { published, own, port } = bindings;
  const containerAddresses = own.map(({ ip }) => ({ ip, port }));
  switch (rule.kind) {
    case 'host':
      return listHostBindings(published, context.hosts, context);
    case 'interface':
      return listHostBindings(
        published,
        context.hosts.filter((host) => host.interface === rule.name),
        context,
        true,
      );
    case 'container':
      return containerAddresses;
    case 'network': {
      const names = [rule.name, ...PROJECT_LABELS.map((label) => `${context.labels[label]}_${rule.name}`)];
      const name = names.find((candidate) => own.some(({ network }) => network === candidate));
      return own.filter(({ network }) => network === name).map(({ ip }) => ({ ip, port }));
    }
    case 'cidr': {
      const range = parseCidr(rule.range)!;
      const all = [...listHostBindings(published, context.hosts, context), ...containerAddresses];
      return all.filter(({ ip }) => range.check(ip, isIPv6(ip) ? 'ipv6' : 'ipv4'));
    }
    case 'ip':
      return listFixedIpBindings(published, rule.ip, context);
    case 'label': {
      const ip = (context.labels[rule.name] ?? '').trim().replace(/\/\d+$/, '');
      if (!isInstanceAddress(ip)) return [];
      return listFixedIpBindings(published, ip, context);
    }
  }
}

/**
 * Pairs each published port with a configured address. Ports published on loopback are included only if that address is
 * also a loopback address or `allowLoopback` is set. Docker numbers the ports of each address separately, so a port on
 * another address can lead to another container. Such a port is used only as a last resort, for address translation.
 */
function listFixedIpBindings(
  published: readonly SocketAddress[],
  ip: string,
  { allowLoopback }: AddressContext,
): SocketAddress[] {
  const reachable = published.filter((place) => allowLoopback || isLoopback(ip) || !isLoopback(place.ip));
  const sameFamily = reachable.filter((place) => place.ip === '' || isIPv6(place.ip) === isIPv6(ip));
  const covering = sameFamily.filter((place) => place.ip === ip || isWildcard(place.ip));
  const closest = [covering, sameFamily].find(({ length }) => length > 0) ?? reachable;
  return [...new Set(closest.map(({ port }) => port))].sort((a, b) => a - b).map((port) => ({ ip, port }));
}

/**
 * Returns every host address at which the port is published. Sorts IPv4 first (unless the host's preferred address is
 * IPv6) and loopback last, then by port, then in `hosts` order. If `isRestricted` is set, omits ports published on
 * addresses outside `hosts`.
 */
function listHostBindings(
  published: readonly SocketAddress[],
  hosts: readonly HostAddress[],
  { allowLoopback }: AddressContext,
  isRestricted = false,
): SocketAddress[] {
  const known = hosts.length > 0 || !allowLoopback || isRestricted ? hosts : [{ ip: '127.0.0.1', interface: 'lo' }];
  const addresses = published.flatMap(({ ip, port }) => {
    const ips = known.map((host) => host.ip);
    if (!isWildcard(ip)) return isRestricted && !ips.includes(ip) ? [] : [{ ip, port }];
    return ips.filter((host) => ip === '' || isIPv4(host) === isIPv4(ip)).map((host) => ({ ip: host, port }));
  });
  const order = ({ ip }: SocketAddress): number => {
    const at = known.findIndex((host) => host.ip === ip);
    return at < 0 ? known.length : at;
  };
  const ipv6First = !isRestricted && isIPv6(known[0]?.ip ?? '');
  const sorted = addresses
    .filter(({ ip }) => !isLinkLocal(ip) && (allowLoopback || !isLoopback(ip)))
    .sort(
      (a, b) =>
        Number(isIPv6(a.ip) !== ipv6First) - Number(isIPv6(b.ip) !== ipv6First) ||
        Number(isLoopback(a.ip)) - Number(isLoopback(b.ip)) ||
        a.port - b.port ||
        order(a) - order(b) ||
        (a.ip < b.ip ? -1 : 1),
    );
  return sorted.filter((place, at) => sorted.findIndex((other) => isSameAddress(other, place)) === at);
}

function isSameAddress(a: SocketAddress, b: SocketAddress): boolean {
  return a.ip === b.ip && a.port === b.port;
}

function parseCidr(text: string): BlockList | undefined {
  const [ip = '', bits = ''] = text.split('/');
  const length = Number(bits);
  if (isIP(ip) === 0 || !/^\d+$/.test(bits) || length > (isIPv6(ip) ? 128 : 32)) return undefined;
  const range = new BlockList();
  range.addSubnet(ip, length, isIPv6(ip) ? 'ipv6' : 'ipv4');
  return range;
}
