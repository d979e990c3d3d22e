/** Builds the dot of a proxy's template. Each field is computed only if the template reads it. */
import type { RouteSource } from '../../lib/go-template/routes.ts';
import type { TemplateData } from '../../lib/go-template/template-data.ts';
import { groupSites } from './common/host-groups.ts';
import type { ProxyName, Standalone } from './common/settings.ts';
import { applyIncludes, type ProxySite } from './common/sites.ts';
import { formatCertificateList, formatRouteMap } from './haproxy/lookup-files.ts';
import { GLOBAL, type Includes } from './includes/include-files.ts';
import { parseDirectives } from './nginx/syntax.ts';
import { listUpstreams, renameUpstreams } from './nginx/upstreams.ts';

export interface DataSources {
  readonly name: ProxyName;
  readonly routes: RouteSource;
  readonly includes: Includes;
  readonly standalone: Pick<Standalone, 'runDir' | 'dataDir'> | undefined;
  /** Returns the path of a file with the text. Undefined if the configuration has to be self-contained. */
  readonly saveTable: ((text: string, extension: string) => string) | undefined;
}

export function buildTemplateData({ name, routes, includes, standalone, saveTable }: DataSources): TemplateData {
  const applied = applyIncludes(routes.sites(), includes);
  const sites = name === 'nginx' ? renameUpstreams(applied) : applied;
  return {
    runDir: standalone?.runDir ?? '',
    dataDir: standalone?.dataDir ?? '',
    globalInclude: includes.texts.get(GLOBAL) ?? '',
    sites,
    get groups() {
      return groupSites(sites).map(({ pattern, sites }) => ({ pattern, sites, ...describeInclude(sites[0]!) }));
    },
    get upstreams() {
      return listUpstreams(sites);
    },
    get routeMap() {
      return saveTable?.(formatRouteMap(sites), 'map') ?? '';
    },
    get certificateList() {
      const choices = routes.certificateChoices();
      return (choices.size > 0 && saveTable?.(formatCertificateList(choices), 'list')) || '';
    },
  };
}

/** In nginx, a block's own error pages hide those of the server, so the template repeats them. */
function describeInclude({ includes }: ProxySite): TemplateData {
  const include = includes.join('\n');
  const directives = parseDirectives(include);
  const errorPages = directives.filter(({ words }) => words[0] === 'error_page');
  return {
    includes,
    includedDirectives: directives.map(({ words }) => words[0] ?? ''),
    includedErrorPages: errorPages.map(({ start, end }) => ` ${include.slice(start, end)}`).join(''),
  };
}
