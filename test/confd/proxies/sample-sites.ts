/** Renders the built-in templates without a store or a proxy. */
import { renderBuiltIn } from '../../../confd/proxies/built-in.ts';
import { DEFAULT_PROXY_SETTINGS, type ProxyName } from '../../../confd/proxies/common/settings.ts';
import type { TemplateOptions } from '../../../confd/proxies/common/setup.ts';
import { toSiteView } from '../../../confd/routes/site-view.ts';
import { collectClaims } from '../../../model/routes/claims.ts';
import { arrangeSites } from '../../../model/routes/sites.ts';
import { buildRouteTable } from '../../../model/routes/table.ts';

const POLICY = { domains: {}, allowHostless: true, allowLoopback: true };
const INSTANCE = { port: 80, protocol: 'tcp', state: 'up', weight: 1, created: 1 } as const;

export interface Sample extends Partial<TemplateOptions> {
  readonly version: string;
  /** The routes of each service, which has two instances. */
  readonly services: Record<string, readonly string[]>;
  readonly files?: Record<string, string>;
}

/** As under `roster confd --proxy`. The hosts under example.com have a certificate. */
export function renderSample(name: ProxyName, { version, services, files = {}, ...overrides }: Sample): string {
  const claims = Object.entries(services).map(([service, routes], at) => {
    const instances = [1, 2].map((n) => ({ ...INSTANCE, id: `${service}-${n}`, ip: `10.0.${at}.${n}`, routes }));
    return collectClaims(service, instances, POLICY);
  });
  const findCertificate = (host: string) => (host.endsWith('.example.com') ? '/certificates/example.pem' : undefined);
  const sites = arrangeSites(buildRouteTable(claims, POLICY), POLICY).sites.map((site) =>
    toSiteView(site, findCertificate),
  );
  const build = { program: name, version, details: '--user=www-data --with-http_v2_module' };
  const options = { ...DEFAULT_PROXY_SETTINGS, name, build, hasIpv6: true, upstreamCa: '/ca.pem', ...overrides };
  const includes = { texts: new Map(Object.entries(files)), blocked: new Set<string>() };
  return renderBuiltIn(options, sites, includes, { runDir: '/run/proxy' }, { directory: '/certificates', digest: '0' });
}
