/** Builds the dot of a proxy's template. Each field is computed when the template first reads it. */

import { availableParallelism } from 'node:os';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import { DEFAULT_TIMEOUT_MS } from '../../model/routes/options.ts';
import { LIVE_TABLE_EXTENSION, ROUTE_TABLE_EXTENSION } from '../reload/haproxy/live-tables.ts';
import { type Refusals, refusePorts, refuseRedirects } from '../routes/refusals.ts';
import type { TemplateData } from '../templates/go/template-data.ts';
import type { RouteSource } from '../templates/sources/routes.ts';
import { listHttpsHosts } from './caddy/https-hosts.ts';
import { listRequestHeaders as listCaddyHeaders } from './caddy/request-headers.ts';
import type { ChallengeData } from './common/challenge.ts';
import { planAliasRemoval } from './common/header-aliases.ts';
import { formatTrie, groupSites } from './common/host-groups.ts';
import type { ProxyOptions, Standalone } from './common/settings.ts';
import { toSeconds } from './common/setup.ts';
import { applyIncludes, hasCanaries, type ProxySite, withoutCanaries } from './common/sites.ts';
import { formatSplitEntries } from './haproxy/canary.ts';
import { findConnectionLimit } from './haproxy/connection-limit.ts';
import { findSecondPassLimits } from './haproxy/fresh-connections.ts';
import { formatCertificateList, formatRouteMap } from './haproxy/lookup-files.ts';
import { formatMaintenanceEntries } from './haproxy/maintenance.ts';
import { listRequestHeaders as listHaproxyHeaders } from './haproxy/request-headers.ts';
import { formatWorkerIdentity } from './haproxy/worker-identity.ts';
import { GLOBAL, type Includes } from './includes/include-files.ts';
import { DEFAULT_PAGE } from './includes/maintenance-page.ts';
import { listInstanceIds } from './nginx/access-log.ts';
import { type AdaptedSites, adaptSites } from './nginx/adapt-sites.ts';
import { matchClientCertificateSites } from './nginx/client-certificates.ts';
import { choosePoolSize } from './nginx/connection-pools.ts';
import { canRemoveAliases } from './nginx/header-aliases.ts';
import { CONNECTIONS_PER_WORKER } from './nginx/listeners.ts';
import { MAIN_FILE } from './nginx/main-file.ts';
import { splitPage } from './nginx/maintenance.ts';
import { canDefineMaps, setsRequestId } from './nginx/request-id.ts';
import { parseDirectives } from './nginx/syntax.ts';
import { listUpstreams } from './nginx/upstreams.ts';
import { acceptAll, applyOptions, type Judge } from './options/apply-options.ts';

export interface DataSources {
  readonly settings: ProxyOptions;
  readonly routes: RouteSource;
  readonly includes: Includes;
  /** Undefined if the template does not apply options. */
  readonly judge: Judge | undefined;
  readonly standalone: Pick<Standalone, 'runDir' | 'dataDir'> | undefined;
  /** Returns the path of a file with the text. Undefined if the configuration has to be self-contained. */
  readonly saveTable: ((text: string, extension: string) => string) | undefined;
  /** Where nginx or Caddy logs requests for counting. */
  readonly countsFile?: string;
  readonly definesRequestIds: boolean;
  readonly appliesRedirects: boolean;
  /** Why no TCP route can be served. */
  readonly tcpObstacle?: string | undefined;
  readonly maintenancePage?: string;
  readonly canSplit?: () => boolean;
  readonly challenge?: ChallengeData | undefined;
  /** Returns the directory from which Caddy loads the certificates, or '' if there are none. */
  readonly exportCertificates?: () => string;
  /** Whether Caddy must wait for Roster's certificate instead of ordering its own. */
  readonly isReserved?: (host: string) => boolean;
}

export function buildTemplateData(sources: DataSources): { data: TemplateData; refusals: Refusals } {
  const { settings, routes, includes, judge } = sources;
  const declared = judge ? routes.sitesWithOptions() : routes.sites();
  const isUnsplit = declared.some(hasCanaries) && !sources.canSplit?.();
  const included = applyIncludes(isUnsplit ? declared.map(withoutCanaries) : declared, includes);
  const { sites, refusals } = applyOptions(included, { includes, settings, judge: judge ?? acceptAll });
  const global = includes.texts.get(GLOBAL) ?? '';
  const adapted =
    settings.name === 'nginx'
      ? adaptSites(sites, global, sources.definesRequestIds)
      : { sites, global, removesAliases: true };
  const redirects = sources.appliesRedirects ? [] : refuseRedirects(declared);
  const ports = refusePorts(routes.ports(), sources.tcpObstacle);
  return { data: cacheGetters(describe(adapted, sources)), refusals: new Map([...refusals, ...redirects, ...ports]) };
}

/** A template may read a field once for each route. */
function cacheGetters(data: TemplateData): TemplateData {
  for (const [name, descriptor] of Object.entries(Object.getOwnPropertyDescriptors(data))) {
    let value: unknown;
    if ('get' in descriptor) Object.defineProperty(data, name, { get: () => (value ??= descriptor.get!()) });
  }
  return data;
}

