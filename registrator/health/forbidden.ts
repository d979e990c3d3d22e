/**
 * Addresses that health checks may not reach by default: link-local ones, and those where clouds serve a machine's
 * credentials. Checks can come from container labels, which must not make the agent send requests there.
 */
import { lookup } from 'node:dns/promises';
import { BlockList, isIP, isIPv6 } from 'node:net';

const forbidden = new BlockList();
forbidden.addSubnet('169.254.0.0', 16);
forbidden.addSubnet('fe80::', 10, 'ipv6');
// Metadata services outside the link-local ranges: AWS (IPv6), Azure, Alibaba Cloud, Oracle Cloud.
forbidden.addAddress('fd00:ec2::254', 'ipv6');
for (const address of ['168.63.129.16', '100.100.100.200', '192.0.0.192']) forbidden.addAddress(address);

/** Returns whether the address may be checked only with `--allow-link-local-checks`. */
export function isForbidden(address: string): boolean {
  return forbidden.check(address.replace(/%.*$/, ''), isIPv6(address) ? 'ipv6' : 'ipv4');
}

/** Resolves with the addresses to try for the host of a check, at least one. Rejects if all of them are forbidden. */
export type Resolver = (host: string) => Promise<readonly string[]>;

export const anyAddress: Resolver = async (host) =>
  isIP(host) === 0 ? (await lookup(host, { all: true })).map(({ address }) => address) : [host];

/**
 * Omits the addresses for which `rejects` returns true. The probe connects to the returned addresses, so a different
 * second DNS answer has no effect.
 */
export function guardedResolver(rejects: (address: string) => boolean = isForbidden, resolve = anyAddress): Resolver {
  return async (host) => {
    const allowed = (await resolve(host)).filter((address) => !rejects(address));
    if (allowed.length > 0) return allowed;
    throw new Error(
      `${host} is a link-local or cloud metadata address; use --allow-link-local-checks to allow the check`,
    );
  };
}
