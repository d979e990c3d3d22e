/** Tagged addresses: additional service addresses, such as `lan` and `wan`, for clients on different networks. */
import { isIP } from 'node:net';
import { formatEndpoint } from '../../model/services/instance.ts';
import {
  type AddressContext,
  type AddressRule,
  type PortBindings,
  parseAddressRules,
  RuleError,
  selectAddresses,
} from './rules.ts';

/** Address rules, keyed by tag. */
export type TaggedRules = Readonly<Record<string, readonly AddressRule[]>>;

/**
 * Parses a tagged address such as `lan=network:front,host`.
 * @throws RuleError if the syntax is invalid
 */
export function parseTaggedRules(text: string): readonly [tag: string, rules: readonly AddressRule[]] {
  const [, tag, rules] = /^\s*([\w-]+)=(.+)$/s.exec(text) ?? [];
  if (tag === undefined || rules === undefined) {
    throw new RuleError(`"${text}" is not a valid tagged address: expected TAG=RULES, such as "lan=host"`);
  }
  return [tag.toLowerCase(), parseAddressRules(rules)];
}

/** Returns `ip:port` for each tag whose rules apply. */
export function selectTaggedAddresses(
  bindings: PortBindings,
  rules: TaggedRules,
  context: AddressContext,
): Record<string, string> {
  const found: Record<string, string> = {};
  for (const [tag, list] of Object.entries(rules)) {
    const address = selectAddresses(bindings, list, context)?.places[0];
    if (address !== undefined) found[tag] = formatEndpoint(address);
  }
  return found;
}

/** Appends `port` to an address that has no port. */
export function withPort(address: string, port: number): string {
  if (isIP(address) !== 0) return formatEndpoint({ ip: address, port });
  return /:\d+$/.test(address) ? address : `${address}:${port}`;
}
