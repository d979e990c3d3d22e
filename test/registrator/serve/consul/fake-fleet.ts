/** Serves the catalog routes from an in-memory store that delivers each write to its watchers before returning. */
import { setImmediate } from 'node:timers/promises';
import type { CatalogStorage } from '../../../../client/catalog/catalog-storage.ts';
import type { WatchItem } from '../../../../client/kv/api.ts';
import type { MirrorClient } from '../../../../client/mirror/mirror.ts';
import { rosterError } from '../../../../core/errors.ts';
import { utf8ToByteString } from '../../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { EventType, ResponseHeader } from '../../../../core/wire/messages.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { NODES_PREFIX } from '../../../../model/fleet/node-record.ts';
import { Catalog } from '../../../../registrator/catalog/catalog.ts';
import { LocalNode } from '../../../../registrator/catalog/local-node.ts';
import { NodeDirectory } from '../../../../registrator/catalog/nodes.ts';
import { createCatalogRoutes } from '../../../../registrator/serve/consul/catalog/routes.ts';
import { BlockingQueryLimiter } from '../../../../registrator/serve/consul/protocol/blocking-query-limiter.ts';

export const LEASE = 7n;
/** Omitting the value deletes the key. */
export type Write = readonly [key: string, value?: unknown];

export const agentRecord = (node: string, details: object): Write => [
  `${NODES_PREFIX}${node}/agent`,
  { role: 'agent', version: '0.5.0', details },
];
export const livenessRecord = (node: string, isAlive: boolean): Write => [
  `${NODES_PREFIX}${node}/agent/alive`,
  isAlive ? 1 : undefined,
];

export interface FleetOptions {
  readonly canReadNodes?: boolean;
  readonly isReachable?: boolean;
  readonly storage?: CatalogStorage;
}

export async function startFakeFleet({ canReadNodes = true, isReachable = true, storage }: FleetOptions = {}) {
  let revision = 1;
  const watches = new Map<string, (item?: WatchItem) => void>();
  const client: MirrorClient = {
    async range() {
      if (!isReachable) throw rosterError('NoLeader');
      return { header: { ...createDefaultMessage(ResponseHeader), revision }, kvs: [], more: false, count: 0 };
    },
    async *watch(key, { signal } = {}) {
      const prefix = Buffer.from(key as Uint8Array).toString();
      signal?.addEventListener('abort', () => watches.get(prefix)?.());
      while (!signal?.aborted) {
        const item = await new Promise<WatchItem | undefined>((resolve) => watches.set(prefix, resolve));
        if (item !== undefined) yield item;
      }
    },
  };
  const denyingClient = { ...client, range: () => Promise.reject(rosterError('PermissionDenied')) };
  const catalog = new Catalog(client, '/catalog/', silentLogger, { hold: { probe: false, storage } });
  const local = new LocalNode('self', { meta: { rack: 'a' }, isServer: true }, () => '10.0.0.1');
  const nodes = new NodeDirectory(catalog, { client: canReadNodes ? client : denyingClient, local });
  const app = createCatalogRoutes({
    catalog,
    nodes,
    waits: new BlockingQueryLimiter(),
    callers: { checkLocal: async () => {} },
  });
  await nodes.waitUntilReady(60_000);
  await setImmediate();
  return {
    catalog,
    local,
    async write(...writes: Write[]) {
      revision++;
      const stored = { lease: LEASE, create_revision: 1, mod_revision: revision, version: 1 };
      const allEvents = writes.map(([key, value]) => ({
        type: value === undefined ? EventType.values.DELETE : EventType.values.PUT,
        kv: {
          key: utf8ToByteString(key),
          value: Buffer.from(typeof value === 'string' ? value : (JSON.stringify(value) ?? '')),
          ...stored,
        },
      }));
      for (const [prefix, deliver] of watches) {
        const events = allEvents.filter(({ kv }) => kv.key.startsWith(prefix));
        if (events.length > 0) deliver({ kind: 'events', revision, events });
      }
      await setImmediate();
    },
    async get(path: string, signal: AbortSignal | null = null) {
      const response = await app.request(`/v1/${path}`, { signal });
      const [text, { headers }] = [await response.text(), response];
      return { index: Number(headers.get('x-consul-index')), headers, text, body: response.ok && JSON.parse(text) };
    },
    close: async () => {
      await Promise.all([catalog.close(), nodes.close()]);
    },
  };
}
