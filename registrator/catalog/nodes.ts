/** Indexes the catalog's nodes and their instances. Works even without read permission on the node records. */
import { isDeepStrictEqual } from 'node:util';
import { NodeRecords } from '../../client/catalog/node-records.ts';
import { DENIED_RETRY_MS } from '../../client/kv/denial.ts';
import { prefixRange } from '../../client/kv/key.ts';
import { type MirrorClient, mirror } from '../../client/mirror/mirror.ts';
import { SetIndex } from '../../core/util/set-index.ts';
import { Notifier } from '../../lib/async/notifier.ts';
import { type Logger, silentLogger } from '../../lib/log/log.ts';
import {
  type CatalogNode,
  computeNodeHealth,
  deriveNode,
  identifyNode,
  type NodeFacts,
  type NodeHealth,
  type NodeIdentity,
  resolveNodeName,
} from '../../model/fleet/catalog-node.ts';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import type { InstanceChange, SettleResult } from '../../model/holds/catalog-state.ts';
import type { Catalog, ListedInstance } from './catalog.ts';
import type { LocalNode } from './local-node.ts';
import { SparseIndex } from './sparse-index.ts';

/** How long the first responses wait for the node records. */
const RECORDS_WAIT_MS = 2_000;
const NO_META: CatalogNode['meta'] = {};
const NO_CHECKS: CatalogNode['checks'] = [];

export interface NodeChange {
  readonly before: CatalogNode | undefined;
  readonly after: CatalogNode | undefined;
  readonly isHealthOnly: boolean;
}

export interface DirectoryChange {
  readonly nodes: readonly NodeChange[];
  /** Includes held instances that were added to or dropped from a list. */
  readonly instances: readonly InstanceChange[];
  /**
   * Services whose filtered lists may also have changed, because held instances are selected separately for each
   * filter.
   */
  readonly holding: readonly string[];
}

export interface NodeSources {
  /** Client for reading the node records. */
  readonly client?: MirrorClient | undefined;
  readonly local?: LocalNode;
  readonly log?: Logger;
}

export class NodeDirectory {
  readonly #catalog: Catalog;
  readonly #sources: NodeSources;
  readonly #records = new NodeRecords();
  readonly #nodes = new Map<string, CatalogNode>();
  /** The node names that are not lowercase, keyed by their lowercase form. */
  readonly #namesByLowercase = new SparseIndex<string>();
  readonly #instances = new SparseIndex<ListedInstance>();
  /** Held instances in the unfiltered list, keyed by service. */
  readonly #heldInstances = new SetIndex<ListedInstance>();
  /** Services with a held instance under any filter. */
  readonly #servicesWithHolds = new Set<string>();
  readonly #listeners: ((change: DirectoryChange) => void)[] = [];
  readonly #progressNotifier = new Notifier();
  readonly #stop = new AbortController();
  #runLoop: Promise<void> | undefined;
  #recordsRevision = 0;
  #isReady = false;

  constructor(catalog: Catalog, sources: NodeSources = {}) {
    this.#catalog = catalog;
    this.#sources = sources;
  }

  /** Whether the catalog has synced and the node records have loaded, been denied or timed out. */
  get isReady(): boolean {
    return this.#isReady;
  }

