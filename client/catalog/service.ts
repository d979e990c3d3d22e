/** A live view of the service instances that `roster registrator` registers. */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { type Logger, silentLogger } from '../../lib/log/log.ts';
import type { InstanceList } from '../../model/holds/instance-list.ts';
import { parseSavedCatalog } from '../../model/holds/saved-catalog.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { formatEndpoint, type Instance } from '../../model/services/instance.ts';
import { DEFAULT_PREFIXES } from '../../model/services/layout.ts';
import { createOptionNameCheck, invalidOption } from '../kv/call-options.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { Live, type LiveOptions } from '../live/live.ts';
import type { Snapshot } from '../live/snapshot-file.ts';
import { SkippedKeys, warnAboutSkippedKeys } from '../mirror/skipped-keys.ts';
import { CatalogFeed } from './catalog-feed.ts';
import { CatalogReader } from './catalog-reader.ts';

/** Options for `RosterClient.resolve`. */
export interface ResolveOptions extends LiveOptions {
  /** The prefix or prefixes of the agent's layouts. Default: `/services` and `/catalog`. */
  prefix?: string | readonly string[];
  /** Prefer instances whose `zone` attribute has this value. */
  zone?: string;
  /**
   * How long to hold instances when more than half of them expire together, in milliseconds. 0 disables holds. Default:
   * 24 hours as long as they accept connections, or 60,000 ms for instances without a hold marker.
   */
  keepMs?: number;
  /** Set to false to hold instances without probing them. The default hold then lasts 5 minutes. */
  probe?: boolean;
}

/** Options for `Service.pick`. */
export interface PickOptions {
  /** Overrides the zone passed to `resolve`. */
  zone?: string;
  /** Instances to exclude, such as those that just failed. */
  except?: Iterable<Pick<Instance, 'id'>>;
}

const checkResolveOptions = createOptionNameCheck<ResolveOptions>({
  prefix: 'call',
  zone: 'call',
  keepMs: 'call',
  probe: 'call',
  snapshot: 'call',
  signal: 'call',
});
const checkPickOptions = createOptionNameCheck<PickOptions>({ zone: 'call', except: 'call' });

/** An instance that is available for use. */
export interface ServiceInstance extends Instance {
  /** Set if the instance is no longer in the store but is being held because many others disappeared with it. */
  readonly held?: true;
  /** `ip:port`, formatted for use in a URL. */
  readonly address: string;
}

/**
 * A live view of a service's available instances, which `RosterClient.resolve` returns. It is an EventEmitter that
 * emits `change` with each new list, `problem` with an error, and `freshness` when it becomes stale or recovers.
 */
export class Service extends Live<readonly ServiceInstance[]> {
  /** The service name that was passed to `resolve`. */
  readonly name: string;
  /** The prefixes of the layouts, each with a trailing slash. */
  readonly #roots: readonly string[];
  readonly #zone: string | undefined;
  readonly #hasSnapshotFile: boolean;
  readonly #reader: CatalogReader;
  readonly #feed: CatalogFeed;
  #loading: Promise<void> | undefined;
  #isLive = false;
  /** Whether the service's instances have had hold markers, in which case an empty list is intentional. */
  #hadHoldMarkers = false;
  /** Determined when a list is built, because the catalog can change again before the list is saved. */
  readonly #persistableLists = new WeakSet<readonly ServiceInstance[]>();

