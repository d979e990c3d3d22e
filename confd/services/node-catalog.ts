/** Provides the node records. Starts watching them when a template first needs a node or the datacenter. */

import type { CatalogReader } from '../../client/catalog/catalog-reader.ts';
import { NodeRecords } from '../../client/catalog/node-records.ts';
import { DENIED_RETRY_MS } from '../../client/kv/denial.ts';
import { prefixRange } from '../../client/kv/key.ts';
import { mirror, type TailOptions } from '../../client/mirror/mirror.ts';
import type { Logger } from '../../lib/log/log.ts';
import { resolveNodeName } from '../../model/fleet/catalog-node.ts';
import { KnownNodes, type NodeAspect } from '../../model/fleet/known-nodes.ts';
import { formatNodePrefix, NODES_PREFIX } from '../../model/fleet/node-record.ts';
import type { TrackedInstance } from '../../model/holds/tracked-instance.ts';
import { ChangeThrottler } from './change-pacer.ts';

const EXPIRY_INTERVAL_MS = 60_000;

/** Dependency keys. They end with a slash, so they never collide with a key in the tree. */
export const NODE_LIST_KEY = NODES_PREFIX;
export const DATACENTER_KEY = `${NODES_PREFIX}/datacenter/`;
export const toNodeKey = (node: string, aspect: NodeAspect): string => `${formatNodePrefix(node)}${aspect}/`;

export interface NodeCatalogDeps {
  readonly reader: CatalogReader;
  readonly mirrorOptions: Pick<TailOptions, 'tracker' | 'onError' | 'signal'>;
  readonly log: Logger;
  /** Called when the store has first returned or denied the records. */
  onLoaded(): void;
  /** Called with the dependency keys of the templates that must be re-rendered. */
  onChange(keys: readonly string[]): void;
}

export class NodeCatalog {
  readonly known = new KnownNodes();
  readonly #deps: NodeCatalogDeps;
  readonly #records = new NodeRecords();
  readonly #throttler: ChangeThrottler;
  #state: 'unused' | 'requested' | 'loading' | 'denied' | 'listed' = 'unused';
  #expiryTimer: NodeJS.Timeout | undefined;

  constructor(deps: NodeCatalogDeps) {
    this.#deps = deps;
    this.#throttler = new ChangeThrottler((keys) => deps.onChange(keys));
  }

  get isWatching(): boolean {
    return this.isLoading || this.#state === 'listed';
  }

  get isLoading(): boolean {
    return this.#state === 'loading';
  }

  get isReady(): boolean {
    return this.#state === 'listed' || this.isDenied;
  }

  get isDenied(): boolean {
    return this.#state === 'denied';
  }

  request(): void {
    if (this.#state === 'unused') this.#state = 'requested';
  }

  /** Starts the watch if a template has requested the records. The saved catalog must have been loaded. */
  load(): void {
    if (this.#state !== 'requested') return;
    this.#state = 'loading';
    this.known.restore(this.#deps.reader.savedNodes, performance.now());
    this.#expiryTimer = setInterval(() => this.#expire(), EXPIRY_INTERVAL_MS).unref();
    void this.#watch();
  }

  close(): void {
    clearInterval(this.#expiryTimer);
    this.#throttler.close();
  }

  async #watch(): Promise<void> {
    const { reader, mirrorOptions } = this.#deps;
    const options = { ...mirrorOptions, source: NODES_PREFIX, onDenied: () => this.#handleDenial() };
    for await (const update of mirror(reader.client, prefixRange(NODES_PREFIX), options)) {
      if (options.signal.aborted) break;
      if (update.kind !== 'progress') this.#apply(new Set(this.#records.apply(update)));
    }
  }

  #handleDenial(): number {
    if (this.isLoading) {
      this.#state = 'denied';
      const reason = `permission denied: the user needs read permission on ${NODES_PREFIX}`;
      this.#deps.log.warn({ reason }, 'templates see no node metadata, and node addresses are inferred from instances');
      this.#deps.onLoaded();
    }
    return DENIED_RETRY_MS;
  }

  #apply(names: ReadonlySet<string>): void {
    const { isLoading, isDenied } = this;
    this.#state = 'listed';
    const keys = isDenied ? [NODE_LIST_KEY, DATACENTER_KEY] : [];
    for (const name of names) {
      const recorded = { agent: this.#records.findAgent(name), external: this.#records.findExternal(name) };
      const aspect = this.known.update(name, recorded, performance.now());
      if (aspect !== undefined) keys.push(toNodeKey(name, aspect));
      if (aspect === 'details') keys.push(NODE_LIST_KEY);
    }
    if (this.known.settleDatacenters()) keys.push(DATACENTER_KEY);
    if (keys.length > 0) this.#save();
    if (isLoading) this.#deps.onLoaded();
    else this.#throttler.add(keys, false);
  }

  #expire(): void {
    const { reader, mirrorOptions } = this.#deps;
    // During an outage, it is not known yet which instances will be held.
    if (mirrorOptions.tracker.freshness.state !== 'current') return;
    const missing = reader.state.getLists().flatMap((list) => [...list.instances.values()].filter(isKept));
    const expired = this.known.expire(
      new Set(missing.map(({ instance }) => resolveNodeName(instance))),
      performance.now(),
    );
    if (expired.length === 0) return;
    this.#save();
    this.#throttler.add([NODE_LIST_KEY, ...expired.map((name) => toNodeKey(name, 'details'))], false);
  }

  #save(): void {
    this.#deps.reader.saveNodes(() => this.known.save());
  }
}

const isKept = ({ isHeld, isUndecided }: TrackedInstance): boolean => isHeld || isUndecided;
