/** Encodes IP addresses as hex digits (8 for IPv4, 32 for IPv6), for use in DNS names. */
import { toAddressBytes } from '../../lib/net/ip-address.ts';

export function addressToHex(ip: string): string {
  return toAddressBytes(ip).toString('hex');
}

/** Parses a reverse lookup name (`7.0.0.10.in-addr.arpa`, or 32 nibbles followed by `ip6.arpa`) into a hex address. */
export function reverseNameToHex(name: string): string | undefined {
  const v4 = /^(\d+)\.(\d+)\.(\d+)\.(\d+)\.in-addr\.arpa$/.exec(name)?.slice(1);
  if (v4 !== undefined) return v4.some((part) => Number(part) > 255) ? undefined : v4.reverse().map(byteToHex).join('');
  return /^(?:[0-9a-f]\.){32}ip6\.arpa$/.test(name) ? name.slice(0, 63).split('.').reverse().join('') : undefined;
}

function byteToHex(byte: string): string {
  return Number(byte).toString(16).padStart(2, '0');
}
