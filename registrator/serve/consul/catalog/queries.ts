/** The query behind each catalog and health endpoint. */

import { type CatalogNode, resolveNodeName } from '../../../../model/fleet/catalog-node.ts';
import {
  type ConsulEntry,
  isPassing,
  listServerInstances,
  SERVER_SERVICE,
  sortBy,
  sortEntries,
} from '../../../../model/fleet/consul-entries.ts';
import {
  type CheckView,
  sortChecks,
  toCatalogView,
  toHealthView,
  toNodeCheckViews,
  toNodeView,
  toServiceCheckViews,
  toServiceView,
} from '../../../../model/fleet/consul-views.ts';
import type { Instance } from '../../../../model/services/instance.ts';
import type { Catalog } from '../../../catalog/catalog.ts';
import type { NodeDirectory } from '../../../catalog/nodes.ts';
import { CATALOG_FIELDS, CHECK_FIELDS, HEALTH_FIELDS, NODE_FIELDS, SERVICE_FIELDS } from '../filter/fields.ts';
import type { FilterFields } from '../filter/filter.ts';
import type { TopicIndexes } from './indexes.ts';
import type { CatalogResult } from './serialize.ts';
import type { EntryResult } from './serialize-entries.ts';
import type { ServicesResult } from './serialize-services.ts';
import { nodeTopic, serviceTopic, stateTopic, type Topic } from './topics.ts';

export interface CatalogQuery {
  readonly catalog: Catalog;
  readonly nodes: NodeDirectory;
  readonly datacenter: string;
  /** The index of the query's topic. */
  readonly index: number;
  readonly indexes: TopicIndexes;
  /** The last segment of the path. */
  readonly subject: string;
  /** The spellings of the service name that the caller may read. */
  readonly services: readonly string[];
  readonly tags: readonly string[];
  readonly nodeMeta: readonly (readonly [key: string, value: string])[];
  readonly onlyPassing: boolean;
}

export interface CatalogEndpoint {
  /** The path parameter, as named in Consul's "Missing ..." error. */
  readonly subject?: 'service name' | 'node name' | 'check state';
  readonly fields: FilterFields;
  readonly supportsPassing?: true;
  topic(subject: string): Topic;
  /** Takes a snapshot, from which the rows may be computed later. */
  read(query: CatalogQuery): CatalogResult | EntryResult | ServicesResult;
}

const BY_SERVICE = { subject: 'service name', topic: serviceTopic } as const;
const BY_NODE = { subject: 'node name', topic: nodeTopic } as const;
/** Roster has no service mesh, so no service has a proxy. */
const CONNECT_ENDPOINT: CatalogEndpoint = { ...BY_SERVICE, fields: HEALTH_FIELDS, read: () => ({ rows: [] }) };

export const ENDPOINTS: Readonly<Record<string, CatalogEndpoint>> = {
  '/catalog/services': { topic: () => 'registrations', fields: CATALOG_FIELDS, read: readServices },
  '/catalog/service': { ...BY_SERVICE, fields: CATALOG_FIELDS, read: readService },
  '/catalog/nodes': { topic: () => 'nodes', fields: NODE_FIELDS, read: readNodes },
  '/catalog/node': { ...BY_NODE, fields: SERVICE_FIELDS, read: readNode },
  '/catalog/node-services': { ...BY_NODE, fields: SERVICE_FIELDS, read: readNodeServices },
  '/catalog/connect': CONNECT_ENDPOINT,
  '/health/service': { ...BY_SERVICE, fields: HEALTH_FIELDS, supportsPassing: true, read: readServiceHealth },
  '/health/checks': { ...BY_SERVICE, fields: CHECK_FIELDS, read: readServiceChecks },
  '/health/node': { ...BY_NODE, fields: CHECK_FIELDS, read: readNodeChecks },
  '/health/state': { subject: 'check state', topic: stateTopic, fields: CHECK_FIELDS, read: readChecksInState },
  '/health/connect': CONNECT_ENDPOINT,
};

function readServices(query: CatalogQuery): ServicesResult {
  const { catalog, indexes, nodeMeta, datacenter } = query;
  const toRows = (entry: ConsulEntry) => (hasMeta(entry.node, nodeMeta) ? [toCatalogView(entry, datacenter)] : []);
  return {
    names: [...new Set([SERVER_SERVICE, ...catalog.listNames()])],
    readIndex: (name) => indexes.get(serviceTopic(name)),
    readRows: (name) => lazyFlatMap(selectEntries({ ...query, services: [name], tags: [], nodeMeta: [] }), toRows),
  };
}

