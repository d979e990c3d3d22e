/** Relates addresses to this host's network interfaces. */
import { BlockList, isIPv4, isIPv6 } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { toAddressBytes } from './ip-address.ts';

/** Listing the interfaces takes milliseconds on a host with many containers. */
const CACHE_MS = 1_000;
/** In a smaller subnet, the first address can be in use. */
const PREFIX_BITS_MAX = 30;

interface Interfaces {
  readonly readMs: number;
  readonly own: BlockList;
  readonly subnets: readonly (NetworkInterfaceInfo & { readonly bits: number; readonly range: BlockList })[];
}

let cached: Interfaces | undefined;

const getFamily = (ip: string): 'ipv4' | 'ipv6' => (isIPv6(ip) ? 'ipv6' : 'ipv4');

function readInterfaces(): Interfaces {
  if (cached !== undefined && performance.now() - cached.readMs <= CACHE_MS) return cached;
  const own = new BlockList();
  own.addSubnet('127.0.0.0', 8);
  const subnets = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .flatMap((info) => {
      own.addAddress(info.address, getFamily(info.address));
      if (info.cidr === null) return [];
      const [range, bits] = [new BlockList(), Number(info.cidr.split('/')[1])];
      range.addSubnet(info.address, bits, getFamily(info.address));
      return { ...info, bits, range };
    });
  cached = { readMs: performance.now(), own, subnets };
  return cached;
}

const findSubnet = (ip: string): Interfaces['subnets'][number] | undefined =>
  readInterfaces().subnets.find(({ range }) => range.check(ip, getFamily(ip)));

/** `own` is an address of this host, and `attached` is another address in the subnet of one of its interfaces. */
export function locateAddress(ip: string): 'own' | 'attached' | 'remote' {
  if (readInterfaces().own.check(ip, getFamily(ip))) return 'own';
  return findSubnet(ip) === undefined ? 'remote' : 'attached';
}

/** Returns the first address of the attached IPv4 subnet that contains `ip`. No host has that address. */
export function findUnusedAddress(ip: string): string | undefined {
  const subnet = isIPv4(ip) ? findSubnet(ip) : undefined;
  if (subnet === undefined || subnet.internal || subnet.bits > PREFIX_BITS_MAX) return undefined;
  const mask = toAddressBytes(subnet.netmask);
  return toAddressBytes(ip)
    .map((byte, at) => byte & mask[at]!)
    .join('.');
}
