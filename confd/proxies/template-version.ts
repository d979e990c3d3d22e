/** One version of a proxy's template, with everything that its output depends on apart from the routes. */
import { type Refusals, UNSERVED_PORTS_REASON } from '../routes/refusals.ts';
import type { RoutedSite } from '../templates/sources/routes.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import { matchReservedHosts } from './caddy/https-hosts.ts';
import { describeChallenge } from './common/challenge.ts';
import type { ProxyOptions } from './common/settings.ts';
import type { CompanionFiles } from './companion-files.ts';
import type { Includes } from './includes/include-files.ts';
import { acceptAll, withoutFaults } from './options/apply-options.ts';
import type { CombinationChecker } from './options/combination-checker.ts';
import { PROXIES } from './proxies.ts';
import type { ProxyTemplateSettings } from './proxy-target.ts';
import { buildTemplateData } from './template-data.ts';
import type { TemplateFeatures } from './template-source.ts';

export interface TemplateVersion {
  readonly base: CompiledTemplate;
  readonly features: TemplateFeatures;
  readonly includes: Includes;
  readonly countsFile: string;
  readonly maintenancePage: string;
  /** Undefined if no checks may run. */
  readonly checker: CombinationChecker | undefined;
}

export interface VersionContext {
  readonly proxy: ProxyOptions;
  readonly dest: string;
  readonly settings: ProxyTemplateSettings;
  readonly files: CompanionFiles;
  readonly canSplit: () => boolean;
  readonly findTcpObstacle: () => string | undefined;
}

export interface RenderedRoutes {
  readonly sites: readonly RoutedSite[];
  /** Undefined unless the template applies options. */
  readonly refusals: Refusals | undefined;
}

export function renderVersion(
  { base, features, includes, countsFile, maintenancePage, checker }: TemplateVersion,
  { proxy, dest, settings, files, canSplit, findTcpObstacle }: VersionContext,
  ...[keys, inputs]: Parameters<CompiledTemplate['render']>
): RenderedRoutes & { readonly output: ReturnType<CompiledTemplate['render']> } {
  const { routes } = inputs;
  if (routes === undefined) return { output: base.render(keys, inputs), sites: [], refusals: undefined };
  const challenge = settings.catalog?.routes.https?.challenge;
  const judge = features.appliesOptions
    ? withoutFaults(PROXIES[proxy.name], includes, checker?.judge ?? acceptAll)
    : undefined;
  const { data, refusals } = buildTemplateData({
    settings: proxy,
    routes,
    includes,
    judge,
    standalone: proxy.standalone,
    saveTable: settings.onOutput ? undefined : files.saveTable,
    countsFile,
    definesRequestIds: features.definesRequestIds,
    appliesRedirects: features.appliesRedirects,
    tcpObstacle: findTcpObstacle() ?? (features.servesPorts ? undefined : UNSERVED_PORTS_REASON),
    maintenancePage,
    canSplit,
    challenge: challenge && describeChallenge(challenge),
    exportCertificates: files.exportCertificates,
    isReserved: matchReservedHosts(challenge?.domains ?? [], dest),
  });
  return {
    output: base.render(keys, { ...inputs, proxy: data }),
    sites: judge ? routes.sitesWithOptions() : routes.sites(),
    refusals: judge && refusals,
  };
}
