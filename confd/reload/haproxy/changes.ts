/** Compares two HAProxy configurations and finds the runtime changes that are equivalent to a reload. */
import { type HaproxyBackend, type HaproxySection, parseSection, splitSections } from './config.ts';
import { parseDynamicBackend } from './dynamic-backends.ts';
import { listTableChanges, omitTableNames, type TableChange } from './live-tables.ts';
import { canBeAdded, type HaproxyServer, haveSameAddress, haveSameOptions } from './server.ts';

export interface ServerChange {
  readonly kind: 'add' | 'move' | 'weigh' | 'remove';
  readonly backend: HaproxyBackend;
  /** `backend/server` */
  readonly id: string;
  /** The new state, or the last state of a removed server. */
  readonly server: HaproxyServer;
}

export interface Update {
  /** Includes the servers of added backends. */
  readonly servers: readonly ServerChange[];
  readonly addedBackends: readonly string[];
  readonly tables: readonly TableChange[];
}

const SETTING_CHANGED = 'a setting changed, or a server with unsupported settings';

/** Returns the update, or the reason why HAProxy needs a reload. */
export function planUpdate(before: string, after: string): Update | string {
  const [old, desired] = [splitSections(omitTableNames(before)), splitSections(omitTableNames(after))];
  if (old === undefined || desired === undefined) return 'the file uses syntax that runtime updates do not support';
  const oldNames = new Set(old.map(({ kind, name }) => (kind === 'backend' ? name : '')));
  const { added = [], kept = [] } = Object.groupBy(desired, ({ kind, name }) =>
    kind === 'backend' && !oldNames.has(name) ? 'added' : 'kept',
  );
  if (old.length !== kept.length) return SETTING_CHANGED;
  const plans: (ServerChange[] | string)[] = added.map(planAddedBackend);
  for (const [at, section] of kept.entries()) {
    if (section.text === old[at]!.text) continue;
    const [earlier, later] = [parseSection(old[at]!), parseSection(section)];
    if (earlier.structure.join('\n') !== later.structure.join('\n')) return SETTING_CHANGED;
    if (earlier.backend && later.backend) plans.push(planBackend(earlier.backend, later.backend));
  }
  return (
    plans.find((plan) => typeof plan === 'string') ?? {
      servers: (plans as ServerChange[][]).flat(),
      addedBackends: added.map(({ name }) => name),
      tables: listTableChanges(before, after),
    }
  );
}

function planAddedBackend(section: HaproxySection): ServerChange[] | string {
  const backend = parseDynamicBackend(section);
  if (backend === undefined) return `the backend ${section.name} cannot be added at runtime`;
  return planBackend({ ...backend, servers: new Map(), rankedBackups: [] }, backend);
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
