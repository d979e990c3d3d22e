/** Looks up the addresses of this host's network interfaces. */
import { networkInterfaces } from 'node:os';

/** Returns the first address of an interface such as `eth0`, or '' if it has none. */
export function findInterfaceAddress(device: string, family: 'IPv4' | 'IPv6'): string {
  const addresses = networkInterfaces()[device] ?? [];
  return addresses.find((address) => address.family === family)?.address ?? '';
}
