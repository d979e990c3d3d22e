/**
 * Addresses that checks and probes may not reach by default: link-local addresses and cloud metadata endpoints, which
 * serve credentials.
 */
import { BlockList, isIPv6 } from 'node:net';

const forbiddenAddresses = new BlockList();
forbiddenAddresses.addSubnet('169.254.0.0', 16);
forbiddenAddresses.addSubnet('fe80::', 10, 'ipv6');
// Metadata services outside the link-local ranges: AWS (IPv6), Azure, Alibaba Cloud, Oracle Cloud.
forbiddenAddresses.addAddress('fd00:ec2::254', 'ipv6');
for (const address of ['168.63.129.16', '100.100.100.200', '192.0.0.192']) forbiddenAddresses.addAddress(address);

export function isForbiddenAddress(address: string): boolean {
  return forbiddenAddresses.check(address.replace(/%.*$/, ''), isIPv6(address) ? 'ipv6' : 'ipv4');
}
