/** Keeps the hold markers of one agent or program in the store. See model/services/hold-marker.ts. */

import type { KeyValue, RequestOp } from '../../core/wire/messages.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { isStringList, objectOf } from '../../model/json.ts';
import {
  ADDRESSES_PREFIX,
  MARKER_TTL_SECONDS,
  MARKERS_PREFIX,
  readHoldAttribute,
  readMarker,
  WRITERS_PREFIX,
  writeMarker,
} from '../../model/services/hold-marker.ts';
import { formatEndpoint, type Instance } from '../../model/services/instance.ts';
import type { CallOptions, EtcdClient, KeptLease } from '../api.ts';
import { valueBytes } from '../key.ts';
import { hasCode } from '../presence/lease-writer.ts';
import { textOf } from '../text/entry.ts';
import { del, get, hasLease, pairAt, put } from '../txn.ts';

/** etcd allows 128 operations in a transaction, and nested ones only what their parent leaves. */
const BATCH_OPS_MAX = 100;
/** How many removed instances are remembered for a restore or rebuild. */
export const REMOVALS_MAX = 1_000;
const TOMBSTONE = writeMarker({ leases: {} });

export type MarkerClient = Pick<EtcdClient, 'getPrefix' | 'txn' | 'keepLease'> & {
  leaseRevoke(id: bigint, options?: CallOptions): Promise<void>;
};

export interface MarkedInstance extends Pick<Instance, 'ip' | 'port' | 'protocol' | 'attrs'> {
  /** The leases of its keys, by layout prefix. */
  readonly leases: ReadonlyMap<string, bigint>;
}

/** By `<name>/<id>`. */
export type MarkedInstances = ReadonlyMap<string, MarkedInstance>;

/** Calls must not overlap. All of them reject with a RosterError, and can be repeated. */
export class MarkerWriter {
  readonly #client: MarkerClient;
  readonly #writerPrefix: string;
  readonly #onReset: () => void;
  /** The values written, by key; undefined if the key must be written again. */
  readonly #stored = new Map<string, string | undefined>();
  /** Marker keys, oldest first. */
  readonly #removed = new Set<string>();
  #lease: KeptLease | undefined;
  /** The writer record is rewritten after every change, so its revision shows whether the store still has them all. */
  #recordRevision = 0;
  #isRecordDue = false;
  #owesTombstones = false;
  #isSwept = false;

  /**
   * `writer` stays the same across restarts, and is unique among the running writers. `onReset` is called when the store
   * has lost acknowledged writes.
   */
  constructor(client: MarkerClient, writer: string, onReset: () => void = () => {}) {
    this.#client = client;
    this.#onReset = onReset;
    this.#writerPrefix = `${WRITERS_PREFIX}${encodeURIComponent(writer)}/`;
  }

