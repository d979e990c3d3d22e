/** The proxy versions under test. ROSTER_PROXY_BUILDS selects some by name, such as `nginx,caddy-newest`. */
import { spawnSync } from 'node:child_process';
import type { ProxyName } from '../../../confd/proxies/proxies.ts';
import { findPeer, type Peer } from '../../support/peers.ts';
import { byTier } from '../../support/tier.ts';

const PROXIES_BY_BUILD = {
  nginx: 'nginx',
  haproxy: 'haproxy',
  caddy: 'caddy',
  'nginx-resolve': 'nginx',
  'caddy-newest': 'caddy',
  'haproxy-dynamic': 'haproxy',
  'nginx-oldest': 'nginx',
  'haproxy-oldest': 'haproxy',
  'haproxy-newest': 'haproxy',
} as const satisfies Partial<Record<Peer, ProxyName>>;
type BuildName = keyof typeof PROXIES_BY_BUILD;

const ALL_BUILDS = Object.keys(PROXIES_BY_BUILD) as BuildName[];
export const DEBIAN_BUILDS: readonly BuildName[] = ['nginx', 'haproxy', 'caddy'];

export interface Build {
  readonly proxy: ProxyName;
  /** Undefined if the build is not installed. */
  readonly program: string | undefined;
}

/** Returns cases for `describe.each`. The soak tier tests every build. */
export function selectBuilds(ci: readonly BuildName[]): [BuildName, Build][] {
  const requested = process.env.ROSTER_PROXY_BUILDS;
  return (requested ? requested.split(',') : byTier({ ci, soak: ALL_BUILDS })).map((name) => {
    const peer = ALL_BUILDS.find((each) => each === name);
    if (peer === undefined) throw new Error(`ROSTER_PROXY_BUILDS: "${name}" is not one of ${ALL_BUILDS.join(', ')}`);
    return [peer, { proxy: PROXIES_BY_BUILD[peer], program: findPeer(peer) }];
  });
}

const versionOutputs = new Map<string, string>();

export function isBefore({ proxy, program }: Build, name: ProxyName, version: string): boolean {
  if (proxy !== name || program === undefined) return false;
  const flag = name === 'caddy' ? 'version' : '-v';
  const output = versionOutputs.get(program) ?? spawnSync(program, [flag], { encoding: 'utf8' }).stdout;
  versionOutputs.set(program, output);
  const [actual] = /\d+\.\d+\.\d+/.exec(output)!;
  return actual.localeCompare(version, 'en', { numeric: true }) < 0;
}
