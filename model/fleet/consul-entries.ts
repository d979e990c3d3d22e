/**
 * Presents the catalog as Consul does: instances paired with their nodes, the `serfHealth` check, and the `consul`
 * service.
 */

import { compareCodeUnits } from '../grouping.ts';
import type { CatalogInstance } from '../holds/tracked-instance.ts';
import type { CheckResult } from '../services/check-result.ts';
import { computeConsulStatus, resolveConsulId } from '../services/consul-view.ts';
import type { CatalogNode } from './catalog-node.ts';

export const SERVER_SERVICE = 'consul';
/** Consul's RPC port. Clients only display it. */
export const SERVER_PORT = 8300;

export interface ConsulEntry {
  readonly node: CatalogNode;
  readonly instance: CatalogInstance;
}

const SERF = { id: 'serfHealth', name: 'Serf Health Status', notes: '', type: '' };
const SERF_PASSING: CheckResult = { ...SERF, status: 'passing', output: 'Agent alive and reachable' };
const SERF_HELD: CheckResult = { ...SERF, status: 'passing', output: 'Agent unreachable; its instances are held' };
const SERF_CRITICAL: CheckResult = { ...SERF, status: 'critical', output: 'Agent not live or unreachable' };

/**
 * Clients drop all instances on a node whose `serfHealth` is critical, so the check is reported as passing during a
 * hold.
 */
export function listSerfChecks(
  { isExternal, isAlive, isHeld }: CatalogNode,
  instance?: CatalogInstance,
): CheckResult[] {
  if (isExternal) return [];
  if (isAlive) return [SERF_PASSING];
  return [isHeld || instance?.held ? SERF_HELD : SERF_CRITICAL];
}

export function isPassing({ node, instance }: ConsulEntry): boolean {
  return computeConsulStatus(instance) === 'passing' && !listSerfChecks(node, instance).includes(SERF_CRITICAL);
}

/** Returns the node's instance of {@link SERVER_SERVICE}, if it has one. */
export function listServerInstances({ isServer, name, address, checks, created }: CatalogNode): CatalogInstance[] {
  if (!isServer) return [];
  const instance: CatalogInstance = {
    name: SERVER_SERVICE,
    id: SERVER_SERVICE,
    node: name,
    ip: address,
    port: SERVER_PORT,
    protocol: 'tcp',
    state: checks.some(({ status }) => status === 'critical') ? 'failing' : 'up',
    weight: 1,
    tags: [],
    attrs: {},
    addresses: {},
    host: { state: 'up', checks },
    consul: { id: SERVER_SERVICE, meta: {}, warningWeight: 1, checks: [] },
    created,
    modified: created,
  };
  return [instance];
}

/** Sorts case-insensitively, as Consul does. */
export function sortBy<T>(items: readonly T[], toKey: (item: T) => string): readonly T[] {
  if (items.length < 2) return items;
  return items
    .map((item) => ({ item, key: toKey(item).toLowerCase() }))
    .sort((a, b) => compareCodeUnits(a.key, b.key) || compareCodeUnits(toKey(a.item), toKey(b.item)))
    .map(({ item }) => item);
}

export const sortEntries = (entries: readonly ConsulEntry[]): readonly ConsulEntry[] =>
  sortBy(entries, ({ node, instance }) => `${node.name}\0${resolveConsulId(instance)}\0${instance.name}`);