  /** Must succeed before an instance is removed. Only deletes, which a full store still allows. */
  async retract(usable: { has(fullName: string): boolean }, options: CallOptions): Promise<void> {
    const keys = this.#markerKeys().filter((key) => !usable.has(key.slice(MARKERS_PREFIX.length)));
    if (keys.length === 0) return;
    await this.#commit(
      keys.map((key) => this.#ifOwn(key, del(key))),
      options,
    );
    this.#isRecordDue = true;
    for (const key of keys) {
      this.#stored.delete(key);
      this.#removed.add(key);
    }
    for (const key of this.#removed) if (this.#removed.size > REMOVALS_MAX) this.#removed.delete(key);
  }

  /** Finds markers that others have deleted or changed, for {@link publish} to restore. */
  async verify(options: CallOptions): Promise<void> {
    if (this.#lease === undefined) return;
    const keys = this.#markerKeys();
    const [record, ...markers] = await this.#read([this.#recordKey(this.#lease), ...keys], options);
    if (this.#detectReset(record)) return;
    for (const [index, key] of keys.entries()) {
      if (!isSettled(markers[index], this.#stored.get(key), this.#lease.id)) this.#stored.set(key, undefined);
    }
  }

  /** Call it after the instances have been written. Writes only what differs. */
  async publish(instances: MarkedInstances, options: CallOptions): Promise<void> {
    if (this.#lease?.lost.aborted) this.#dropLease();
    if (instances.size === 0 && this.#lease === undefined && !this.#owesTombstones) return;
    try {
      await this.#write(toPairs(instances), options);
    } catch (error) {
      if (!hasCode(error, 'LeaseNotFound')) throw error;
      this.#dropLease();
      await this.#write(toPairs(instances), options);
    }
  }

  /** Deletes the markers of previous runs that {@link publish} has not taken over. Has an effect only once. */
  async sweep(options: CallOptions): Promise<void> {
    if (this.#isSwept) return;
    const { kvs } = await this.#client.getPrefix(this.#writerPrefix, options);
    for (const { lease } of kvs) {
      if (lease === 0n || lease === this.#lease?.id) continue;
      await this.#client.leaseRevoke(lease, options).catch((error: unknown) => {
        if (!hasCode(error, 'LeaseNotFound')) throw error;
      });
    }
    this.#isSwept = true;
  }

  /** Deletes all markers, so that no instance is held when its lease ends. */
  async release(options: CallOptions): Promise<void> {
    if (this.#lease === undefined) return;
    await this.#lease.revoke(options);
    await this.sweep(options);
  }

  /** Leaves the markers for a successor. */
  close(): void {
    this.#lease?.close();
  }

  async #write(wanted: ReadonlyMap<string, string>, options: CallOptions): Promise<void> {
    // A lease survives an outage of the store, however long.
    this.#lease ??= await this.#client.keepLease(MARKER_TTL_SECONDS, { ...options, onOverdue() {} });
    const { id } = this.#lease;
    const recordKey = this.#recordKey(this.#lease);
    for (const key of wanted.keys()) this.#removed.delete(key);
    const changed = [...wanted].filter(([key, value]) => this.#stored.get(key) !== value);
    const vacated = [...this.#stored.keys()].filter((key) => key.startsWith(ADDRESSES_PREFIX) && !wanted.has(key));
    if (changed.length + vacated.length === 0 && !this.#isRecordDue) return;

    const claimed = changed.map(([key]) => key).filter((key) => key.startsWith(ADDRESSES_PREFIX));
    const [record, ...addresses] = await this.#read([recordKey, ...claimed], options);
    if (this.#detectReset(record)) return this.#write(wanted, options);
    const evicted = addresses.flatMap((kv) => (kv?.lease === id ? [] : toMarkerKeys(kv)));
    const tombstones = this.#owesTombstones ? this.#removed : new Set<string>();
    this.#isRecordDue = true;
    for (const [key] of changed) this.#stored.set(key, undefined);
    const revision = await this.#commit(
      [
        ...[...new Set(evicted)].filter((key) => !wanted.has(key) && !tombstones.has(key)).map((key) => del(key)),
        ...vacated.map((key) => this.#ifOwn(key, del(key))),
        ...[...tombstones].map((key) => this.#ifOwnOrAbsent(key, put(key, valueBytes(TOMBSTONE), id))),
        ...changed.map(([key, value]) => put(key, valueBytes(value), id)),
        put(recordKey, undefined, id),
      ],
      options,
    );
    for (const key of vacated) this.#stored.delete(key);
    for (const [key, value] of changed) this.#stored.set(key, value);
    this.#recordRevision = revision;
    this.#isRecordDue = false;
    this.#owesTombstones = false;
  }

  /** A later revision is no reset, but a write whose response was lost. */
  #detectReset(record: KeyValue | undefined): boolean {
    if ((record?.mod_revision ?? 0) >= this.#recordRevision) return false;
    this.#rewriteAll();
    return true;
  }

  #dropLease(): void {
    this.#lease?.close();
    this.#lease = undefined;
    this.#rewriteAll();
  }

  /** Readers treat a marker that a restore or rebuild has lost as still present, so removals need a tombstone. */
  #rewriteAll(): void {
    for (const key of this.#stored.keys()) this.#stored.set(key, undefined);
    this.#recordRevision = 0;
    this.#isRecordDue = true;
    this.#owesTombstones = true;
    this.#onReset();
  }

  #markerKeys(): string[] {
    return [...this.#stored.keys()].filter((key) => key.startsWith(MARKERS_PREFIX));
  }

  #recordKey({ id }: KeptLease): string {
    return this.#writerPrefix + id.toString(16);
  }

  #ifOwn(key: string, operation: RequestOp): RequestOp {
    return { request_txn: { compare: [hasLease(key, this.#lease?.id ?? 0n)], success: [operation], failure: [] } };
  }

  #ifOwnOrAbsent(key: string, operation: RequestOp): RequestOp {
    return {
      request_txn: { compare: [hasLease(key, 0n)], success: [operation], failure: [this.#ifOwn(key, operation)] },
    };
  }

  async #read(keys: readonly string[], options: CallOptions): Promise<(KeyValue | undefined)[]> {
    const found: (KeyValue | undefined)[] = [];
    for (let start = 0; start < keys.length; start += BATCH_OPS_MAX) {
      const batch = keys.slice(start, start + BATCH_OPS_MAX);
      const response = await this.#client.txn({ success: batch.map((key) => get(key)) }, options);
      found.push(...batch.map((_, index) => pairAt(response, index)));
    }
    return found;
  }

  /** Resolves with the revision of the last operation. */
  async #commit(operations: readonly RequestOp[], options: CallOptions): Promise<number> {
    let revision = 0;
    for (let start = 0; start < operations.length; start += BATCH_OPS_MAX) {
      const { header } = await this.#client.txn({ success: operations.slice(start, start + BATCH_OPS_MAX) }, options);
      revision = header?.revision ?? 0;
    }
    return revision;
  }
}

function toPairs(instances: MarkedInstances): Map<string, string> {
  const pairs = new Map<string, string>();
  const addresses = new Map<string, string[]>();
  for (const [fullName, instance] of instances) {
    const leases = Object.fromEntries([...instance.leases].map(([prefix, lease]) => [prefix, lease.toString(16)]));
    pairs.set(MARKERS_PREFIX + fullName, writeMarker({ leases, fixedMs: readHoldAttribute(instance.attrs) }));
    if (instance.port === 0) continue;
    const key = `${ADDRESSES_PREFIX}${instance.protocol}/${formatEndpoint(instance)}`;
    const names = addresses.get(key) ?? [];
    names.push(fullName);
    addresses.set(key, names);
  }
  for (const [key, names] of addresses) pairs.set(key, JSON.stringify({ instances: names.sort() }));
  return pairs;
}

/** The markers of the instances in an address record. An owner that is still running restores them. */
function toMarkerKeys(record: KeyValue | undefined): string[] {
  const { instances } = objectOf(record === undefined ? '' : textOf(record.value));
  return isStringList(instances) ? (instances as string[]).map((fullName) => MARKERS_PREFIX + fullName) : [];
}

/** Another writer can have the same name and ID under other prefixes. The later marker wins, as two would never settle. */
function isSettled(found: KeyValue | undefined, written: string | undefined, lease: bigint): boolean {
  if (found === undefined || written === undefined) return false;
  if (found.lease === lease) return textOf(found.value) === written;
  const [theirs, ours] = [textOf(found.value), written].map(readPrefixes);
  return theirs!.length > 0 && !theirs!.some((prefix) => ours!.includes(prefix));
}

function readPrefixes(text: string): string[] {
  const marker = readMarker(text);
  return marker instanceof InvalidRecord ? [] : Object.keys(marker.leases);
}
