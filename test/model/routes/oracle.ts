/** The rules of docs/reference/route-rules.md, written naively and without the implementation, and input generators. */
import * as fc from 'fast-check';

export interface Declaration {
  readonly service: string;
  readonly host: string;
  readonly path: string;
  readonly strip: boolean;
  readonly isHealthy: boolean;
  /** Each starts with a colon. */
  readonly options?: readonly string[];
}

export type Domains = Readonly<Record<string, readonly string[]>>;

export interface Outcome {
  readonly status: number;
  readonly service?: string;
  /** The request target that the service receives. */
  readonly url?: string;
}

export const formatDeclaration = ({ host, path, strip, options = [] }: Declaration): string =>
  `${`${host}${path}` || '/'}${strip ? ':strip' : ''}${options.join('')}`;

export const REDIRECT_OPTION = ':redirect=target.localhost';
export const MISSPELLED_OPTION = ':ues=a';
export const isMisspelled = ({ options = [] }: Declaration): boolean => options.includes(MISSPELLED_OPTION);

function mayServe(domains: Domains, service: string, host: string): boolean {
  const [domain] = Object.keys(domains)
    .filter((each) => each !== '*' && `.${host}`.endsWith(`.${each}`))
    .sort((a, b) => b.length - a.length);
  return domains[domain ?? '*']?.includes(service) ?? true;
}

/** 0 if the route's host does not match. */
function rankHost(pattern: string, host: string): number {
  if (pattern === host) return 3;
  if (pattern === `*.${host.split('.').slice(1).join('.')}`) return 2;
  return pattern === '' ? 1 : 0;
}

/**
 * Returns the routes that match a host, in matching order. `declarations` are in the order of registration. Hostless routes
 * are allowed.
 */
export function listRoutes(declarations: readonly Declaration[], domains: Domains, hostHeader: string): Declaration[] {
  const host = hostHeader.toLowerCase().replace(/:\d+$/, '').replace(/\.$/, '');
  const allowed = declarations.filter((each) => mayServe(domains, each.service, each.host));
  const winners = allowed.filter((each) => {
    const rivals = allowed.filter((other) => other.host === each.host && other.path === each.path);
    const valid = rivals.filter((rival) => !isMisspelled(rival));
    return each === (valid.find(({ isHealthy }) => isHealthy) ?? valid[0] ?? rivals[0]);
  });
  return winners
    .filter((each) => rankHost(each.host, host) > 0 && mayServe(domains, each.service, host))
    .sort((a, b) => rankHost(b.host, host) - rankHost(a.host, host) || b.path.length - a.path.length);
}

export const isUnder = (prefix: string, path: string): boolean => path === prefix || path.startsWith(`${prefix}/`);

export function predict(
  declarations: readonly Declaration[],
  domains: Domains,
  hostHeader: string,
  url: string,
): Outcome {
  const routes = listRoutes(declarations, domains, hostHeader);
  const select = (path: string) => routes.find((each) => isUnder(each.path, path));
  const raw = url.split('?')[0]!;
  const decoded = decodeURIComponent(raw);
  if (decoded.split('/').some((segment) => segment === '.' || segment === '..')) return { status: 400 };
  const route = select(raw);
  const variants = [decoded, raw.replace(/\/+/g, '/'), decoded.replace(/\/+/g, '/')];
  if (variants.some((path) => select(path) !== route)) return { status: 400 };
  if (route === undefined) return { status: 404 };
  if (route.options?.includes(REDIRECT_OPTION)) return { status: 308 };
  if (!route.isHealthy || isMisspelled(route)) return { status: 503 };
  const rest = route.strip ? url.slice(route.path.length) : url;
  return { status: 200, service: route.service, url: rest.startsWith('/') ? rest : `/${rest}` };
}

export const SERVICES = ['s0', 's1', 's2', 's3'];

/** Caddy issues certificates for `.localhost` itself. */
const NAMES = ['a', 'b', 'a.b', 'b.b', 'a.a.b', 'a-b'].map((name) => `${name}.localhost`);
const toPath = (segments: readonly string[]): string => segments.map((segment) => `/${segment}`).join('');

export const declarations: fc.Arbitrary<Declaration[]> = fc.array(
  fc.record({
    service: fc.constantFrom(...SERVICES),
    host: fc.constantFrom(...NAMES, '*.a.localhost', '*.b.localhost', '*.a.b.localhost', ''),
    path: fc.array(fc.constantFrom('x', 'x', 'X', 'y', 'x.y', 'x_y'), { maxLength: 2 }).map(toPath),
    strip: fc.boolean(),
    isHealthy: fc.constantFrom(true, true, true, false),
  }),
  { minLength: 8, maxLength: 30, size: 'max' },
);

export const domains: fc.Arbitrary<Domains> = fc.dictionary(
  fc.constantFrom(...NAMES, 'localhost', '*'),
  fc.subarray(SERVICES),
  { maxKeys: 3 },
);

export const hostHeader = fc
  .tuple(
    fc.constantFrom(...NAMES, 'c.a.localhost', 'c.b.localhost', 'c.c.b.localhost', 'c.a.b.localhost', 'axb.localhost'),
    fc.constantFrom('', '', '', '.', ':80', '.:8080'),
    fc.constantFrom(false, false, true),
  )
  .map(([name, suffix, isUpperCase]) => `${isUpperCase ? name.toUpperCase() : name}${suffix}`);

const segment = fc.oneof(
  { weight: 8, arbitrary: fc.constantFrom('x', 'x', 'X', 'y', 'x.y', 'x_y') },
  { weight: 2, arbitrary: fc.constantFrom('xy', 'xzy', '...', '.x', 'x..', 'x;y', 'x+y', 'x%20y', '%C3%A9') },
  {
    weight: 2,
    arbitrary: fc.constantFrom('', '', '%78', 'x%2Fy', '%2f', 'x%2ey', '%252e%252e', 'x%3Fy', 'x%0A', 'x%23'),
  },
  { weight: 1, arbitrary: fc.constantFrom('.', '..', '%2e', '.%2E', '%2e%2e', '..%2Fx', 'x%2f..') },
);

export const request: fc.Arbitrary<{ host: string; url: string }> = fc.record({
  host: hostHeader,
  url: fc
    .tuple(fc.array(segment, { maxLength: 4 }), fc.constantFrom('', '', '?q=1', '?q=/../x//%2f'))
    .map(([segments, query]) => `${toPath(segments) || '/'}${query}`),
});