  get revision(): number {
    return Math.max(this.#catalog.revision, this.#recordsRevision);
  }

  /** Also starts the catalog. Subsequent calls have no effect. */
  start(): void {
    this.#catalog.start();
    this.#runLoop ??= this.#run();
  }

  /** Starts the directory and resolves once {@link isReady} is true or `timeoutMs` has elapsed. */
  waitUntilReady(timeoutMs: number): Promise<void> {
    this.start();
    return this.#waitUntil(() => this.#isReady, timeoutMs);
  }

  /** Waits until the node records reach `revision`. Returns immediately if they are unreadable. */
  waitForRevision(revision: number, timeoutMs: number): Promise<void> {
    return this.#waitUntil(() => this.#recordsRevision === 0 || this.#recordsRevision >= revision, timeoutMs);
  }

  /** The caller must also close the catalog. */
  async close(): Promise<void> {
    this.#stop.abort();
    await this.#runLoop;
  }

  onChange(listener: (change: DirectoryChange) => void): void {
    this.#listeners.push(listener);
  }

  /** Ignores case, unless several names differ only in case. Returns the same object until the node changes. */
  get(name: string): CatalogNode | undefined {
    const exact = this.#nodes.get(name);
    if (exact !== undefined) return exact;
    const lowercase = name.toLowerCase();
    const variants = [lowercase, ...this.#namesByLowercase.get(lowercase)].sort();
    return this.#nodes.get(variants.find((variant) => this.#nodes.has(variant)) ?? lowercase);
  }

  listAll(): CatalogNode[] {
    return [...this.#nodes.values()];
  }

  listInstances({ name }: CatalogNode): ListedInstance[] {
    return this.#instances.get(name);
  }

  /** Also handles an instance that is held only for one of its tags, in which case its node may not be listed. */
  resolveNode(instance: ListedInstance): CatalogNode {
    const name = resolveNodeName(instance);
    const known = this.#nodes.get(name);
    if (known !== undefined) return known;
    return deriveNode(name, { instances: [instance], isLeased: () => true }, instance.created);
  }

  async #run(): Promise<void> {
    const { client, local } = this.#sources;
    await this.#catalog.waitForInitialSync();
    const instances = this.#catalog.listAll();
    for (const instance of instances) this.#add(instance);
    for (const { service } of this.#catalog.holds) this.#servicesWithHolds.add(service);
    this.#update([...instances.map(resolveNodeName), ...(local ? [local.name] : [])]);
    this.#catalog.onChange((settled) => this.#applyInstances(settled));
    local?.onChange(() => this.#update([local.name]));
    const watching = client && this.#watchRecords(client);
    // Do not wait for an unreachable store when serving a saved catalog.
    const isStoreReachable = client !== undefined && this.#catalog.freshness?.state === 'current';
    if (isStoreReachable) await this.#waitUntil(() => this.#isReady, RECORDS_WAIT_MS);
    this.#noteProgress();
    await watching;
  }

  async #watchRecords(client: MirrorClient): Promise<void> {
    let { log = silentLogger } = this.#sources;
    const onDenied = (): number => {
      const reason = `permission denied: the user needs read permission on ${NODES_PREFIX}`;
      log.info({ reason }, 'other nodes are known only from their instances');
      log = silentLogger;
      this.#noteProgress();
      return DENIED_RETRY_MS;
    };
    const options = { signal: this.#stop.signal, tracker: this.#catalog.tracker, source: NODES_PREFIX, onDenied };
    for await (const update of mirror(client, prefixRange(NODES_PREFIX), options)) {
      this.#recordsRevision = update.revision;
      if (update.kind !== 'progress') this.#update(this.#records.apply(update));
      this.#noteProgress();
    }
  }

  #applyInstances({ lists, changes }: SettleResult): void {
    for (const [before, after] of changes) {
      if (before !== undefined && !before.held) this.#remove(before);
      if (after !== undefined && !after.held) this.#add(after);
    }
    const all = [...changes];
    for (const list of lists) {
      if (list.held.length > 0) this.#servicesWithHolds.add(list.name);
      else this.#servicesWithHolds.delete(list.name);
      const added = new Set(list.selectHeld().map(({ view }) => view));
      for (const instance of this.#heldInstances.get(list.name)) {
        if (added.delete(instance)) continue;
        this.#remove(instance);
        all.push([instance, undefined]);
      }
      for (const instance of added) {
        this.#add(instance);
        all.push([undefined, instance]);
      }
    }
    const names = all.flat().flatMap((instance) => (instance ? resolveNodeName(instance) : []));
    const holding = lists.flatMap(({ name, held }) => (held.length > 0 ? name : []));
    this.#update(names, all, holding);
  }

  #add(instance: ListedInstance): void {
    this.#instances.add(resolveNodeName(instance), instance);
    if (instance.held) this.#heldInstances.add(instance.name, instance);
  }

  #remove(instance: ListedInstance): void {
    this.#instances.delete(resolveNodeName(instance), instance);
    this.#heldInstances.delete(instance.name, instance);
  }

  #update(names: readonly string[], instances: readonly InstanceChange[] = [], holding: readonly string[] = []): void {
    const nodes = [...new Set(names)].flatMap((name) => this.#rebuild(name) ?? []);
    if (nodes.length + instances.length + holding.length === 0) return;
    const change = { nodes, instances, holding: nodes.length > 0 ? [...this.#servicesWithHolds] : holding };
    for (const listener of this.#listeners) listener(change);
  }

  #rebuild(name: string): NodeChange | undefined {
    const before = this.#nodes.get(name);
    const facts = this.gatherFacts(name);
    if (!facts.agent && !facts.external && facts.instances.length === 0) {
      this.#nodes.delete(name);
      this.#namesByLowercase.delete(name.toLowerCase(), name);
      return before && { before, after: undefined, isHealthOnly: false };
    }
    const [identity, health] = [identifyNode(name, facts), computeNodeHealth(facts)];
    const isHealthOnly = before !== undefined && matchesFields(before, identity);
    if (isHealthOnly && matchesFields(before, health)) return undefined;
    const modified = isHealthOnly ? before.modified : this.revision;
    const after = createNode(identity, health, before?.created ?? modified, modified);
    this.#nodes.set(name, after);
    if (name !== name.toLowerCase()) this.#namesByLowercase.add(name.toLowerCase(), name);
    return { before, after, isHealthOnly };
  }

  gatherFacts(name: string): NodeFacts {
    const { local } = this.#sources;
    return {
      agent: name === local?.name ? { details: local.details, isAlive: true } : this.#records.findAgent(name),
      external: this.#records.findExternal(name),
      instances: this.#instances.get(name),
      isLeased: (instance) => this.#catalog.isLeased(instance),
    };
  }

  #noteProgress(): void {
    this.#isReady = this.#catalog.revision > 0;
    this.#progressNotifier.notify();
  }

  #waitUntil(isDone: () => boolean, timeoutMs: number): Promise<void> {
    return this.#progressNotifier.waitUntil(isDone, { signal: this.#stop.signal, timeoutMs });
  }
}

/** Lists every field, because V8 gives each object that is built from several spreads its own hidden class. */
function createNode(identity: NodeIdentity, health: NodeHealth, created: number, modified: number): CatalogNode {
  const { name, id, address, taggedAddresses, isServer, isExternal } = identity;
  const { isAlive, isHeld } = health;
  const meta = Object.keys(identity.meta).length === 0 ? NO_META : identity.meta;
  const checks = health.checks.length === 0 ? NO_CHECKS : health.checks;
  return { name, id, address, taggedAddresses, meta, isServer, isExternal, checks, isAlive, isHeld, created, modified };
}

function matchesFields(node: CatalogNode, part: Partial<CatalogNode>): boolean {
  return Object.entries(part).every(([field, value]) => isDeepStrictEqual(node[field as keyof CatalogNode], value));
}
