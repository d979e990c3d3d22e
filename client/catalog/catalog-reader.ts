/**
 * Drives a {@link CatalogState} for an output: mirrors hold markers, probes held instances, runs timers and persists
 * the state.
 */
import type { KeyValue } from '../../core/wire/messages.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import {
  CatalogState,
  type InstanceKey,
  parseRegistration,
  type SettleResult,
} from '../../model/holds/catalog-state.ts';
import type { InstanceList } from '../../model/holds/instance-list.ts';
import {
  collectCatalog,
  restoreCatalog,
  type SavedCatalog,
  type StreamedCatalog,
  streamCatalog,
} from '../../model/holds/saved-catalog.ts';
import type { StoredValue } from '../../model/holds/tracked-instance.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { HOLD_MS_MAX } from '../../model/services/hold-marker.ts';
import { decodeText } from '../kv/key.ts';
import type { FreshnessTracker } from '../mirror/freshness.ts';
import type { MirrorClient } from '../mirror/mirror.ts';
import { type ConnectProbe, probeTcp } from '../transport/tcp-probe.ts';
import { BUMPED_REVISIONS_MIN } from '../watch/checkpoint.ts';
import { CatalogSaver, type CatalogStorage, loadCatalog } from './catalog-storage.ts';
import { Prober } from './prober.ts';
import { RecordMirrors } from './record-mirrors.ts';
import { type HoldStatus, toHoldStatus } from './report.ts';

export const UNPROBED_HOLD_MS = 5 * 60_000;
/** How long `resolve` and xDS keep unmarked instances when most of them disappear at the same time. */
const GUARD_MS = 60_000;
/** Maximum wait for the first probes. Kept below DNS client timeouts. */
const FIRST_PROBE_WAIT_MS = 800;
/** Probe results that arrive within this window are applied as one batch. */
const BATCH_MS = 20;
const STARTUP_MS = 15_000;
const TIMER_MS_MAX = 3_600_000;

export interface HoldOptions {
  /** Maximum hold duration, or 0 to disable holds. Default: 24 hours, or 5 minutes without probes. */
  readonly maxMs?: number | undefined;
  readonly probe?: ConnectProbe | false | undefined;
  readonly storage?: CatalogStorage | undefined;
}

export interface CatalogReaderDeps {
  readonly client: MirrorClient;
  readonly tracker: FreshnessTracker;
  readonly log: Logger;
  readonly mergesLayouts: boolean;
  /** Default: 60 s or the maximum hold duration, whichever is shorter. */
  readonly guardMs?: number | undefined;
  /** Called for changes caused by markers, probes and deadlines rather than by the output's own keys. */
  onChange(settled: SettleResult): void;
}

export const formatKey = ({ prefix, name, id }: InstanceKey): string => `${prefix}${name}/${id}`;

export function toStoredValue(kv: KeyValue): StoredValue {
  return {
    value: decodeText(kv.value),
    lease: kv.lease.toString(16),
    created: kv.create_revision,
    modified: kv.mod_revision,
  };
}

export class CatalogReader {
  readonly state: CatalogState;
  readonly client: MirrorClient;
  readonly #deps: CatalogReaderDeps;
  readonly #storage: CatalogStorage | undefined;
  readonly #mirrors: RecordMirrors;
  readonly #prober: Prober;
  readonly #saver: CatalogSaver | undefined;
  readonly #settleTask = new ScheduledTask(() => this.#deps.onChange(this.settle()), { unref: true });
  readonly #stop = new AbortController();
  /** Base for a clock that is monotonic, yet comparable across restarts. */
  readonly #originMs = Date.now() - performance.now();
  /** Services whose markers the next `settle` must start mirroring. */
  readonly #leasedServices = new Set<string>();
  readonly #requestedLists = new WeakSet<InstanceList>();
  readonly #loggedHoldServices = new Set<string>();
  #deniedDirectories = new Map<string, number>();
  #readNodes: () => unknown = () => undefined;
  #areAllListsRequested = false;
  #savedState: Pick<SavedCatalog, 'revision' | 'confirmedMs'> | undefined;
  #firstListMs: number | undefined;
  #revision = 0;
  #holdLogTimer: NodeJS.Timeout | undefined;
  #wasDenied = false;

