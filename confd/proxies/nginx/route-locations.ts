/**
 * Writes the locations of a route with options. Unlike other routes, it shares none, because every attempt to reach an
 * instance must pass its snippets.
 */
import { hasOptions } from '../../routes/refusals.ts';
import { ATTEMPTS_MAX } from '../common/setup.ts';
import type { AppliedOptions, ProxyRoute, ProxySite } from '../common/sites.ts';
import { formatBuffering, formatRetryCondition, type Headers } from './directives.ts';
import { listStatements, type NginxStatement } from './included-files.ts';
import { parseDirectives } from './syntax.ts';

/** A location inherits each of these lists only if it adds nothing to it, so it has to repeat the inherited part. */
const LISTS = [
  'allow deny',
  'add_header',
  'add_trailer',
  'auth_request_set',
  'grpc_hide_header',
  'limit_conn',
  'limit_req',
  'mirror',
  'proxy_cookie_domain',
  'proxy_cookie_flags',
  'proxy_cookie_path',
  'proxy_hide_header',
  'proxy_pass_header',
  'proxy_redirect',
  'sub_filter',
].map((names) => names.split(' '));
/** HTTP/2 forbids these. */
const HOP_HEADERS = ['upgrade', 'connection'];

type Parse = (text: string) => readonly NginxStatement[];

/** The directives around a location. */
interface Context {
  readonly global: readonly NginxStatement[];
  readonly host: readonly NginxStatement[];
  /** Roster's own. */
  readonly headers: Headers;
}

/** `sites` have their final upstream names. The snippets' own locations join the site's include files. */
export function addLocations(
  sites: readonly ProxySite<ProxyRoute>[],
  globalInclude: string,
  headers: Headers,
): ProxySite<ProxyRoute>[] {
  const parsed = new Map<string, readonly NginxStatement[]>();
  const parse: Parse = (text) => parsed.getOrInsertComputed(text, listStatements);
  return sites.map((site) => {
    if (!hasOptions(site)) return site;
    const context = { global: parse(globalInclude), host: site.includes.flatMap(parse), headers };
    const snippets = new Set(site.routes.flatMap(({ options }) => (options ? options.includes : [])));
    const routes = site.routes.map((route) => {
      const { options } = route;
      return options
        ? { ...route, options: { ...options, locations: formatLocations(route, options, context, parse) } }
        : route;
    });
    return { ...site, routes, includes: [...site.includes, ...[...snippets].flatMap((text) => split(text).locations)] };
  });
}

/** nginx allows no location within a named one. */
function split(snippet: string): { rest: string; locations: string[] } {
  const blocks = parseDirectives(snippet).filter(({ words }) => words[0] === 'location');
  return {
    rest: blocks.reduceRight((text, { start, end }) => text.slice(0, start) + text.slice(end), snippet),
    locations: blocks.map(({ start, end }) => snippet.slice(start, end)),
  };
}

function formatLocations(route: ProxyRoute, options: AppliedOptions, context: Context, parse: Parse): string {
  const { upstream, strip, pattern } = route;
  const parts = [...options.includes.map((text) => split(text).rest), formatSettings(options)];
  const own = parts.flatMap(parse);
  const inheritedHeaders = inherit(context, ['add_header']);
  const added = repeatHeaders(parts, inheritedHeaders, parse);
  const body = [...repeatLists(own, context, options.grpc), ...listHeaders(own, context, options.grpc), ...added];
  const errorPages = select(context.host, 'error_page');
  const formatLocation = (suffix: string, before: string, pass: string): string => {
    // A location with its own `error_page` inherits none from the host.
    const hasErrorPages = before.includes('error_page') || own.some(({ name }) => name === 'error_page');
    const lines = [before, ...body, ...(hasErrorPages ? errorPages : []), pass].filter((line) => line !== '');
    return `\n  location @${upstream}${suffix} {\n${lines.join('\n')}\n  }`;
  };
  const tls = options.https ? 's' : '';
  const target = route.canary ? '$roster_upstream' : upstream;
  if (options.grpc) {
    const pass = `${strip ? `rewrite ^${pattern}/?(.*) /$1 break; ` : ''}grpc_pass grpc${tls}://${target};`;
    const once = ['', ':once'].map((suffix) => formatLocation(suffix, 'grpc_next_upstream off;', pass));
    return [...once, formatLocation(':stream', '', pass)].join('');
  }
  const pass = (name: string): string => `proxy_pass http${tls}://${name}${strip ? '$roster_uri' : ''};`;
  const response = [...inheritedHeaders, ...select(own, 'add_header', 'error_page'), ...errorPages];
  const buffering = formatBuffering(`@${upstream}:retry`);
  return [
    formatLocation('', buffering, pass(target)),
    formatLocation(':stream', '', pass(target)),
    formatLocation(':once', 'proxy_next_upstream off;', pass(target)),
    formatLocation(
      ':retry',
      `${formatRetryCondition(`@${upstream}:`)}\n${buffering}`,
      pass(options.sticky ? `${upstream}.retry` : target),
    ),
    ...[502, 504].map(
      (status) => `\n  location @${upstream}:${status} { ${[...response, `return ${status};`].join(' ')} }`,
    ),
  ].join('');
}

