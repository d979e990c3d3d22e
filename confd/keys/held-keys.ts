/** Keeps the keys of held instances in the renderer's tree, where every template key function can see them. */
import { CatalogReader, formatKey, type HoldOptions, toStoredValue } from '../../client/catalog/catalog-reader.ts';
import type { HoldStatus } from '../../client/catalog/report.ts';
import type { FreshnessTracker } from '../../client/mirror/freshness.ts';
import type { MirrorClient } from '../../client/mirror/mirror.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import type { Logger } from '../../lib/log/log.ts';
import {
  type InstanceKey,
  parseRegistration,
  type SettleResult,
  splitInstanceKey,
} from '../../model/holds/catalog-state.ts';
import type { InstanceList } from '../../model/holds/instance-list.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import type { KeyTree, TreeChange } from './key-tree.ts';
import type { BackingKeys } from './stored-keys.ts';

export interface HeldKeysDeps {
  readonly client: MirrorClient;
  readonly tracker: FreshnessTracker;
  readonly log: Logger;
  readonly tree: KeyTree;
  readonly stored: BackingKeys;
  /** Called when a marker, a probe or a deadline has changed the tree. */
  onChange(changes: readonly TreeChange[]): void;
}

export class HeldKeys {
  readonly #reader: CatalogReader;
  readonly #deps: HeldKeysDeps;
  /** The held keys in the tree. */
  readonly #heldKeys = new Map<InstanceList, Set<string>>();
  #loading: Promise<TreeChange[]> | undefined;

  constructor(options: HoldOptions, deps: HeldKeysDeps) {
    const { client, tracker, log } = deps;
    const onChange = (settled: SettleResult): void => deps.onChange(this.#applyHolds(settled));
    this.#deps = deps;
    this.#reader = new CatalogReader(options, { client, tracker, log, mergesLayouts: false, guardMs: 0, onChange });
    void this.#reader.markRequested();
  }

  get holds(): HoldStatus[] {
    return this.#reader.holds;
  }

  /**
   * Adds the saved instances to the tree, so that the first list reveals which ones are missing. Only the first call
   * has an effect.
   */
  async load(isRead: (key: string) => boolean): Promise<void> {
    this.#loading ??= this.#reader.load((key) => isRead(formatKey(key))).then(() => this.#applySavedInstances());
    this.#deps.onChange((await this.#loading).splice(0));
  }

  beginList(revision: number, isFirst: boolean, isKnownReset: boolean): boolean {
    return this.#reader.beginList(revision, isFirst, isKnownReset);
  }

  /** Only directories that have had a leased instance are tracked. */
  put(fullKey: string, kv: KeyValue, isReset = false): void {
    const key = splitInstanceKey(fullKey);
    if (key === undefined) return;
    const isTracked = this.#reader.state.findList(key) !== undefined;
    if (!isTracked && kv.lease === 0n) return;
    const stored = toStoredValue(kv);
    if (!isTracked) {
      if (parseRegistration(key, stored) instanceof InvalidRecord) return;
      this.#trackSiblings(key, isReset);
    }
    this.#reader.put(key, stored, isReset);
  }

  delete(fullKey: string): void {
    const key = splitInstanceKey(fullKey);
    if (key !== undefined) this.#reader.state.delete(key);
  }

  /** Stops tracking a key that no resource requests anymore. */
  forget(fullKey: string): void {
    const key = splitInstanceKey(fullKey);
    const list = key && this.#reader.state.findList(key);
    const tracked = key && list?.instances.get(key.id);
    if (list !== undefined && tracked !== undefined) this.#reader.state.release(list, tracked);
  }

  /** Whether the key is in a service's directory. */
  isTracked(fullKey: string): boolean {
    const key = splitInstanceKey(fullKey);
    return key !== undefined && this.#reader.state.findList(key) !== undefined;
  }

  /** Whether the hold rules determine what happens when the key goes missing. */
  isMarked(fullKey: string): boolean {
    const key = splitInstanceKey(fullKey);
    return key !== undefined && this.#reader.state.findList(key)?.instances.get(key.id)?.isMarked === true;
  }

  /** Must be called after each batch of keys. */
  settle(): TreeChange[] {
    return this.#applyHolds(this.#reader.settle());
  }

  close(): Promise<void> {
    return this.#reader.close();
  }

  /** Instances without a lease count toward the size of the list. */
  #trackSiblings({ prefix, name, id: own }: InstanceKey, isReset: boolean): void {
    for (const { name: id, value } of this.#deps.tree.node(prefix + name)?.children?.values() ?? []) {
      if (typeof value === 'string' && id !== own)
        this.#reader.put({ prefix, name, id }, { value, lease: '0', created: 0, modified: 0 }, isReset);
    }
  }

  #applySavedInstances(): TreeChange[] {
    const changes: (TreeChange | undefined)[] = [];
    for (const { prefix, name, instances } of this.#reader.state.getLists()) {
      for (const [id, { isMissing, record }] of instances) {
        if (!isMissing) changes.push(this.#deps.stored.set(formatKey({ prefix, name, id }), record.value));
      }
    }
    return changes.filter((change) => change !== undefined);
  }

  #applyHolds({ lists }: SettleResult): TreeChange[] {
    const { stored, tree } = this.#deps;
    const changes: (TreeChange | undefined)[] = [];
    for (const list of lists) {
      const { prefix } = list;
      const held = new Map<string, string>();
      for (const { instance, record } of list.selectHeld()) held.set(formatKey({ ...instance, prefix }), record.value);
      for (const key of this.#heldKeys.get(list) ?? []) {
        if (!held.has(key) && tree.node(key)?.isHeld) changes.push(stored.delete(key));
      }
      // Do not overwrite a key that now holds something other than an instance.
      for (const [key, value] of held)
        if (tree.node(key)?.value === undefined) changes.push(stored.set(key, value, true));
      if (held.size > 0) this.#heldKeys.set(list, new Set(held.keys()));
      else this.#heldKeys.delete(list);
    }
    return changes.filter((change) => change !== undefined);
  }
}