function readService(query: CatalogQuery): EntryResult {
  return { entries: selectEntries(query), toRow: (entry) => toCatalogView(entry, query.datacenter) };
}

function readServiceHealth(query: CatalogQuery): EntryResult {
  const { onlyPassing, datacenter } = query;
  const toRow = (entry: ConsulEntry) =>
    onlyPassing && !isPassing(entry) ? undefined : toHealthView(entry, datacenter);
  return { entries: selectEntries(query), toRow };
}

function readServiceChecks(query: CatalogQuery): CatalogResult {
  return { rows: sortChecks(selectEntries(query).flatMap(toServiceCheckViews)) };
}

function readNodes(query: CatalogQuery): CatalogResult {
  return { rows: lazyFlatMap(selectNodes(query), (node) => [toNodeView(node, query.datacenter)]) };
}

function readNodeServices(query: CatalogQuery) {
  const node = query.nodes.get(query.subject);
  return {
    rows: lazyFlatMap(node ? sortEntries(listEntries(query, node)) : [], ({ instance }) => [toServiceView(instance)]),
    assemble: (Services: object) =>
      node ? { Node: toNodeView(node, query.datacenter), Services } : { Node: null, Services: null },
  };
}

function readNode(query: CatalogQuery): CatalogResult<{ ID: string }> {
  if (query.nodes.get(query.subject) === undefined) return { rows: [], assemble: () => null };
  const { rows, assemble } = readNodeServices(query);
  return { rows, assemble: (services) => assemble(Object.fromEntries(services.map((each) => [each.ID, each]))) };
}

function readNodeChecks(query: CatalogQuery): CatalogResult {
  const node = query.nodes.get(query.subject);
  return { rows: node ? listChecks(node, listEntries(query, node)) : [] };
}

function readChecksInState(query: CatalogQuery): CatalogResult {
  const groups = selectNodes(query).map((node) => ({ node, entries: listEntries(query, node) }));
  const matchesState = ({ Status }: CheckView): boolean => query.subject === 'any' || query.subject === Status;
  // Consul's Go watch package, which Traefik uses, ignores unchanged bodies. Instances without checks have no rows, so
  // stamp the index to change the body.
  const stamp = (check: CheckView): CheckView =>
    query.subject === 'any' && check.CheckID === 'serfHealth' ? { ...check, ModifyIndex: query.index } : check;
  return { rows: lazyFlatMap(groups, ({ node, entries }) => listChecks(node, entries, matchesState).map(stamp)) };
}

function listChecks(
  node: CatalogNode,
  entries: ConsulEntry[],
  predicate = (_check: CheckView) => true,
): readonly CheckView[] {
  return sortChecks([...toNodeCheckViews(node), ...entries.flatMap(toServiceCheckViews)].filter(predicate));
}

function listEntries({ nodes }: CatalogQuery, node: CatalogNode): ConsulEntry[] {
  return [...nodes.listInstances(node), ...listServerInstances(node)].map((instance) => ({ node, instance }));
}

function selectNodes({ nodes, nodeMeta }: CatalogQuery): readonly CatalogNode[] {
  const found = nodes.listAll().filter((node) => hasMeta(node, nodeMeta));
  return sortBy(found, ({ name }) => name);
}

function hasMeta({ meta }: CatalogNode, wanted: CatalogQuery['nodeMeta']): boolean {
  return wanted.every(([key, value]) => meta[key] === value);
}

function selectEntries({ catalog, nodes, services, tags, nodeMeta }: CatalogQuery): readonly ConsulEntry[] {
  const matches = (instance: Instance): boolean =>
    tags.every((tag) => instance.tags.some((own) => own.toLowerCase() === tag.toLowerCase())) &&
    nodeMeta.every(([key, value]) => nodes.get(resolveNodeName(instance))?.meta[key] === value);
  const servers = services.includes(SERVER_SERVICE) ? nodes.listAll().flatMap(listServerInstances).filter(matches) : [];
  const instances = servers.concat(...services.map((name) => catalog.instancesOf(name, matches)));
  return sortEntries(instances.map((instance) => ({ node: nodes.resolveNode(instance), instance })));
}

/** A lazy `flatMap`. */
function* lazyFlatMap<T, U>(items: Iterable<T>, toRows: (item: T) => readonly U[]): Iterable<U> {
  for (const item of items) yield* toRows(item);
}
