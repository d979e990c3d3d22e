/** What an address of a host means to other machines. */
import { isIPv4 } from 'node:net';

export { type HostAddress, hostAddresses, isLinkLocal } from '../../client/registration/host-address.ts';

/**
 * Returns whether the address stands for all addresses of the host. Engines report it for ports published without an
 * address.
 */
export function isWildcard(ip: string): boolean {
  return ip === '' || ip === '0.0.0.0' || ip === '::';
}

export function isLoopback(ip: string): boolean {
  return ip === '::1' || (isIPv4(ip) && ip.startsWith('127.'));
}