  constructor(client: KeyCalls, name: string, options: ResolveOptions) {
    if (typeof name !== 'string' || name === '' || name.includes('/'))
      throw invalidOption('name', 'a service name', name);
    checkResolveOptions('resolve', options);
    const roots = [options.prefix ?? Object.values(DEFAULT_PREFIXES)]
      .flat()
      .map((root) => `${root.replace(/\/+$/, '')}/`);
    super(
      roots.map((root) => `${root}${name}/`),
      client.closed,
      options,
    );
    this.name = name;
    this.#roots = roots;
    this.#zone = options.zone;
    this.#hasSnapshotFile = options.snapshot !== undefined;
    const { keepMs, probe } = options;
    this.#reader = new CatalogReader(
      { maxMs: keepMs, ...(probe === false && { probe }) },
      {
        client,
        tracker: this.tracker,
        log: createWarningLogger(name),
        mergesLayouts: true,
        guardMs: keepMs,
        onChange: ({ lists }) => {
          if (lists.length > 0) void this.#publish();
        },
      },
    );
    void this.#reader.markRequested();
    const layouts = roots.map((root) => ({ root }));
    this.#feed = new CatalogFeed(name, layouts, {
      reader: this.#reader,
      skippedKeys: new SkippedKeys(warnAboutSkippedKeys),
      mirrorOptions: this.mirrorOptions(client.closed),
      onUpdate: () => this.#update(),
    });
  }

  /**
   * Picks an instance by weighted random selection, preferring the caller's zone. Throws an error of kind `unreachable`
   * if no instance is available.
   */
  pick(options: PickOptions = {}): ServiceInstance {
    checkPickOptions('pick', options);
    const { zone = this.#zone, except = [] } = options;
    const failed = new Set(Array.from(except, ({ id }) => id));
    const usable = this.value.filter(({ id, weight }) => weight > 0 && !failed.has(id));
    const sameZone = zone === undefined ? [] : usable.filter(({ attrs }) => attrs.zone === zone);
    const candidates = sameZone.length > 0 ? sameZone : usable;
    let ticket = Math.random() * candidates.reduce((sum, { weight }) => sum + weight, 0);
    const chosen = candidates.find(({ weight }) => {
      ticket -= weight;
      return ticket < 0;
    });
    if (chosen === undefined)
      throw otherError(GrpcStatus.UNAVAILABLE, `service ${this.name} has no available instances`);
    return chosen;
  }

  override close(): void {
    void this.#reader.close();
    super.close();
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    this.#loading ??= this.#load();
    await this.#loading;
    // Clear any earlier failure, which `Live` recorded under the default source.
    this.tracker.forget(undefined);
    await this.#feed.watch(signal);
  }

  /** If the store is unreadable, the initial value comes from the snapshot file. */
  protected interpret({ catalog }: Snapshot): ServiceInstance[] {
    if (this.#isLive) return this.#buildInstances();
    // Otherwise, the file would appear to say that the service has no instances.
    if (parseSavedCatalog(catalog) instanceof InvalidRecord)
      throw otherError(
        GrpcStatus.FAILED_PRECONDITION,
        `cannot use the snapshot of service ${this.name}: unrecognized file format`,
      );
    for (const list of this.#getLists())
      for (const tracked of list.instances.values()) this.#reader.state.confirm(tracked);
    this.#reader.settle();
    return this.#buildInstances();
  }

  protected override isWorthSaving(instances: readonly ServiceInstance[]): boolean {
    return this.#persistableLists.has(instances);
  }

  async #load(): Promise<void> {
    const saved = parseSavedCatalog((await this.readSnapshot())?.catalog);
    if (!(saved instanceof InvalidRecord)) this.#reader.restore(saved, ({ name }) => name === this.name);
    this.#hadHoldMarkers = this.#getLists().some(({ instances }) =>
      [...instances.values()].some(({ isMarked }) => isMarked),
    );
  }

  async #update(): Promise<void> {
    this.#reader.settle();
    if (!this.#isLive) await this.#reader.waitForVerification(this.#getLists());
    this.#isLive = true;
    await this.#publish();
  }

  async #publish(): Promise<void> {
    if (!this.#isLive) return this.revise(this.#buildInstances());
    const revision = this.#feed.revision;
    // The catalog holds the instances. The layers only identify the prefixes that the file was saved for.
    const layers = this.#roots.map((root) => ({ prefix: `${root}${this.name}/`, values: {} }));
    await this.received({ revision, layers, catalog: this.#hasSnapshotFile ? this.#reader.save() : undefined });
  }

  #getLists(): readonly InstanceList[] {
    return this.#reader.state.getLists(this.name);
  }

  #buildInstances(): ServiceInstance[] {
    const [list] = this.#getLists();
    // Skip instances without a port, since callers need one to connect.
    const instances = list?.selectGuarded(({ port }) => port !== 0).map(toServiceInstance) ?? [];
    // Sort by layout and then ID, regardless of which layout was listed first. Held instances come last.
    const rank = ({ id, held }: ServiceInstance): number => {
      const records = list?.instances.get(id)?.records ?? [];
      return held ? this.#roots.length : Math.min(...records.map(({ prefix }) => this.#roots.indexOf(prefix)));
    };
    instances.sort((a, b) => rank(a) - rank(b) || (a.id < b.id ? -1 : 1));
    const isMarked = ({ id }: ServiceInstance): boolean => list?.instances.get(id)?.isMarked === true;
    this.#hadHoldMarkers ||= instances.some(isMarked);
    // The guard is not persisted, so for a service without markers the file keeps the last list from before the guard
    // took effect.
    const isGuarded = instances.some((instance) => instance.held && !isMarked(instance));
    if (this.#hadHoldMarkers || (instances.length > 0 && !isGuarded)) this.#persistableLists.add(instances);
    return instances;
  }
}

function toServiceInstance({ created: _created, modified: _modified, ...instance }: CatalogInstance): ServiceInstance {
  // Empty lists and maps are shared between instances, and callers may modify theirs.
  const { tags, attrs, addresses } = instance;
  const copies = { tags: [...tags], attrs: { ...attrs }, addresses: { ...addresses } };
  return Object.assign(instance, copies, { address: formatEndpoint(instance) });
}

/** The library has no logger, so warnings are emitted as process warnings. */
function createWarningLogger(name: string): Logger {
  const warn = ({ reason }: { reason?: string }, message: string): void => {
    process.emitWarning(`service ${name}: ${message}${reason === undefined ? '' : ` (${reason})`}`, 'RosterWarning');
  };
  return { ...silentLogger, warn };
}
