/** The supported proxies, for `roster init renderer --proxy` and `roster confd --proxy`. */
import { networkInterfaces } from 'node:os';
import { caddy } from './caddy/caddy.ts';
import { detectBuild } from './common/build.ts';
import type { ProxyName, ProxyOptions } from './common/settings.ts';
import type { ProxyDefinition, TemplateOptions } from './common/setup.ts';
import { haproxy } from './haproxy/haproxy.ts';
import { nginx } from './nginx/nginx.ts';

export { PROXY_NAMES, type ProxyName } from './common/settings.ts';

export const PROXIES: Readonly<Record<ProxyName, ProxyDefinition>> = { nginx, haproxy, caddy };

/** Adds what the template needs to know about this host. Rejects with a UsageError if the proxy is too old. */
export async function inspectHost(options: ProxyOptions): Promise<TemplateOptions> {
  const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ family }) => family === 'IPv6'));
  return { ...options, hasIpv6, build: await detectBuild(options.name, PROXIES[options.name]) };
}
