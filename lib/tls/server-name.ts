/** Selects the name that a TLS client sends and verifies. */
import { isIP } from 'node:net';
import { type ConnectionOptions, checkServerIdentity } from 'node:tls';

export type ServerNameOptions = Pick<ConnectionOptions, 'servername' | 'checkServerIdentity'>;

/**
 * Requires a certificate for `name`, which may differ from the host that is dialed. RFC 6066 does not allow an IP
 * address in SNI, and Node.js 26 throws on one, so an address is only verified.
 */
export function buildServerNameOptions(name: string | undefined): ServerNameOptions {
  if (name === undefined) return {};
  const address = parseIpAddress(name);
  if (address === undefined) return { servername: name };
  // Without the empty string, node:https would send the name in the Host header.
  return { servername: '', checkServerIdentity: (_host, cert) => checkServerIdentity(address, cert) };
}

/**
 * Returns `host` as an IP address, or undefined if it is not one. The zone is dropped because it is local to this host,
 * so no certificate includes it.
 */
function parseIpAddress(host: string): string | undefined {
  const address = host.replace(/^\[([^%]*)(?:%.*)?\]$/, '$1');
  return isIP(address) === 0 ? undefined : address;
}
