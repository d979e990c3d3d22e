/** Renders a built-in template outside the renderer, for given sites. */

import { KeyTree } from '../keys/key-tree.ts';
import { TrackingReader } from '../keys/reader.ts';
import { NameCache } from '../templates/name-lookups.ts';
import type { CertificateSet, RoutedSite, RouteSource } from '../templates/sources/routes.ts';
import { compileTemplate } from '../templates/template-engine.ts';
import { TEMPLATE_NAME, type TemplateOptions } from './common/setup.ts';
import type { Includes } from './includes/include-files.ts';
import { acceptAll } from './options/apply-options.ts';
import { PROXIES } from './proxies.ts';
import { buildTemplateData, type DataSources } from './template-data.ts';

/** The result is self-contained, apart from `certificates`. */
export function renderBuiltIn(
  options: TemplateOptions,
  sites: readonly RoutedSite[],
  includes: Includes,
  standalone: DataSources['standalone'],
  certificates?: CertificateSet,
): string {
  const routes: RouteSource = {
    sites: () => sites,
    sitesWithOptions: () => sites,
    ports: () => [],
    certificates: () => certificates,
    certificateChoices: () => new Map(),
  };
  const template = compileTemplate(TEMPLATE_NAME, Buffer.from(PROXIES[options.name].formatTemplate(options)), 'go');
  const sources = {
    settings: options,
    routes,
    includes,
    judge: acceptAll,
    standalone,
    saveTable: undefined,
    definesRequestIds: true,
    appliesRedirects: true,
  };
  const proxy = buildTemplateData({ ...sources, exportCertificates: () => certificates?.directory ?? '' }).data;
  const inputs = { names: new NameCache(), now: new Date(), routes, proxy };
  return template.render(new TrackingReader(new KeyTree(), '', []), inputs).toString();
}
