/**
 * Addresses that checks and probes may not reach by default: link-local addresses and cloud metadata endpoints, which
 * serve credentials.
 */
import { BlockList, isIPv6 } from 'node:net';

const forbidden = new BlockList();
forbidden.addSubnet('169.254.0.0', 16);
forbidden.addSubnet('fe80::', 10, 'ipv6');
// Metadata services outside the link-local ranges: AWS (IPv6), Azure, Alibaba Cloud, Oracle Cloud.
forbidden.addAddress('fd00:ec2::254', 'ipv6');
for (const address of ['168.63.129.16', '100.100.100.200', '192.0.0.192']) forbidden.addAddress(address);

export function isForbidden(address: string): boolean {
  return forbidden.check(address.replace(/%.*$/, ''), isIPv6(address) ? 'ipv6' : 'ipv4');
}
