/** Compares two HAProxy configurations and finds the runtime server changes that are equivalent to a reload. */
import { differsInSetting, type HaproxyBackend, parseConfiguration } from './config.ts';
import { canBeAdded, type HaproxyServer, haveSameAddress, haveSameOptions } from './server.ts';

export interface ServerChange {
  readonly kind: 'add' | 'move' | 'weigh' | 'remove';
  readonly backend: HaproxyBackend;
  /** `backend/server` */
  readonly id: string;
  /** The new state, or the last state of a removed server. */
  readonly server: HaproxyServer;
}

const SETTING_CHANGED = 'a setting changed, or a server with unsupported settings';

/** Returns the changes, or the reason why HAProxy needs a reload. */
export function planChanges(before: string, after: string): ServerChange[] | string {
  if (differsInSetting(before, after)) return SETTING_CHANGED;
  const [old, desired] = [parseConfiguration(before), parseConfiguration(after)];
  if (old === undefined || desired === undefined) return 'the file uses syntax that runtime updates do not support';
  if (old.structure !== desired.structure) return SETTING_CHANGED;
  const changes: ServerChange[] = [];
  for (const [name, backend] of desired.backends) {
    const planned = planBackend(old.backends.get(name)!, backend);
    if (typeof planned === 'string') return planned;
    for (const change of planned) changes.push(change);
  }
  return changes;
}

function planBackend(old: HaproxyBackend, desired: HaproxyBackend): ServerChange[] | string {
  const backend = desired.name;
  if (!keepsBackupOrder(old, desired)) return `the order of the backups in ${backend} changed`;
  const changes: ServerChange[] = [];
  const plan = (kind: ServerChange['kind'], name: string, server: HaproxyServer) =>
    changes.push({ kind, backend: desired, id: `${backend}/${name}`, server });
  for (const [name, server] of desired.servers) {
    const existing = old.servers.get(name);
    if (existing === undefined) {
      if (!canBeAdded(server)) return `${backend}/${name} has options that cannot be set at runtime`;
      // HAProxy 2.6 starts balancing to such a server once a request is pinned to it, and crashes after the server is
      // deleted.
      if (desired.algorithm === 'leastconn' && Number(server.weight) === 0) return `${backend}/${name} has weight 0`;
      plan('add', name, server);
      continue;
    }
    if (!haveSameOptions(existing, server)) return `the options of ${backend}/${name} changed`;
    const [isMoved, isReweighted] = [!haveSameAddress(existing, server), existing.weight !== server.weight];
    // An agent check's last result would survive a move, and its percentages are relative to the weight at load time.
    if ((isMoved || isReweighted) && server.options.has('agent-check')) return `${backend}/${name} has an agent check`;
    // A server that was down would warm up at its new address.
    if (isMoved && server.options.has('slowstart')) return `${backend}/${name} has a slow start`;
    if (isMoved) plan('move', name, server);
    if (isReweighted) plan('weigh', name, server);
  }
  for (const [name, server] of old.servers) if (!desired.servers.has(name)) plan('remove', name, server);
  return changes;
}

/**
 * The runtime API cannot set a server's position, so only removals are possible when there are several ranked backups.
 */
function keepsBackupOrder(old: HaproxyBackend, { rankedBackups }: HaproxyBackend): boolean {
  if (rankedBackups.length <= 1) return true;
  const desired = new Set(rankedBackups);
  const kept = old.rankedBackups.filter((name) => desired.has(name));
  return rankedBackups.every((name, index) => kept[index] === name);
}
