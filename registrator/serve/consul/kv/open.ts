/** Serves the Consul KV API, including sessions, locks and transactions, from the keys under a store prefix. */
import { Hono } from 'hono';
import type { Client } from '../../../../client/etcd/client.ts';
import type { Readers } from '../../../../client/mirror/report.ts';
import type { Logger } from '../../../../lib/log/log.ts';
import { normalizePrefix } from '../../../../model/services/layout.ts';
import type { CallerCache } from '../access/callers.ts';
import type { LocalChecks } from '../agent/local-checks.ts';
import type { BlockingQueryLimiter } from '../protocol/blocking-query-limiter.ts';
import { ChangeTracker } from './changes.ts';
import { SESSIONS_ROOT } from './entry.ts';
import { createInvalidRecordLogger } from './invalid-records.ts';
import { KvAccess } from './kv-access.ts';
import { createKvRoutes } from './kv-routes.ts';
import { createSessionRoutes } from './session-routes.ts';
import { Sessions } from './sessions.ts';
import { ConsulKvStore } from './store.ts';
import { createTxnRoute } from './txn-route.ts';

export interface KvOptions {
  /** The store prefix that maps to `kv/`, such as `/config`. */
  readonly prefix: string;
  /** This agent's node name, which identifies its sessions to other agents. */
  readonly node: string;
  readonly log: Logger;
  readonly waits: BlockingQueryLimiter;
  readonly callers: CallerCache;
  /** Whether requests without a token can write. */
  readonly allowAnonymousWrites: boolean;
  /** If omitted, sessions can depend only on `serfHealth`. */
  readonly checks?: LocalChecks | undefined;
}

export interface OpenedKv {
  readonly routes: Hono;
  readers(): Readers;
  close(): Promise<void>;
}

export function openKv(client: Client, options: KvOptions): OpenedKv {
  const { prefix, node, log, waits, callers, allowAnonymousWrites, checks } = options;
  const root = `${normalizePrefix(prefix)}/`;
  const onDamaged = createInvalidRecordLogger(log);
  const store = new ConsulKvStore(client, onDamaged);
  const access = new KvAccess(callers, allowAnonymousWrites);
  const sessions = new Sessions(client, store, { node, log, onDamaged, checks });
  const changes = new ChangeTracker(client, root, 'consul-kv', log);
  const sessionChanges = new ChangeTracker(client, SESSIONS_ROOT, 'consul-sessions', log);
  const deps = { root, store, sessions, access, waits, changes, sessionChanges };
  const routes = new Hono();
  // Fail fast: a lock holder retries a failed query before giving up, and its session could expire if each retry
  // blocked.
  routes.on('GET', ['/v1/kv/*', '/v1/session/*'], async (context, next) =>
    deps.changes.isQuorumLost || deps.sessionChanges.isQuorumLost ? context.text('No cluster leader', 500) : next(),
  );
  routes.route('/', createKvRoutes(deps)).route('/', createTxnRoute(deps)).route('/', createSessionRoutes(deps));
  const close = async (): Promise<void> => {
    await Promise.all([sessions.close(), deps.changes.close(), deps.sessionChanges.close()]);
  };
  const readers = (): Readers => ({
    'consul-kv': changes.freshness,
    'consul-sessions': sessionChanges.freshness,
    'consul-locks': sessions.freshness,
  });
  return { routes, readers, close };
}