/** Repeats, in the `if` blocks of each part, the inherited headers and those of the other parts. */
function repeatHeaders(parts: readonly string[], inheritedHeaders: readonly string[], parse: Parse): string[] {
  return parts.map((part) => {
    const others = parts.flatMap((other) => (other === part ? [] : select(parse(other), 'add_header')));
    return repeatInConditions(part, [...inheritedHeaders, ...others]);
  });
}

/** An `if` block with its own `add_header` hides all others. Those of its own snippet are left to the author. */
function repeatInConditions(snippet: string, headers: readonly string[]): string {
  const firsts = parseDirectives(snippet).flatMap(({ words, children = [] }) =>
    words[0] === 'if' ? (children.find((child) => child.words[0] === 'add_header') ?? []) : [],
  );
  return firsts.reduceRight(
    (text, { start }) => `${text.slice(0, start)}${headers.join(' ')} ${text.slice(start)}`,
    snippet,
  );
}

function formatSettings({ grpc, https, sticky, timeout, caFile }: AppliedOptions): string {
  const verification = ['ssl_verify on', 'ssl_verify_depth 5', `ssl_trusted_certificate "${caFile}"`];
  const settings = [
    ...(grpc ? ['connect_timeout 1s', `next_upstream_tries ${ATTEMPTS_MAX}`, 'buffer_size 16k'] : []),
    ...(timeout ? [`read_timeout ${timeout}`, `send_timeout ${timeout}`] : []),
    ...(https ? ['ssl_server_name on', 'ssl_name $host', 'ssl_protocols TLSv1.2 TLSv1.3'] : []),
    ...(caFile ? verification : []),
  ];
  return [
    ...settings.map((setting) => `${grpc ? 'grpc' : 'proxy'}_${setting};`),
    // A streaming call's request is a body that never ends.
    ...(grpc && timeout ? [`client_body_timeout ${timeout};`] : []),
    ...(sticky ? ['add_header Set-Cookie $roster_new_cookie always;'] : []),
  ].join(' ');
}

const select = (statements: readonly NginxStatement[], ...names: string[]): string[] =>
  statements.flatMap(({ name, text }) => (names.includes(name) ? text : []));

const inherit = ({ global, host }: Context, names: readonly string[]): string[] =>
  select(select(host, ...names).length > 0 ? host : global, ...names);

/** Omits the error pages, which have to follow those of the location. */
function repeatLists(own: readonly NginxStatement[], context: Context, grpc: boolean): string[] {
  const hidden = grpc ? select([...context.host, ...own], 'proxy_hide_header').map(toGrpc) : [];
  const isExtended = (names: readonly string[]): boolean =>
    select(own, ...names).length > 0 || (hidden.length > 0 && names.includes('grpc_hide_header'));
  return [...LISTS.filter(isExtended).flatMap((names) => inherit(context, names)), ...hidden];
}

const toGrpc = (text: string): string => text.replace(/^proxy_/, 'grpc_');

/** A more specific file replaces a header. gRPC has its own directive, but gets the headers that are set for HTTP too. */
function listHeaders(own: readonly NginxStatement[], context: Context, grpc: boolean): string[] {
  const directive = grpc ? 'grpc_set_header' : 'proxy_set_header';
  if (!grpc && select(own, directive).length === 0) return [];
  const headers = new Map(
    Object.entries(context.headers).map(([name, value]) => [name.toLowerCase(), `proxy_set_header ${name} ${value};`]),
  );
  for (const statement of [...context.host, ...own]) {
    const { name, values, text } = statement;
    const header = values[0]?.toLowerCase() ?? '';
    if (name === directive && own.includes(statement)) headers.delete(header);
    else if (name === directive || name === 'proxy_set_header') headers.set(header, text);
  }
  if (!grpc) return [...headers.values()];
  return [...headers].flatMap(([name, text]) => (HOP_HEADERS.includes(name) ? [] : toGrpc(text)));
}
