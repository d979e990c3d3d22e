/**
 * Returns the request's ID to the client. A block with its own `add_header` inherits none, so Roster's is in the `http`
 * block, where it hides none of the user's, and is repeated in each block that would hide it. So is the cookie of a canary analysis.
 */
import { REQUEST_ID_HEADER, VALID_REQUEST_ID } from '../common/request-id.ts';
import { hasCanaries, type ProxyRoute, type ProxySite } from '../common/sites.ts';
import { ADD_COOKIE } from './canary.ts';
import { attempt, listStatements, type NginxStatement } from './included-files.ts';
import { type Directive, parseDirectives } from './syntax.ts';

/** The variable is empty if the response already has the header, so this follows the user's directives. */
export const RETURN_ID = `add_header ${REQUEST_ID_HEADER} $roster_reply_id always;`;

/** Only a capture sets `$roster_id`. With `set`, every request to a hand-written site would log that it is uninitialized. */
export const CHOOSE_ID = String.raw`set $roster_key "$http_x_request_id $request_id";
  if ($roster_key ~ "(?:^(?=${VALID_REQUEST_ID} \w+$)| (?=\w+$))(?<roster_id>\S+)") { }`;

export const RETURN_ID_BY_DEFAULT = `map $sent_http_x_request_id $roster_reply_id { "" $roster_id; default ""; }
${RETURN_ID}`;

const listAll = (statements: readonly NginxStatement[]): NginxStatement[] =>
  statements.flatMap((each) => [each, ...listAll(each.children)]);

/** nginx rejects a `map_hash_*` setting that follows any map, so Roster's map must not precede one of the user's. */
export function canDefineMaps(mainFile: string): boolean {
  const beforeSites = mainFile.replace(/#.*/g, '').split(/\binclude\s+\S*(?:conf\.d|http\.d|sites-enabled)/)[0]!;
  const settings = attempt(() => listAll(listStatements(mainFile)), []).filter(({ name }) => /^map_hash_/.test(name));
  return settings.length <= (beforeSites.match(/\bmap_hash_/g)?.length ?? 0);
}

/** nginx would send both values if Roster set the header too. */
export const setsRequestId = (include: string): boolean =>
  attempt(() => listStatements(include), []).some(
    ({ name, values: [header = ''] }) =>
      name === 'proxy_set_header' && header.toLowerCase() === REQUEST_ID_HEADER.toLowerCase(),
  );

const addsHeader = (text: string, directives: readonly Directive[]): boolean =>
  attempt(() => listStatements(text, [...directives]), []).some(({ name }) => name === 'add_header');

/** Edits from the end, so that the offsets stay valid. Keeps the line numbers. */
function editBlocks(text: string, headers: string): string {
  if (!/add_header|include/.test(text)) return text;
  const edit = (before: string, directives: readonly Directive[]): string =>
    directives.reduceRight((edited, { children, end }) => {
      if (children === undefined) return edited;
      const addition = addsHeader(text, children) ? `${headers} ` : '';
      return edit(edited.slice(0, end - 1) + addition + edited.slice(end - 1), children);
    }, before);
  return edit(text, parseDirectives(text));
}

/** `sites` have their locations. */
export function returnIds(sites: readonly ProxySite<ProxyRoute>[]): ProxySite<ProxyRoute>[] {
  const headers = sites.some(hasCanaries) ? `${RETURN_ID} ${ADD_COOKIE}` : RETURN_ID;
  // Most sites have the same files.
  const edited = new Map<string, readonly string[]>();
  const editIncludes = (includes: readonly string[]): readonly string[] =>
    edited.getOrInsertComputed(includes.join('\0'), () => [
      ...includes.map((text) => editBlocks(text, headers)),
      ...(includes.some((text) => addsHeader(text, parseDirectives(text))) ? [headers] : []),
    ]);
  const editRoute = (route: ProxyRoute): ProxyRoute =>
    route.options
      ? { ...route, options: { ...route.options, locations: editBlocks(route.options.locations, headers) } }
      : route;
  return sites.map((site) => ({ ...site, includes: editIncludes(site.includes), routes: site.routes.map(editRoute) }));
}
