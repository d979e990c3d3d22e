/**
 * Node access for one synchronous render, by the rules of the agent's Consul API. Until the node records are loaded,
 * nodes are inferred from their instances, and the render is repeated.
 */

import { excerpt, GoCallError } from '../../lib/go-template/errors.ts';
import { type CatalogNode, DEFAULT_DATACENTER, deriveNode, resolveNodeName } from '../../model/fleet/catalog-node.ts';
import { listServerInstances } from '../../model/fleet/consul-entries.ts';
import { toEntryCheckViews, toNodeIdentityView, toServiceView } from '../../model/fleet/consul-views.ts';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import { groupBy } from '../../model/grouping.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { computeAggregatedStatus } from '../../model/services/consul-view.ts';
import type {
  CatalogEntry,
  CatalogSource,
  NodeView,
  ServiceView,
  TemplateCheck,
} from '../templates/sources/catalog.ts';
import { DATACENTER_KEY, NODE_LIST_KEY, toNodeKey } from './node-catalog.ts';
import { createPermissionError, type ServiceCatalog } from './service-catalog.ts';

/** The parts of the render that reads the nodes. Each call records its dependencies. */
export interface NodeReaderDeps {
  /** Returns the catalog, and whether its node records are loaded. */
  openNodes(): { readonly catalog: ServiceCatalog; readonly isReady: boolean };
  /** Returns the instances of one service, or of all, in any state. */
  listInstances(service?: string): readonly CatalogInstance[];
  /** Called for instances that the template receives. */
  onListed(instances: readonly CatalogInstance[]): void;
  dependOn(key: string): void;
}

type InstancesByNode = ReadonlyMap<string, readonly CatalogInstance[]>;

export class NodeReader implements CatalogSource {
  readonly #deps: NodeReaderDeps;
  /** Keyed by service, or by undefined for all services. */
  readonly #instances = new Map<string | undefined, InstancesByNode>();
  readonly #nodes = new Map<readonly CatalogInstance[], CatalogNode>();

  constructor(deps: NodeReaderDeps) {
    this.#deps = deps;
  }

  toEntry(instance: CatalogInstance): CatalogEntry {
    return new Entry(instance, this);
  }

  /**
   * Returns an instance's node. If there is no record, the node is inferred from that service alone, because the
   * renderer may neither watch nor be allowed to read the others.
   */
  resolveNode(instance: CatalogInstance, needsLiveness: boolean): CatalogNode {
    const name = resolveNodeName(instance);
    if (needsLiveness) this.#deps.dependOn(toNodeKey(name, 'liveness'));
    // An instance that is held only for one of its tags is not in the unfiltered list.
    return this.#derive(name, this.#groupInstances(instance.name).get(name) ?? [instance]);
  }

  readDatacenter(): string {
    const { datacenters } = this.#requireRecords(DATACENTER_KEY, 'cannot read the datacenter')?.nodes.known ?? {};
    return datacenters?.[0] ?? DEFAULT_DATACENTER;
  }

  assertDatacenter(name: string): void {
    // The default always works. Otherwise, upgrading or naming the first agent would freeze the files that use it.
    if (name === DEFAULT_DATACENTER) return;
    const { catalog, isReady } = this.#deps.openNodes();
    this.#deps.dependOn(DATACENTER_KEY);
    if (!isReady || [DEFAULT_DATACENTER, ...catalog.nodes.known.datacenters].includes(name.toLowerCase())) return;
    // Throws a more useful error if the records are unreadable.
    const datacenter = this.readDatacenter();
    throw new GoCallError(
      `other datacenters are not supported, and no agent reports --datacenter ${excerpt(name)}; ` +
        `remove the @ suffix or use @${datacenter}`,
    );
  }

  findNode(query: string): NodeView | undefined {
    const catalog = this.#requireRecords(DATACENTER_KEY, 'cannot read the node');
    if (catalog === undefined) return undefined;
    const name = query || catalog.nodeName;
    const { known } = catalog.nodes;
    // The common case needs no watch on all services.
    if (known.isRecorded(name) && known.get(name)?.agent?.details.address !== undefined)
      return toNodeIdentityView(this.#derive(name, []));
    const names = this.#listNames();
    const [variant] = names.filter((other) => other.toLowerCase() === name.toLowerCase()).sort();
    const found = names.includes(name) ? name : variant;
    return found === undefined ? undefined : toNodeIdentityView(this.#deriveFromAll(found));
  }

  listNodes(): NodeView[] {
    return this.#listNames().map((name) => toNodeIdentityView(this.#deriveFromAll(name)));
  }

  listNodeServices(name: string): ServiceView[] {
    const { catalog } = this.#deps.openNodes();
    const instances = this.#groupInstances().get(name) ?? [];
    for (const { name: service } of instances) {
      const error = catalog.findDetailsError(service);
      if (error !== undefined) throw error;
    }
    this.#deps.onListed(instances);
    return [...instances, ...listServerInstances(this.#deriveFromAll(name))].map(toServiceView);
  }

  /** For results that cannot be inferred from instances. Returns undefined until the records are loaded. */
  #requireRecords(key: string, problem: string): ServiceCatalog | undefined {
    const { catalog, isReady } = this.#deps.openNodes();
    this.#deps.dependOn(key);
    if (catalog.nodes.isDenied) throw createPermissionError(NODES_PREFIX, problem);
    return isReady ? catalog : undefined;
  }

  #listNames(): string[] {
    const recorded = this.#requireRecords(NODE_LIST_KEY, 'cannot list the nodes')?.nodes.known.listRecorded() ?? [];
    return [...new Set([...recorded, ...this.#groupInstances().keys()])];
  }

  #deriveFromAll(name: string): CatalogNode {
    return this.#derive(name, this.#groupInstances().get(name) ?? []);
  }

  #derive(name: string, instances: readonly CatalogInstance[]): CatalogNode {
    let node = this.#nodes.get(instances);
    if (node !== undefined) return node;
    const { catalog } = this.#deps.openNodes();
    this.#deps.dependOn(toNodeKey(name, 'details'));
    const isLeased = (instance: CatalogInstance): boolean => catalog.isLeased(instance);
    node = deriveNode(name, { ...catalog.nodes.known.get(name), instances, isLeased }, 0);
    this.#nodes.set(instances, node);
    return node;
  }

  #groupInstances(service?: string): InstancesByNode {
    let groups = this.#instances.get(service);
    if (groups === undefined) {
      groups = groupBy(this.#deps.listInstances(service), resolveNodeName);
      this.#instances.set(service, groups);
    }
    return groups;
  }
}

class Entry implements CatalogEntry {
  readonly #instance: CatalogInstance;
  readonly #reader: NodeReader;

  constructor(instance: CatalogInstance, reader: NodeReader) {
    this.#instance = instance;
    this.#reader = reader;
  }

  readService(): ServiceView {
    return toServiceView(this.#instance);
  }

  readStatus(): string {
    return computeAggregatedStatus(this.#instance);
  }

  readNode(): NodeView {
    return toNodeIdentityView(this.#reader.resolveNode(this.#instance, false));
  }

  readChecks(): TemplateCheck[] {
    return toEntryCheckViews({ node: this.#reader.resolveNode(this.#instance, true), instance: this.#instance });
  }
}
