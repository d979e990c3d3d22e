/**
 * The part of Consul's API that finds services: catalog and health, answered from the registered services of all hosts.
 * A request with `?index=` waits for the next change.
 */
import { type Context, Hono } from 'hono';
import { Refusal } from '../api/refusal.ts';
import type { Catalog, Listed } from '../catalog/catalog.ts';
import {
  type CheckView,
  catalogView,
  checkView,
  healthView,
  isPassing,
  nodeCheckViews,
  nodeOf,
  nodeServiceView,
  nodesOf,
  nodeView,
  ordered,
} from './catalog-views.ts';
import type { Fields } from './filter.ts';
import { CATALOG_FIELDS, CHECK_FIELDS, HEALTH_FIELDS, NODE_FIELDS, SERVICE_FIELDS } from './filter-fields.ts';
import { Indexes, type Topic } from './indexes.ts';
import { readBlocking, readFilter, readFlag, refuseConflicts, refuseOtherDatacenter } from './query.ts';
import { consulJson, DATACENTER } from './views.ts';
import { clientGone, Waits } from './waits.ts';

/** Limit on the wait for the first list of services, in milliseconds. */
const LIST_WAIT_MS = 5_000;
/** What Consul says if the last part of a path is empty. */
const MISSING: readonly (readonly [path: string, message: string])[] = [
  ['/catalog/service/', 'Missing service name'],
  ['/catalog/node/', 'Missing node name'],
  ['/health/service/', 'Missing service name'],
  ['/health/checks/', 'Missing service name'],
  ['/health/node/', 'Missing node name'],
  ['/health/state/', 'Missing check state'],
];

type Select = <T extends object>(entries: readonly T[]) => T[];

/** The catalog follows the store from the first request on. */
export function discoveryRoutes(catalog: Catalog, waits = new Waits()): Hono {
  const app = new Hono().basePath('/v1');
  const indexes = new Indexes(catalog);
  const none: readonly Listed[] = [];
  /** `?node-meta=` selects nodes by attributes, which the nodes of Roster do not have. */
  const all = ({ req }: Context): Iterable<Listed> => (req.query('node-meta') === undefined ? catalog.all() : none);
  const named = (context: Context): Listed[] => {
    const name = context.req.param('name');
    const tags = context.req.queries('tag') ?? [];
    if (context.req.query('node-meta') !== undefined) return [];
    return ordered(
      catalog.named(name!, (instance) => instance.name === name && tags.every((tag) => instance.tags.includes(tag))),
    );
  };
  const onNode = (context: Context): Listed[] =>
    ordered(all(context)).filter((instance) => nodeOf(instance) === context.req.param('node'));

  /** Answers with what `find` returns, after waiting for a change of the topic if the client wants that. */
  const answer = async (
    context: Context,
    topic: Topic,
    fields: Fields,
    find: (select: Select) => unknown,
  ): Promise<Response> => {
    refuseConflicts(context);
    const { index, waitMs } = readBlocking(context);
    refuseOtherDatacenter(context);
    const select = readFilter(context, fields);
    const signal = clientGone(context);
    catalog.start();
    await catalog.after(0, LIST_WAIT_MS, signal);
    if (catalog.revision === 0) return context.text('No cluster leader', 500);
    await catalog.demand(context.req.param('name'));
    if (index > 0) {
      await waits.during(async () => {
        const endMs = performance.now() + waitMs;
        if (index > indexes.of(topic)) await catalog.reach(index, Math.min(waitMs, LIST_WAIT_MS), signal);
        await indexes.after(topic, index, endMs - performance.now(), signal);
      });
    }
    const changed = indexes.of(topic);
    const { stale, cached } = context.req.query();
    // A client that has its index from another agent must not see a lower one, unless the store is another one, too.
    context.header('x-consul-index', String(index > changed && index <= catalog.revision ? index : changed));
    context.header('x-consul-knownleader', 'true');
    context.header('x-consul-lastcontact', '0');
    context.header('x-consul-effective-consistency', stale === undefined ? 'leader' : 'stale');
    if (cached !== undefined) {
      context.header('x-cache', 'HIT');
      context.header('age', '0');
    }
    return consulJson(context, find(select));
  };
  const ofService = ({ req }: Context): Topic => `service/${req.param('name')!}`;

  app.onError((error, context) => {
    if (error instanceof Refusal) return context.text(error.message, error.status);
    throw error;
  });
  for (const [path, message] of MISSING) app.get(path, (context) => context.text(message, 400));

  app.get('/catalog/datacenters', (context) => consulJson(context, [DATACENTER]));
  app.get('/catalog/services', (context) =>
    answer(context, 'registrations', CATALOG_FIELDS, (select) => {
      const tags = new Map<string, Set<string>>();
      for (const { ServiceName: name, ServiceTags: own } of select([...all(context)].map(catalogView))) {
        const known = tags.get(name) ?? new Set();
        tags.set(name, known);
        for (const tag of own) known.add(tag);
      }
      return Object.fromEntries([...tags].map(([name, known]) => [name, [...known]]));
    }),
  );
  app.get('/catalog/service/:name', (context) =>
    answer(context, ofService(context), CATALOG_FIELDS, (select) => select(named(context).map(catalogView))),
  );
  app.get('/catalog/nodes', (context) =>
    answer(context, 'registrations', NODE_FIELDS, (select) => select(nodesOf(all(context)).map(nodeView))),
  );
  app.get('/catalog/node/:node', (context) =>
    answer(context, 'everything', SERVICE_FIELDS, (select) => {
      const found = onNode(context);
      if (found.length === 0) return null;
      const services = select(found.map(nodeServiceView));
      return { Node: nodeView(found[0]!), Services: Object.fromEntries(services.map((one) => [one.ID, one])) };
    }),
  );

  app.get('/health/service/:name', (context) => {
    const passing = readFlag(context, 'passing');
    return answer(context, ofService(context), HEALTH_FIELDS, (select) =>
      select(
        named(context)
          .filter((instance) => !passing || isPassing(instance))
          .map(healthView),
      ),
    );
  });
  app.get('/health/checks/:name', (context) =>
    answer(context, ofService(context), CHECK_FIELDS, (select) => select(named(context).map(checkView))),
  );
  app.get('/health/node/:node', (context) =>
    answer(context, 'everything', CHECK_FIELDS, (select) => select(checksOf(onNode(context)))),
  );
  app.get('/health/state/:state', (context) =>
    answer(context, 'everything', CHECK_FIELDS, (select) => {
      const state = context.req.param('state');
      return select(checksOf(all(context)).filter(({ Status }) => state === 'any' || state === Status));
    }),
  );
  // Roster has no service mesh, so no service has a proxy.
  for (const path of ['/catalog/connect/:name', '/health/connect/:name']) {
    app.get(path, (context) => answer(context, ofService(context), HEALTH_FIELDS, () => []));
  }
  return app;
}

/** The checks of the nodes, and those of their services. */
function checksOf(instances: Iterable<Listed>): CheckView[] {
  const services = ordered(instances);
  return [...nodesOf(services).flatMap(nodeCheckViews), ...services.map(checkView)];
}