  constructor({ maxMs, probe = probeTcp, storage }: HoldOptions, deps: CatalogReaderDeps) {
    const { client, tracker, log, mergesLayouts, guardMs = Math.min(GUARD_MS, maxMs ?? GUARD_MS) } = deps;
    const policy = { maxMs: maxMs ?? (probe ? HOLD_MS_MAX : UNPROBED_HOLD_MS), isProbing: probe !== false, guardMs };
    this.state = new CatalogState(policy, mergesLayouts);
    this.client = client;
    this.#deps = deps;
    this.#storage = storage;
    const onChange = (): void => deps.onChange(this.settle());
    this.#mirrors = new RecordMirrors({
      client,
      state: this.state,
      tracker,
      onChange,
      onDenied: (prefix) => this.#warnDenied(prefix),
    });
    if (maxMs === 0) this.#mirrors.close();
    this.#prober = new Prober(probe || probeTcp, (list, held, result) => {
      this.state.recordProbe(list, held, result);
      this.#settleTask.runIn(BATCH_MS);
    });
    this.#saver = storage && new CatalogSaver(storage, () => this.#stream(), log);
  }

  get holds(): HoldStatus[] {
    return toHoldStatus(this.state.listsWithHolds);
  }

  /** Maps each denied directory to the revision up to which the catalog has its records, or to 0 if it has none. */
  get deniedDirectories(): ReadonlyMap<string, number> {
    return this.#deniedDirectories;
  }

  setDeniedDirectory(directory: string, readUntil: number | undefined): void {
    if (this.#deniedDirectories.get(directory) === readUntil) return;
    if (readUntil === undefined) this.#deniedDirectories.delete(directory);
    else this.#deniedDirectories.set(directory, readUntil);
    this.#saver?.markChanged();
  }

  /** The node details that are saved with the catalog, because held instances need them after a restart. */
  get savedNodes(): unknown {
    return this.#readNodes();
  }

  saveNodes(read: () => unknown): void {
    this.#readNodes = read;
    this.#saver?.markChanged();
  }

  /** Restores the catalog from storage. Resolves with the saved revision, if any. */
  async load(isRead: (key: InstanceKey) => boolean): Promise<number | undefined> {
    const saved = this.#storage && (await loadCatalog(this.#storage, this.#deps.log));
    if (saved !== undefined) this.restore(saved, isRead);
    return saved?.revision;
  }

  restore(saved: SavedCatalog, isRead: (key: InstanceKey) => boolean): void {
    const { revision, confirmedMs, nodes } = saved;
    this.#readNodes = () => nodes;
    this.#savedState = { revision, confirmedMs };
    this.#deniedDirectories = new Map(Object.entries(saved.deniedDirectories ?? {}));
    this.#revision = revision;
    this.#deps.tracker.resumeFrom(confirmedMs);
    this.#mirrors.resumeFrom(confirmedMs);
    restoreCatalog(this.state, saved, isRead, this.#nowMs());
  }

  save(): SavedCatalog {
    return collectCatalog(this.#stream());
  }

  #stream(): StreamedCatalog {
    const confirmedMs = this.#deps.tracker.freshness.confirmedAt?.getTime() ?? 0;
    const saved = streamCatalog(this.state, () => this.#revision, confirmedMs);
    const nodes = this.savedNodes;
    return {
      ...saved,
      ...(this.#deniedDirectories.size > 0 && { deniedDirectories: Object.fromEntries(this.#deniedDirectories) }),
      ...(nodes !== undefined && { nodes }),
    };
  }

  /** Must be called before the keys of a list are stored. Returns whether the store was restored or rebuilt. */
  beginList(revision: number, isFirst: boolean, isKnownReset: boolean): boolean {
    if (this.#firstListMs === undefined) this.#watchSavedMarkers();
    this.#firstListMs ??= performance.now();
    // Only lists made at startup are compared with the saved revision. A range added later is no evidence of a reset.
    const isStartup = isFirst && performance.now() - this.#firstListMs < STARTUP_MS;
    const elapsed = isStartup && this.#savedState !== undefined ? revision - this.#savedState.revision : 0;
    const isReset = isKnownReset || elapsed < 0 || elapsed >= BUMPED_REVISIONS_MIN;
    if (isReset) {
      this.#mirrors.recordReset();
      this.#deps.tracker.noteReset();
    }
    this.#revision = revision;
    return isReset;
  }

  /** Stores a record. If the value is not a valid instance, removes the record and returns the reason. */
  put(key: InstanceKey, stored: StoredValue, isReset = false): InvalidRecord | undefined {
    const record = parseRegistration(key, stored);
    if (record instanceof InvalidRecord) {
      this.state.delete(key);
      return record;
    }
    this.#revision = Math.max(this.#revision, stored.modified);
    if (stored.lease !== '0') this.#leasedServices.add(key.name);
    this.state.put(record, this.#nowMs(), isReset);
    return undefined;
  }

  /** Must be called after each batch of keys. */
  settle(): SettleResult {
    const settled = this.state.settle(this.#nowMs());
    this.#mirrors.watch(this.#leasedServices);
    this.#leasedServices.clear();
    for (const list of settled.lists) {
      if (list.held.length > 0 && (this.#areAllListsRequested || this.#requestedLists.has(list)))
        this.#prober.add(list);
    }
    if (settled.lists.length > 0) this.#saver?.markChanged();
    // Delay logging, because a hold often ends within milliseconds, when the marker is deleted or a probe's connection
    // is refused.
    const isUnannounced = ({ name, held }: InstanceList): boolean =>
      held.length > 0 !== this.#loggedHoldServices.has(name);
    if (settled.lists.some(isUnannounced)) this.#scheduleHoldLog();
    this.#scheduleSettle(this.state.dueMs);
    return settled;
  }

  /**
   * Records that a client requested these lists (or all lists, if omitted), so that their held instances are probed
   * from now on. Returns a promise if the first response should wait for the initial probes.
   */
  markRequested(lists?: readonly InstanceList[]): Promise<void> | undefined {
    if (this.#areAllListsRequested) return undefined;
    const added = (lists ?? this.state.listsWithHolds).filter((list) => !this.#requestedLists.has(list));
    this.#areAllListsRequested = lists === undefined;
    for (const list of added) {
      this.#requestedLists.add(list);
      if (list.held.length > 0) this.#prober.add(list);
    }
    return added.some(({ held }) => held.length > 0) ? this.waitForVerification(added) : undefined;
  }

  /** Resolves when the held instances have been probed and their markers read, or after a short timeout. */
  async waitForVerification(lists: readonly InstanceList[]): Promise<void> {
    const isPending = (list: InstanceList): boolean =>
      list.held.some((held) => !this.state.records.hasResponse(list.name) || (list.needsProbe(held) && !held.isProbed));
    const endMs = performance.now() + FIRST_PROBE_WAIT_MS;
    const { signal } = this.#stop;
    while (lists.some(isPending) && performance.now() < endMs && !signal.aborted) await sleep(BATCH_MS, signal);
    if (!signal.aborted) this.#deps.onChange(this.settle());
  }

  async close(): Promise<void> {
    this.#stop.abort();
    void this.#settleTask.close();
    clearTimeout(this.#holdLogTimer);
    this.#prober.close();
    this.#mirrors.close();
    await this.#saver?.close();
  }

  /** Deferred until the first list, which reveals whether missing markers were lost in a reset. */
  #watchSavedMarkers(): void {
    for (const { name, instances } of this.state.getLists()) {
      if ([...instances.values()].some(({ isMarked }) => isMarked)) this.#leasedServices.add(name);
    }
  }

  #nowMs(): number {
    return this.#originMs + performance.now();
  }

  #scheduleSettle(dueMs: number): void {
    if (Number.isFinite(dueMs)) this.#settleTask.runIn(Math.min(Math.ceil(dueMs - this.#nowMs()), TIMER_MS_MAX));
  }

  #scheduleHoldLog(): void {
    if (this.#stop.signal.aborted) return;
    this.#holdLogTimer ??= setTimeout(() => this.#logHoldChanges(), FIRST_PROBE_WAIT_MS).unref();
  }

  #logHoldChanges(): void {
    this.#holdLogTimer = undefined;
    const { log } = this.#deps;
    const holding = new Map(this.state.listsWithHolds.map((list) => [list.name, list.held.length]));
    for (const service of this.#loggedHoldServices) {
      if (holding.has(service)) continue;
      this.#loggedHoldServices.delete(service);
      log.info({ service }, 'no longer holding expired instances');
    }
    for (const [service, instances] of holding) {
      if (this.#loggedHoldServices.has(service)) continue;
      this.#loggedHoldServices.add(service);
      log.warn(
        { service, instances },
        'most instances of a service, tag or zone expired together; holding those that are reachable',
      );
    }
  }

  #warnDenied(prefix: string): void {
    if (this.#wasDenied) return;
    this.#wasDenied = true;
    const reason = `permission denied: the user needs read permission on ${prefix}`;
    this.#deps.log.warn({ reason }, 'outage protection is off, so expired instances will not be held');
  }
}
