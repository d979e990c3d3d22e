/** The files that `roster init renderer --proxy` of version 0.4.0 wrote on Debian. */
import { readFileSync } from 'node:fs';
import type { ProxyName } from '../../../confd/proxies/proxies.ts';

export const RELEASED_TEMPLATES = ['nginx', 'nginx-ipv6', 'haproxy', 'haproxy-ipv6', 'caddy'] as const;

const read = (name: string): string => readFileSync(new URL(`fixtures/0.4.0/${name}`, import.meta.url), 'utf8');

export const readReleasedResource = (proxy: ProxyName): string => read(`${proxy}.toml`);

/** The fixtures were written with ports 8080 and 8443. */
export function readReleasedTemplate(name: (typeof RELEASED_TEMPLATES)[number], http = 8080, https = 8443): string {
  return read(`${name}.tmpl`).replace(/8080|8443/g, (port) => `${port === '8080' ? http : https}`);
}
