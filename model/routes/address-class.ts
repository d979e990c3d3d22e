/** Recognizes the addresses through which a route could expose the load balancer itself or its cloud credentials. */

export type AddressClass = 'routable' | 'loopback' | 'reserved';

/** Link-local, "this network", multicast and broadcast. */
const RESERVED_IPV4 = /^(?:169\.254|0|22[4-9]|2[3-5]\d)\./;
/** Unspecified, link-local and multicast. */
const RESERVED_IPV6 = /^(?:::$|fe[89ab][\da-f]:|ff[\da-f]{2}:)/;
/** Metadata services outside the link-local ranges: Alibaba Cloud, Azure, Oracle Cloud, AWS, Google Cloud, Akamai. */
const METADATA_ADDRESSES = new Set([
  '100.100.100.200',
  '168.63.129.16',
  '192.0.0.192',
  'fd00:c1::a9fe:a9fe',
  'fd00:ec2::23',
  'fd00:ec2::254',
  'fd20:ce::254',
  'fd00:a9fe:a9fe::1',
]);
/** IPv4-compatible, IPv4-mapped and NAT64 addresses, in canonical form. */
const EMBEDDED_IPV4 = /^(?:::|::ffff:|64:ff9b::)([\da-f]{1,4}):([\da-f]{1,4})$/;

/** Returns the RFC 5952 form of a valid address. Proxies reject some of the others, such as `1:2:3:4:5:6:7::`. */
export function canonicalizeAddress(ip: string): string {
  return ip.includes(':') ? new URL(`http://[${ip}]`).hostname.slice(1, -1) : ip;
}

/** Returns the same text for all the spellings of an address, including those that embed IPv4 in IPv6. */
export const normalizeAddress = (ip: string): string => unwrapIpv4(canonicalizeAddress(ip));

export function classifyAddress(text: string): AddressClass {
  const ip = normalizeAddress(text);
  if (ip === '::1' || ip.startsWith('127.')) return 'loopback';
  return RESERVED_IPV4.test(ip) || RESERVED_IPV6.test(ip) || METADATA_ADDRESSES.has(ip) ? 'reserved' : 'routable';
}

function unwrapIpv4(ip: string): string {
  const groups = EMBEDDED_IPV4.exec(ip)?.slice(1) ?? [];
  const octets = groups.map((group) => Number.parseInt(group, 16)).flatMap((word) => [word >> 8, word & 0xff]);
  return octets.join('.') || ip;
}
