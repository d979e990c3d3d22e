/** Explains why no address rule applies to a container port. */
import { type HostAddress, isLoopback } from './host.ts';
import { type AddressRule, formatAddressRule, type PortBindings } from './rules.ts';

/** Returns the rules that refer to something the container or host may lack, such as a network or label. */
export function filterNamedRules(rules: readonly AddressRule[]): AddressRule[] {
  return rules.filter(({ kind }) => kind !== 'host' && kind !== 'container' && kind !== 'ip');
}

export function explainMissingAddress(
  bindings: PortBindings,
  rules: readonly AddressRule[],
  hosts: readonly HostAddress[],
): string {
  const named = filterNamedRules(rules);
  if (named.length === 0) return explainUnreachablePort(bindings);
  const has = (...kinds: AddressRule['kind'][]): boolean => named.some(({ kind }) => kinds.includes(kind));
  const facts: string[] = [];
  if (has('network', 'cidr')) {
    facts.push(
      `the container's networks are ${formatList(bindings.own.map(({ network, ip }) => `${network} (${ip})`))}`,
    );
  }
  if (has('interface', 'cidr')) {
    const interfaces = formatList(hosts.map((host) => `${host.interface} (${host.ip})`));
    facts.push(bindings.published.length === 0 ? NOT_PUBLISHED_MESSAGE : `the host's interfaces are ${interfaces}`);
  }
  if (has('label'))
    facts.push('label rules require a published port and a container label whose value is an IP address');
  return `no address rule applies (${rules.map(formatAddressRule).join(', ')}): ${facts.join('; ')}`;
}

const NOT_PUBLISHED_MESSAGE = 'the port is not published on the host (docker run -p)';
const formatList = (names: readonly string[]): string => names.join(', ') || 'none';

function explainUnreachablePort({ published }: PortBindings): string {
  if (published.length === 0) return `${NOT_PUBLISHED_MESSAGE} and no address rule applies`;
  if (published.every(({ ip }) => isLoopback(ip))) {
    return (
      `the port is published only on ${published[0]!.ip}, which other hosts cannot reach; use --allow-loopback to ` +
      'register it'
    );
  }
  return 'no address rule applies, or this host has no externally reachable address; set --ip';
}
