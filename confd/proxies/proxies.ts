/** The supported proxies, for `roster init renderer --proxy` and `roster confd --proxy`. */
import { networkInterfaces } from 'node:os';
import { UsageError } from '../../core/util/usage-error.ts';
import { caddy } from './caddy/caddy.ts';
import { detectBuild } from './common/build.ts';
import { logsJson, type ProxyName, type ProxyOptions } from './common/settings.ts';
import type { ProxyDefinition, TemplateOptions } from './common/setup.ts';
import { haproxy } from './haproxy/haproxy.ts';
import { nginx } from './nginx/nginx.ts';

export { PROXY_NAMES, type ProxyName } from './common/settings.ts';

export const PROXIES: Readonly<Record<ProxyName, ProxyDefinition>> = { nginx, haproxy, caddy };

/** Adds what the template needs to know about this host. Rejects with a UsageError if the proxy is too old. */
export async function inspectHost(options: ProxyOptions): Promise<TemplateOptions> {
  // A TCP load balancer passes on the client's own X-Forwarded-For, and nginx can read only one of the two.
  if (options.trustedProxies.length > 0 && options.proxyProtocolPeers.length > 0)
    throw new UsageError('--proxy-protocol-from and --trusted-proxies are mutually exclusive; set one of them to ""');
  const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ family }) => family === 'IPv6'));
  const proxy = PROXIES[options.name];
  const build = await detectBuild(options.name, proxy);
  const requirements = {
    '--trusted-proxies': options.trustedProxies.length > 0 && proxy.findTrustRequirement?.(build),
    '--proxy-protocol-from': options.proxyProtocolPeers.length > 0 && proxy.findTrustRequirement?.(build),
    '--proxy-log-format json': logsJson(options) && proxy.findJsonLogRequirement?.(build),
  };
  for (const [flag, requirement] of Object.entries(requirements)) {
    if (requirement && build.details !== '')
      throw new UsageError(`${flag} requires ${requirement}; this is ${proxy.label} ${build.version}`);
  }
  return { ...options, hasIpv6, build };
}
