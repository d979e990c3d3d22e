/**
 * Protects unauthenticated HTTP ports from cross-site requests. A web page can reach the ports of its visitor's host
 * directly, which the Origin or Sec-Fetch-Site header reveals, or through DNS rebinding, which the Host header reveals.
 */
import type { IncomingHttpHeaders, RequestListener } from 'node:http';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { readFileOrEmpty } from '../files/read-file.ts';

/** Names under these domains never belong to a public site. */
const PRIVATE_DOMAINS = /\.(?:localhost|local|internal|home\.arpa)$/;

/**
 * Rejects cross-site requests with 403. `allowed` lists additional names of this host; a leading dot matches all
 * subdomains.
 */
export function withHostCheck(handler: RequestListener, allowed: readonly string[] = []): RequestListener {
  const names = [...listLocalHostnames(), ...allowed.map(normalizeName)];
  return (request, response) => {
    const reason = findRejection(request.headers, names);
    if (reason === undefined) return handler(request, response);
    response.writeHead(403, { 'content-type': 'text/plain; charset=UTF-8' }).end(`${reason}\n`);
  };
}

function findRejection(headers: IncomingHttpHeaders, names: readonly string[]): string | undefined {
  const { host = 'localhost', origin } = headers;
  const name = normalizeName(host.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1'));
  const isAllowed = names.some((own) => name === own || (own.startsWith('.') && name.endsWith(own)));
  if (!isPrivateName(name) && !isAllowed) {
    return `Host header "${name}" is not allowed; use this node's IP address or hostname, or add the flag --allow-host ${name}`;
  }
  if (origin !== undefined && origin.replace(/^https?:\/\//, '') !== host)
    return `cross-origin requests are not allowed (Origin: ${origin})`;
  return isEmbedded(headers) ? 'cross-origin requests are not allowed' : undefined;
}

/** A page that loads a URL as a script, image or frame sends no Origin. Following a link reveals nothing to it. */
function isEmbedded({ 'sec-fetch-site': site, 'sec-fetch-dest': destination }: IncomingHttpHeaders): boolean {
  return (site === 'cross-site' || site === 'same-site') && destination !== 'document';
}

const normalizeName = (name: string): string => name.toLowerCase().replace(/\.$/, '');

function isPrivateName(name: string): boolean {
  return isIP(name) !== 0 || !name.includes('.') || PRIVATE_DOMAINS.test(name);
}

/** Returns the hostname, alone and qualified with each of the host's DNS search domains. */
function listLocalHostnames(): string[] {
  const own = normalizeName(hostname());
  return [own, ...readSearchDomains().map((domain) => `${own.split('.')[0]}.${normalizeName(domain)}`)];
}

function readSearchDomains(): string[] {
  const lines = readFileOrEmpty('/etc/resolv.conf').matchAll(/^(?:search|domain)[ \t]+(.+)$/gm);
  return [...lines].flatMap(([, domains]) => domains!.trim().split(/\s+/));
}
