/** Classifies host addresses by how other hosts can reach them. */
import { isIPv4 } from 'node:net';

export { type HostAddress, hostAddresses, isLinkLocal } from '../../client/registration/host-address.ts';

/**
 * Whether `ip` is a wildcard that matches every host address. Container engines report one for ports published without
 * an explicit address.
 */
export function isWildcard(ip: string): boolean {
  return ip === '' || ip === '0.0.0.0' || ip === '::';
}

export function isLoopback(ip: string): boolean {
  return ip === '::1' || (isIPv4(ip) && ip.startsWith('127.'));
}