function describe({ sites, global, removesAliases }: AdaptedSites, sources: DataSources): TemplateData {
  const { settings, routes, includes, standalone, saveTable, isReserved = () => false } = sources;
  const { maintenancePage = DEFAULT_PAGE } = sources;
  const tcpPorts = sources.tcpObstacle === undefined ? routes.ports() : [];
  const httpsHosts = settings.name === 'caddy' ? listHttpsHosts(routes.sites(), isReserved) : [];
  const secured = new Set(httpsHosts);
  const mainFile = settings.name === 'nginx' && standalone === undefined ? readFileOrEmpty(MAIN_FILE) : undefined;
  const listGrpcSites = (): ProxySite[] =>
    sites.filter((site) => site.routes.some(({ options }) => options !== false && options.grpc));
  return {
    runDir: standalone?.runDir ?? '',
    dataDir: standalone?.dataDir ?? '',
    countsFile: sources.countsFile ?? '',
    globalInclude: global,
    challenge: sources.challenge ?? false,
    sites,
    secureHosts: httpsHosts,
    get certificateFolder() {
      const folder = sources.exportCertificates?.() ?? '';
      // Caddy rejects TLS settings in a block without an HTTPS address.
      return httpsHosts.length === 0 ? '' : folder;
    },
    get workerIdentity() {
      return formatWorkerIdentity(global);
    },
    get hasGuards() {
      return sites.some(({ guards }) => guards.length > 0);
    },
    get longestGrpcTimeout() {
      const all = sites.flatMap((site) =>
        site.routes.map(({ options }) => (options !== false && options.grpc ? options.timeoutMs : 0)),
      );
      const longestMs = all.reduce((longest, each) => Math.max(longest, each), 0);
      return longestMs > DEFAULT_TIMEOUT_MS ? toSeconds(longestMs) : '';
    },
    get groups() {
      const needsClientCertificate =
        settings.name === 'nginx' ? matchClientCertificateSites(global, mainFile ?? '') : () => false;
      return groupSites(sites).map(({ pattern, sites }) => ({
        pattern,
        sites,
        secureHosts: sites.map(({ host }) => host).filter((host) => secured.has(host)),
        ...describeInclude(sites[0]!),
        needsClientCertificate: needsClientCertificate(sites[0]!),
      }));
    },
    get upstreams() {
      return listUpstreams(sites);
    },
    get canaryUpstreams() {
      return listUpstreams(sites.filter(hasCanaries)).filter(({ canary }) => canary);
    },
    get poolSize() {
      return choosePoolSize(listUpstreams(sites).length, mainFile);
    },
    get canDefineMaps() {
      return canDefineMaps(mainFile ?? '');
    },
    get instanceIds() {
      return listInstanceIds(sites);
    },
    removesAliases,
    // nginx's variable for a trusted proxy's X-Forwarded-Proto would also match a client's alias.
    get allowsUnderscores() {
      if (!removesAliases || settings.trustedProxies.length > 0) return false;
      return canRemoveAliases(includes.texts.values(), mainFile ?? '');
    },
    get headerAliases() {
      const listHeaders = settings.name === 'caddy' ? listCaddyHeaders : listHaproxyHeaders;
      const { names, isBlanket } = planAliasRemoval(includes.texts.values(), listHeaders);
      return { names, isBlanket, pattern: names.length === 0 ? '' : formatTrie(names) };
    },
    get secondPassLimits() {
      return findSecondPassLimits(includes.texts);
    },
    get hasUnlistedGrpc() {
      return listGrpcSites().some(({ host }) => host === '' || saveTable === undefined);
    },
    get routeMap() {
      return saveTable?.(formatRouteMap(sites), ROUTE_TABLE_EXTENSION) ?? '';
    },
    get liveMap() {
      const text = formatSplitEntries(sites.filter(hasCanaries), settings) + formatMaintenanceEntries(sites);
      return saveTable?.(text, LIVE_TABLE_EXTENSION) ?? '';
    },
    maintenancePage,
    get maintenanceFile() {
      return saveTable?.(maintenancePage, 'html') ?? '';
    },
    get maintenanceParts() {
      return sites.some((site) => site.routes.some(({ maintenance }) => maintenance)) ? splitPage(maintenancePage) : [];
    },
    tcpPorts,
    // The ports share half of the connections, so that a TCP route's clients cannot starve the sites.
    get tcpConnectionLimit() {
      const nginxLimit = (availableParallelism() * CONNECTIONS_PER_WORKER) / 2;
      const total = settings.name === 'nginx' ? nginxLimit : findConnectionLimit(global) || findConnectionLimit('');
      return Math.min(Math.ceil(total / 2 / Math.max(1, tcpPorts.length)), 65_535);
    },
    get certificateList() {
      const choices = routes.certificateChoices();
      return (choices.size > 0 && saveTable?.(formatCertificateList(choices, listGrpcSites()), 'list')) || '';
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
    setsRequestId: setsRequestId(include),
    includedErrorPages: errorPages.map(({ start, end }) => ` ${include.slice(start, end)}`).join(''),
  };
}
