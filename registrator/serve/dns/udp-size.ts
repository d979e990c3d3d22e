/** Limits UDP response size based on the client's network. Some clients, such as HAProxy, never retry over TCP. */
import { BlockList, isIPv6 } from 'node:net';
import { isLoopback } from '../../address/host.ts';

/** Fits into one packet on any path. On the internet, fragments get lost and large responses amplify attacks. */
export const PUBLIC_BYTES_MAX = 1_232;
/** About 200 SRV records, and the usual `accepted_payload_size` of HAProxy. */
export const PRIVATE_BYTES_MAX = 8_192;
/** The largest datagram. By default, macOS and the BSDs do not send more than 9,216 bytes. */
export const LOOPBACK_BYTES_MAX = process.platform === 'linux' ? 65_507 : PRIVATE_BYTES_MAX;

const privateNetworks = new BlockList();
privateNetworks.addSubnet('10.0.0.0', 8);
privateNetworks.addSubnet('100.64.0.0', 10);
privateNetworks.addSubnet('169.254.0.0', 16);
privateNetworks.addSubnet('172.16.0.0', 12);
privateNetworks.addSubnet('192.168.0.0', 16);
privateNetworks.addSubnet('fc00::', 7, 'ipv6');

export function computeUdpLimit(client: string, requestedBytes: number): number {
  if (requestedBytes <= PUBLIC_BYTES_MAX) return requestedBytes;
  if (isLoopback(client)) return Math.min(requestedBytes, LOOPBACK_BYTES_MAX);
  const isPrivate = privateNetworks.check(client, isIPv6(client) ? 'ipv6' : 'ipv4');
  return Math.min(requestedBytes, isPrivate ? PRIVATE_BYTES_MAX : PUBLIC_BYTES_MAX);
}
