/** The supported proxies, for `roster init renderer --proxy` and `roster confd --proxy`. */
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { setUpCaddy } from './caddy.ts';
import { setUpHaproxy } from './haproxy.ts';
import { setUpNginx } from './nginx.ts';
import { type ProxyOptions, type ProxySetup, TEMPLATE_NAME } from './setup.ts';

export const PROXY_NAMES = ['nginx', 'haproxy', 'caddy'] as const;
export type ProxyName = (typeof PROXY_NAMES)[number];

const SETUPS = { nginx: setUpNginx, haproxy: setUpHaproxy, caddy: setUpCaddy };

export function setUpProxy(name: ProxyName, options: ProxyOptions): ProxySetup {
  return SETUPS[name](options);
}

/** The template comes first, so that a running renderer never sees the resource without it. */
export function listSetupFiles({ resource, template }: ProxySetup, confDir: string): [path: string, text: string][] {
  return [
    [join(confDir, 'templates', TEMPLATE_NAME), template],
    [join(confDir, 'conf.d', 'routes.toml'), resource],
  ];
}

/** A proxy that is told to listen on IPv6 does not start without it. */
export function hasIpv6(): boolean {
  return Object.values(networkInterfaces()).some((addresses) => addresses?.some(({ family }) => family === 'IPv6'));
}
