/** Finds the route that receives a request, by the rules that the built-in templates give every proxy. */
import type { Claim } from './claims.ts';
import { isProtected } from './options.ts';
import { DOT_SEGMENT, loosenPattern, UNREADABLE_PATH } from './path-patterns.ts';
import { isWithinPath, toWildcard } from './route.ts';
import type { Site } from './sites.ts';

export interface RouteRequest {
  /** Lowercase, without a port or a trailing dot. */
  readonly host: string;
  /** As the client sends it, without the query. */
  readonly path: string;
}

/** Why a proxy answers 400. */
export type PathFault = 'malformed' | 'dot-segment' | 'ambiguous' | 'disguised';

export interface RouteMatch {
  /** Undefined if the proxy answers 400 or 404. */
  readonly claim: Claim | undefined;
  readonly fault: PathFault | undefined;
}

const URL_PARTS = /^(?:(?:http|ws)s?:\/\/)?([^/?#\s\\]+)(\/[^?#\s]*)?(?:[?#]\S*)?$/i;
const HOST = /^(?:[a-z\d._-]+|\[[\da-f:.]+\])$/;
const HAS_DOT_SEGMENT = new RegExp(`${DOT_SEGMENT}(/|%2f|$)`, 'i');
const IS_UNREADABLE = new RegExp(UNREADABLE_PATH, 'i');

/** The scheme is optional. The path stays as it is written, because `URL` would normalize what a proxy rejects. */
export function parseRequestUrl(text: string): RouteRequest | undefined {
  const [, authority, path = '/'] = URL_PARTS.exec(text) ?? [];
  const host = authority && URL.parse(`http://${authority}`)?.hostname.replace(/\.$/, '');
  return host && HOST.test(host) ? { host, path } : undefined;
}

/** `sites` are in matching order. */
export function matchRequest(sites: readonly Site[], { host, path }: RouteRequest): RouteMatch {
  const claims = listReachable(sites.find((site) => coversHost(site, host)));
  const decoded = path.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  const merged = decoded.replace(/\/+/g, '/');
  const claim = claims.find(({ route }) => isWithinPath(route.path, merged));
  const reject = (fault: PathFault): RouteMatch => ({ claim: undefined, fault });
  if (/%(?![\da-f]{2})|%00/i.test(path)) return reject('malformed');
  if (HAS_DOT_SEGMENT.test(path)) return reject('dot-segment');
  if (listGuarded(claims).some((guarded) => isDisguise(guarded, path, merged))) return reject('disguised');
  if (claim !== undefined && !isWithinPath(claim.route.path, path)) return reject('ambiguous');
  return { claim, fault: undefined };
}

function coversHost(site: Site, host: string): boolean {
  if (site.kind === 'subdomains') return host.endsWith(`.${site.host}`);
  return site.kind === 'any' || site.host === host || site.host === toWildcard(host);
}

/** In matching order, without the routes that an earlier one covers. */
function listReachable(site: Site | undefined): Claim[] {
  const all = site === undefined ? [] : [...site.own, ...site.inherited];
  return all.filter((claim) => all.find(({ route }) => isWithinPath(route.path, claim.route.path)) === claim);
}

/** Returns the protected paths. A site needs no guard if one route receives all its requests. */
function listGuarded(claims: readonly Claim[]): string[] {
  if (claims.length === 1 && claims[0]?.route.path === '') return [];
  return claims.flatMap(({ route }) => (isProtected(route.options) ? route.path : []));
}

function isDisguise(guarded: string, raw: string, decoded: string): boolean {
  const loose = new RegExp(`^${loosenPattern(guarded.replaceAll('.', '[.]'), '$')}`, 'i');
  return IS_UNREADABLE.test(raw) || (loose.test(decoded) && !isWithinPath(guarded, raw));
}
