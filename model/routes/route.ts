/**
 * The route grammar: `HOST`, `HOST/PATH` or `/PATH`, optionally followed by options such as `:strip`, or else `tcp:PORT`.
 * A valid route contains no character that is special in a proxy's configuration, so templates can print it unquoted.
 */
import { InvalidRecord } from '../invalid-record.ts';
import { formatOptions, NO_OPTIONS, parseOptions, type RouteOptions, SNIPPET_NAME } from './options.ts';
import { isTcpRoute, parseTcpHost } from './tcp-port.ts';

export const INSTANCE_ROUTES_MAX = 64;
export const HOST_CHARS_MAX = 253;
export const PATH_CHARS_MAX = 128;
/** Includes the options. Sources truncate a longer text. */
export const ROUTE_CHARS_MAX = 400;

const STRIP_OPTION = 'strip';
const REDIRECT_OPTION = /^redirect(?:=|$)/;
const REDIRECT_SYNTAX = 'redirect= takes one host, without a scheme or a path; the request keeps its own';
const HOST_LABEL = /^[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?$/i;
/** RFC 3986's unreserved characters, which never need percent-encoding. */
const PATH_SEGMENT = /^[\w.~-]+$/;

export interface Route {
  /** Lowercase, without a trailing dot. Starts with `*.` for a wildcard, and is empty for a route without a host. See also tcp-port.ts. */
  readonly host: string;
  /** Without a trailing slash, so the root is empty. */
  readonly path: string;
  /** Whether the path is removed before the request is forwarded. */
  readonly strip: boolean;
  readonly options?: RouteOptions | undefined;
}

export interface InvalidRoute {
  /** As declared, so it may contain any character. */
  readonly text: string;
  readonly reason: string;
  /** Set if only the options are invalid. This route answers 503. */
  readonly placeholder?: Route;
}

export function parseRoute(text: string): Route | InvalidRecord {
  const [targetText, ...words] = splitOptions(text);
  if (text.includes(',') && text.includes('use='))
    return new InvalidRecord('separate snippets with colons, as in HOST:use=a:use=b');
  if (/^["'`]|["'`]$/.test(text)) return new InvalidRecord('remove the quotes');
  if (/[ \t;]/.test(text))
    return new InvalidRecord('a route cannot contain spaces or semicolons; separate routes with commas');
  if (isTcpRoute(text) && words.length > 0) return new InvalidRecord('a TCP route takes no options');
  if (/:redirect=\w+:\/\//.test(text)) return new InvalidRecord(REDIRECT_SYNTAX);
  const target = findUrlSyntax(text) ?? parseTarget(targetText);
  if (target instanceof InvalidRecord) return target;
  if (text.length > ROUTE_CHARS_MAX) return new InvalidRecord(`the route is longer than ${ROUTE_CHARS_MAX} characters`);
  if (words.some((word) => REDIRECT_OPTION.test(word))) return parseRedirect(target, words);
  const options = parseOptions(words.filter((word) => word !== STRIP_OPTION));
  if (options instanceof InvalidRecord) return options;
  return { ...target, strip: words.includes(STRIP_OPTION) && target.path !== '', ...(options && { options }) };
}

/** Returns the text that precedes the options, followed by each option. */
export function splitOptions(text: string): [target: string, ...options: string[]] {
  const [first = '', ...rest] = text.split(':');
  return isTcpRoute(text) ? [`${first}:${rest[0]}`, ...rest.slice(1)] : [first, ...rest];
}

export const omitOptions = (text: string): string => splitOptions(text)[0];

function parseRedirect(
  source: Pick<Route, 'host' | 'path'>,
  [word = '', ...others]: readonly string[],
): Route | InvalidRecord {
  const redirect = parseHost(word.replace(REDIRECT_OPTION, ''));
  if (others.length > 0) return new InvalidRecord('a redirect takes no port, and no other options');
  if (/[/*]|^redirect=?$/.test(word)) return new InvalidRecord(REDIRECT_SYNTAX);
  if (redirect instanceof InvalidRecord) return new InvalidRecord(`redirect=: ${redirect.reason}`);
  if (source.host === '' || source.host === redirect)
    return new InvalidRecord('a redirect needs two different hosts, as in www.example.com:redirect=example.com');
  return { ...source, strip: false, options: { ...NO_OPTIONS, redirect } };
}

/** Like {@link parseRoute}, but a valid host and path suffice for an {@link InvalidRoute.placeholder}. */
export function parseRouteOrPlaceholder(text: string): Route | undefined {
  const route = parseRoute(text);
  if (!(route instanceof InvalidRecord)) return route;
  // A path already matches everything under it.
  const targetText = isTcpRoute(text)
    ? omitOptions(text)
    : /^[^:,]*?(?=\s*:|,.*use=|\/\*:.*use=)/.exec(text.slice(0, ROUTE_CHARS_MAX))?.[0];
  const target = findUrlSyntax(text) ?? parseTarget(targetText ?? '');
  if (target instanceof InvalidRecord) return undefined;
  return toPlaceholder(target);
}

/** Returns a route for the same host and path that answers 503. */
export const toPlaceholder = ({ host, path }: Pick<Route, 'host' | 'path'>): Route => ({
  host,
  path,
  strip: false,
  options: { ...NO_OPTIONS, isInvalid: true },
});

/** Recognizes the colons that start no option. */
function findUrlSyntax(text: string): InvalidRecord | undefined {
  if (isTcpRoute(text)) return undefined;
  if (/^udp:(?:\d|\/\/)/i.test(text)) return new InvalidRecord('UDP cannot be routed');
  if (/^tcp:\/\//i.test(text)) return new InvalidRecord('write a TCP route as tcp:PORT');
  if (/^\w+:\/\//.test(text)) return new InvalidRecord('remove the scheme; a route matches both HTTP and HTTPS');
  if (/^\[?[\da-f]*:[\da-f]*:/i.test(text))
    return new InvalidRecord('a route cannot match an IPv6 address; use a hostname');
  if (/^[^/:]*:\d+(?:[/:]|$)/.test(text))
    return new InvalidRecord('remove the port; a route matches every port, and a TCP route is tcp:PORT');
  return undefined;
}

function parseTarget(text: string): Pick<Route, 'host' | 'path'> | InvalidRecord {
  if (text === '') return new InvalidRecord('expected HOST, HOST/PATH or /PATH');
  const [, hostText = '', pathText = ''] = /^([^/]*)(.*)$/s.exec(text) ?? [];
  const host = isTcpRoute(text) ? parseTcpHost(text) : hostText === '' ? '' : parseHost(hostText);
  if (host instanceof InvalidRecord) return host;
  const path = parsePath(pathText);
  return path instanceof InvalidRecord ? path : { host, path };
}

/** Accepts a wildcard. */
export function parseHost(text: string): string | InvalidRecord {
  const host = text.replace(/\.$/, '');
  if (host.length > HOST_CHARS_MAX) return new InvalidRecord(`the host is longer than ${HOST_CHARS_MAX} characters`);
  const name = host.replace(/^\*\./, '');
  if (name.includes('*')) return new InvalidRecord('a wildcard must have the form *.DOMAIN');
  if (/\P{ASCII}/u.test(name)) return new InvalidRecord('write an international host name in Punycode (xn--)');
  if (name.split('.').every((label) => HOST_LABEL.test(label))) return host.toLowerCase();
  return new InvalidRecord('each label of the host must have 1 to 63 letters, digits or inner hyphens');
}

function parsePath(text: string): string | InvalidRecord {
  const path = text.replace(/\/$/, '');
  if (path.length > PATH_CHARS_MAX) return new InvalidRecord(`the path is longer than ${PATH_CHARS_MAX} characters`);
  if (path.includes('*')) return new InvalidRecord('remove the "*"; a path also matches everything under it');
  const segments = path.split('/').slice(1);
  if (segments.some((segment) => /^\.{0,2}$/.test(segment))) {
    return new InvalidRecord('the path must not have an empty, "." or ".." segment');
  }
  if (segments.every((segment) => PATH_SEGMENT.test(segment))) return path;
  return new InvalidRecord('the path may contain only letters, digits, "-", ".", "_" and "~"');
}

/** Identifies the requests that the route matches. */
export function formatRouteKey({ host, path }: Pick<Route, 'host' | 'path'>): string {
  return `${host}${path}` || '/';
}

/** The inverse of {@link parseRoute}. */
export function formatRoute(route: Route): string {
  return `${formatRouteKey(route)}${route.strip ? `:${STRIP_OPTION}` : ''}${formatOptions(route.options)}`;
}

/** Omits the options that instances need not agree on in order to share the route. */
export function formatVariant(route: Route): string {
  const { options } = route;
  return formatRoute(
    options ? { ...route, options: { ...options, sticky: false, timeoutMs: 0, snippets: [] } } : route,
  );
}

/**
 * Splits a comma-separated label, variable, flag or metadata value. What looks like another snippet, as in `:use=a,b`, stays
 * with its route and makes it invalid, because the route would otherwise be served without that snippet.
 */
export function splitRoutes(text: string): string[] {
  const routes: string[][] = [];
  for (const item of text.split(',').map((each) => each.trim())) {
    const previous = routes.at(-1);
    if (previous?.[0] !== undefined && continuesRoute(previous[0], item)) previous.push(item);
    else if (item !== '') routes.push([item]);
  }
  return routes.map((items) => items.join());
}

/** A host without a dot is taken for a snippet's name, unless the route's own host has none either. */
function continuesRoute(route: string, item: string): boolean {
  const name = omitOptions(item).toLowerCase();
  const takesSnippets = /^(?:\/|[^/:.]*\.).*:use=/s.test(route.slice(0, ROUTE_CHARS_MAX));
  const isSnippetName = takesSnippets && SNIPPET_NAME.test(name) && name !== 'localhost';
  return isSnippetName || /^(?::.*)?use=/s.test(item);
}

/** Parses the routes that one instance declares. */
export function parseDeclaredRoutes(texts: readonly string[] = []): { routes: Route[]; invalid: InvalidRoute[] } {
  const routes: Route[] = [];
  const invalid: InvalidRoute[] = [];
  for (const text of texts.slice(0, INSTANCE_ROUTES_MAX)) {
    const route = parseRoute(text);
    if (route instanceof InvalidRecord) {
      const placeholder = parseRouteOrPlaceholder(text);
      invalid.push({ text, reason: route.reason, ...(placeholder && { placeholder }) });
    } else routes.push(route);
  }
  const excess = texts[INSTANCE_ROUTES_MAX];
  if (excess !== undefined) {
    const reason = `an instance is limited to ${INSTANCE_ROUTES_MAX} routes; this and all later ones are skipped`;
    invalid.push({ text: excess, reason });
  }
  return { routes, invalid };
}

/** Completes a sentence that starts with the route. */
export const describeInvalidRoute = ({ reason, placeholder }: InvalidRoute): string =>
  `${placeholder === undefined ? 'is skipped' : 'is not served'}: ${reason}`;

/** Such a route needs no instance in use. */
export const isRedirect = ({ options }: Route): boolean => options?.redirect !== undefined;

export const isWildcard = (host: string): boolean => host.startsWith('*.');

/** Returns the wildcard that matches a host. */
export const toWildcard = (host: string): string => host.replace(/^[^.]+/, '*');

/** Whether `path` is `prefix` or lies below it. */
export const isWithinPath = (prefix: string, path: string): boolean => `${path}/`.startsWith(`${prefix}/`);
