/** Decides which of the client URLs that members advertise mean the same thing on this host. */
import { lookup } from 'node:dns/promises';
import { BlockList, isIP } from 'node:net';
import type { Member } from '../../core/wire/messages.ts';
import { isForbiddenAddress } from '../../lib/net/forbidden-address.ts';
import { type Address, parseEndpoint } from './address.ts';

/** Maximum number of learned URLs, well above the size of any cluster. */
export const LEARNED_URLS_MAX = 16;

const loopback = new BlockList();
loopback.addSubnet('127.0.0.0', 8);
loopback.addAddress('::1', 'ipv6');
const wildcard = new BlockList();
wildcard.addAddress('0.0.0.0');
wildcard.addAddress('::', 'ipv6');

interface TcpEndpoint {
  /** In canonical form, without brackets. */
  readonly host: string;
  readonly port: string;
}

/**
 * Selects the URLs that a client with the `configured` endpoints may fall back to, in sorted order. A learner cannot
 * serve a client, and a client that uses TLS never falls back to plaintext.
 */
export function selectMemberUrls(
  members: readonly Pick<Member, 'clientURLs' | 'isLearner'>[],
  configured: readonly Address[],
): string[] {
  const needsTls = configured.some(({ secure }) => secure);
  const isClusterLocal = configured.every((address) => address.path !== undefined || isLoopback(address));
  const urls = members
    .flatMap(({ clientURLs, isLearner }) => (isLearner ? [] : clientURLs))
    .filter((url) => {
      const address = parseMemberUrl(url);
      if (address === undefined || (needsTls && !address.secure)) return false;
      const host = toTcpEndpoint(address)?.host;
      if (host === undefined || isListed(wildcard, host) || (isIP(host) !== 0 && isForbiddenAddress(host)))
        return false;
      return isClusterLocal || !isLoopback(address);
    });
  return [...new Set(urls)].sort().slice(0, LEARNED_URLS_MAX);
}

/** Whether `address` is one of the `urls`, possibly under another name. Otherwise, it may be a proxy. */
export async function isMemberAddress(address: Address, urls: readonly string[]): Promise<boolean> {
  const own = toTcpEndpoint(address);
  if (own === undefined) return false;
  const hosts = urls
    .flatMap((url) => toTcpEndpoint(parseEndpoint(url, false)) ?? [])
    .flatMap(({ host, port }) => (port === own.port ? [host] : []));
  if (hosts.includes(own.host)) return true;
  if (hosts.length === 0) return false;
  const ownAddresses = await resolveHost(own.host);
  // One at a time, because a slow lookup occupies a thread that file operations also need.
  for (const host of hosts) if ((await resolveHost(host)).some((ip) => ownAddresses.includes(ip))) return true;
  return false;
}

function parseMemberUrl(url: string): Address | undefined {
  try {
    return /^https?:\/\//.test(url) ? parseEndpoint(url, false) : undefined;
  } catch {
    return undefined;
  }
}

/** The URL parser normalizes spellings such as `0`, `127.1` and `LOCALHOST`. */
function toTcpEndpoint({ host, target, path }: Address): TcpEndpoint | undefined {
  if (path !== undefined || !URL.canParse(`http://${host}`)) return undefined;
  return { host: new URL(`http://${host}`).hostname.replace(/^\[|\]$/g, ''), port: target.slice(host.length + 1) };
}

function isLoopback(address: Address): boolean {
  const host = toTcpEndpoint(address)?.host ?? '';
  return /(?:^|\.)localhost\.?$/.test(host) || isListed(loopback, host);
}

function isListed(list: BlockList, host: string): boolean {
  return isIP(host) !== 0 && list.check(host, isIP(host) === 6 ? 'ipv6' : 'ipv4');
}

async function resolveHost(host: string): Promise<string[]> {
  return (await lookup(host, { all: true }).catch(() => [])).map(({ address }) => address);
}
