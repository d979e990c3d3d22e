/**
 * The guard of every HTTP port without a login. It refuses requests that a web browser sends for a page of another site.
 * Such a page can reach the ports of its visitor's machine: directly, which the Origin header shows, or after its own
 * name was pointed at this machine (DNS rebinding), which the Host header shows.
 */
import { readFileSync } from 'node:fs';
import type { RequestListener } from 'node:http';
import { isIP } from 'node:net';
import { hostname } from 'node:os';

/** Names below these domains never belong to a public site. */
const PRIVATE_DOMAINS = /\.(?:localhost|local|internal|home\.arpa)$/;

/**
 * Returns `answer` behind the guard. `allowed` are names of this host besides those that it knows of itself; one with a
 * leading dot stands for all names below that domain.
 */
export function refuseForeignPages(answer: RequestListener, allowed: readonly string[] = []): RequestListener {
  const names = [...ownNames(), ...allowed.map(plain)];
  return (request, response) => {
    const reason = foreignReason(request.headers.host ?? 'localhost', request.headers.origin, names);
    if (reason === undefined) return answer(request, response);
    response.writeHead(403, { 'content-type': 'text/plain; charset=UTF-8' }).end(`${reason}\n`);
  };
}

function foreignReason(host: string, origin: string | undefined, names: readonly string[]): string | undefined {
  const name = plain(host.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1'));
  const isAllowed = names.some((own) => name === own || (own.startsWith('.') && name.endsWith(own)));
  if (!isPrivateName(name) && !isAllowed) {
    return `the Host header names "${name}", which may be a website; use the IP address or host name of this machine, or start the agent with --allow-host ${name}`;
  }
  if (origin === undefined || origin.replace(/^https?:\/\//, '') === host) return undefined;
  return `the request comes from a page of another site (Origin: ${origin})`;
}

const plain = (name: string): string => name.toLowerCase().replace(/\.$/, '');

function isPrivateName(name: string): boolean {
  return isIP(name) !== 0 || !name.includes('.') || PRIVATE_DOMAINS.test(name);
}

/** The host name, also with the domains in which this host looks up short names. */
function ownNames(): string[] {
  const own = plain(hostname());
  return [own, ...searchDomains().map((domain) => `${own.split('.')[0]}.${plain(domain)}`)];
}

function searchDomains(): string[] {
  try {
    const lines = readFileSync('/etc/resolv.conf', 'utf8').matchAll(/^(?:search|domain)[ \t]+(.+)$/gm);
    return [...lines].flatMap(([, domains]) => domains!.trim().split(/\s+/));
  } catch {
    return [];
  }
}
