/** Maintains the hold markers for one agent or application. See model/services/hold-marker.ts. */

import { GrpcStatus, hasCode, RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue, LeaseTimeToLiveResponse, RequestOp } from '../../core/wire/messages.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import {
  ADDRESSES_PREFIX,
  formatSentinelKey,
  formatWriterPrefix,
  MARKER_TTL_SECONDS,
  MARKERS_PREFIX,
  parseMarker,
  parseWriterRecord,
  serializeMarker,
  serializeWriterRecord,
} from '../../model/services/hold-marker.ts';
import type { CallOptions, EtcdClient, KeptLease } from '../kv/api.ts';
import { commitInBatches, readInBatches } from '../kv/batches.ts';
import { isDenial } from '../kv/denial.ts';
import { decodeText, encodeValue } from '../kv/key.ts';
import { del, guarded, hasLease, put } from '../kv/txn.ts';
import { type PruneClient, revokeLeases, waitForRound } from '../presence/prune-round.ts';
import { evictMarkers, ignoreRejection, listEvictions, parseServiceName } from './address-claims.ts';
import { evictDeadInstances } from './dead-instances.ts';
import { type MarkedInstances, MarkerContents, type RegistrationContent } from './marker-contents.ts';
import { pruneWriters } from './prune-writers.ts';

export type MarkerClient = PruneClient &
  Pick<EtcdClient, 'getPrefix'> & {
    leaseTimeToLive?(id: bigint, options?: CallOptions & { keys?: boolean }): Promise<LeaseTimeToLiveResponse>;
  };

export interface MarkerWriterEvents {
  /** The store has lost acknowledged writes. */
  onReset?(): void;
  /**
   * Other writers have registered these instances with the same service and address as one of this writer's instances.
   */
  onDuplicates?(fullNames: readonly string[]): void;
}

interface StoredRecord {
  readonly content: RegistrationContent;
  readonly text: string;
}

/** Calls must not overlap. Every method rejects with a RosterError on failure and is safe to retry. */
export class MarkerWriter {
  readonly #client: MarkerClient;
  readonly #writerId: string;
  readonly #writerNode: string | undefined;
  readonly #events: MarkerWriterEvents;
  readonly #desiredRecords = new MarkerContents();
  /** Indexed by key. The value is undefined if the key must be rewritten. */
  readonly #storedRecords = new Map<string, StoredRecord | undefined>();
  /** Maps each marker key in `#storedRecords` to its instance name. */
  readonly #markerNames = new Map<string, string>();
  /**
   * Markers deleted since the writer record was last written. A restore that undoes only these deletions leaves the
   * record unchanged.
   */
  readonly #retractedMarkers = new Set<string>();
  /** The only keys that may need a write. Undefined if any key may, as after a verification or a failed write. */
  #pendingKeys: Set<string> | undefined;
  #lease: KeptLease | undefined;
  /**
   * The writer record is rewritten after every change, so its revision reveals whether the store has lost any writes.
   */
  #recordRevision = 0;
  #isRecordDue = false;
  #isSweepDue = true;
  #hasPrunedWriters = false;
  #hasEvictedDead = false;
  /** Markers left by previous runs, with their leases. Loaded only when a sweep is overdue. */
  #inheritedMarkers: Map<string, bigint> | undefined;
  #sinceMs = Date.now();
  #writtenMs = 0;
  #digest: string | undefined;

  /** `writer` must be stable across restarts and unique among running writers. Set `node` if it is not in that name. */
  constructor(client: MarkerClient, writer: string, events: MarkerWriterEvents = {}, node?: string) {
    this.#client = client;
    this.#writerId = writer;
    this.#writerNode = node;
    this.#events = events;
  }

  /** Undefined until the sentinel has been written. Call {@link verify} if it is deleted. */
  get sentinelKey(): string | undefined {
    return this.#lease && this.#recordRevision > 0 ? formatSentinelKey(this.#lease.id) : undefined;
  }

  /** The next {@link publish} stores the digest in the writer record, even if no marker has changed. */
  setDigest(digest: string | undefined): void {
    this.#isRecordDue ||= digest !== this.#digest;
    this.#digest = digest;
  }

  /**
   * Must succeed before an instance is removed. Performs only deletes, which a full store still allows. If
   * `changedNames` is set, considers only those instances.
   */
  async retract(
    usable: { has(fullName: string): boolean },
    options: CallOptions,
    changedNames?: ReadonlySet<string>,
  ): Promise<void> {
    const keys: string[] = [];
    for (const name of changedNames ?? this.#markerNames.values())
      if (!usable.has(name) && this.#markerNames.has(MARKERS_PREFIX + name)) keys.push(MARKERS_PREFIX + name);
    if (keys.length === 0) return;
    const written = keys.filter((key) => this.#storedRecords.get(key) !== undefined);
    try {
      await this.#delete(keys, options);
    } catch (error) {
      // Losing permission for one service must not cause instances of other services to be held.
      if (isDenial(error)) for (const key of written) await this.#delete([key], options).catch(ignoreRejection);
      throw error;
    }
  }

  async #delete(keys: readonly string[], options: CallOptions): Promise<void> {
    for (const key of keys) {
      this.#storedRecords.set(key, undefined);
      this.#pendingKeys?.add(key);
    }
    await commitInBatches(
      this.#client,
      keys.map((key) => this.#guardByLease(key, del(key))),
      options,
    );
    this.#isRecordDue = true;
    for (const key of keys) {
      this.#storedRecords.delete(key);
      this.#markerNames.delete(key);
      this.#retractedMarkers.add(key);
    }
  }

  /**
   * Like {@link retract}, but for markers left by previous runs. {@link publish} normally deletes them, but cannot
   * while the store is full. `usable` must be complete.
   */
  async retractInherited(usable: { has(fullName: string): boolean }, options: CallOptions): Promise<void> {
    if (!this.#isSweepDue) return;
    this.#inheritedMarkers ??= await this.#listInheritedMarkers(options);
    const unusable = [...this.#inheritedMarkers].filter(([key]) => !usable.has(key.slice(MARKERS_PREFIX.length)));
    await commitInBatches(
      this.#client,
      unusable.map(([key, lease]) => this.#guardByLease(key, del(key), lease)),
      options,
    );
    for (const [key] of unusable) this.#inheritedMarkers.delete(key);
  }

  /** Finds markers that other clients have deleted or changed, so that {@link publish} can restore them. */
  async verify(options: CallOptions): Promise<void> {
    const lease = this.#lease;
    if (lease === undefined) return;
    this.#pendingKeys = undefined;
    const keys = [...this.#markerNames.keys()];
    const [recordKey, sentinelKey] = [this.#formatRecordKey(lease), formatSentinelKey(lease.id)];
    let [record, sentinel, ...markers] = await readInBatches(this.#client, [recordKey, sentinelKey, ...keys], options);
    if (this.#isOutdated(record)) return this.#restartWithNewLease(options);
    if (sentinel === undefined) {
      await commitInBatches(this.#client, [this.#guardByLease(recordKey, putSentinel(lease.id))], options).catch(
        ignoreRejection,
      );
      // Evictions go unnoticed while there is no sentinel.
      markers = await readInBatches(this.#client, keys, options);
    }
    for (const [index, key] of keys.entries()) {
      if (!isMarkerUpToDate(markers[index], this.#storedRecords.get(key)?.text, lease.id))
        this.#storedRecords.set(key, undefined);
    }
  }

  /**
   * Writes the markers that have changed. Call this after writing the instances. With `isComplete`, also deletes
   * markers left by previous runs. Resolves with false if the store has lost earlier writes, in which case it must be
   * called again. If `changedNames` is set, `instances` covers only those, and the others stay as last published.
   */
  async publish(
    instances: MarkedInstances,
    isComplete: boolean,
    options: CallOptions,
    changedNames?: ReadonlySet<string>,
  ): Promise<boolean> {
    if (isComplete && this.#sinceMs !== 0) {
      this.#sinceMs = 0;
      this.#isRecordDue = true;
    }
    for (const key of this.#desiredRecords.update(instances, changedNames)) this.#pendingKeys?.add(key);
    const keys = changedNames && this.#pendingKeys;
    this.#pendingKeys = undefined;
    if (!(await this.#write(keys, options))) {
      await this.#restartWithNewLease(options);
      return false;
    }
    this.#pendingKeys = new Set();
    if (this.#sinceMs === 0 && this.#isSweepDue) await this.#sweep(options);
    await this.#prune(instances);
    return true;
  }

  /**
   * Deletes all markers, so that no instance is held when its lease expires. The writer record remains as proof that
   * the deletion was deliberate.
   */
  async release(options: CallOptions): Promise<void> {
    if (this.#writtenMs === 0) return;
    try {
      await this.retract(new Set(), options);
      if (!(await this.publish(new Map(), true, options))) await this.publish(new Map(), true, options);
    } catch (error) {
      // A client that has been closed can still revoke its leases.
      if (error instanceof RosterError && error.status === GrpcStatus.CANCELLED) await this.#lease?.revoke(options);
      else throw error;
    } finally {
      this.close();
    }
  }

  /** Leaves the markers in place for a successor. */
  close(): void {
    this.#lease?.close();
  }

  /** Resolves with false if the store has lost the lease or the writer record. */
  async #write(keys: ReadonlySet<string> | undefined, options: CallOptions): Promise<boolean> {
    if (this.#lease?.lost.aborted) return false;
    const desired = this.#desiredRecords;
    const changed = desired.listChangedRecords(this.#storedRecords, keys);
    const vacated = [...(keys ?? this.#storedRecords).keys()].filter(
      (key) => !desired.has(key) && key.startsWith(ADDRESSES_PREFIX) && this.#storedRecords.has(key),
    );
    if (changed.length + vacated.length === 0 && !this.#isRecordDue) return true;
    // Keep the lease through a store outage of any length.
    this.#lease ??= await this.#client.keepLease(MARKER_TTL_SECONDS, { ...options, onOverdue() {} });
    const { id } = this.#lease;
    const recordKey = this.#formatRecordKey(this.#lease);
    const claimed = changed.map(([key]) => key).filter((key) => key.startsWith(ADDRESSES_PREFIX));
    const [record, ...found] = await readInBatches(
      this.#client,
      [recordKey, ...claimed, ...this.#retractedMarkers],
      options,
    );
    if (this.#isOutdated(record) || found.slice(claimed.length).some((marker) => marker?.lease === id)) return false;

    await this.#claimAddresses(found.slice(0, claimed.length), options);
    // Keeps `sinceMs` and `writtenMs` in order even if the clock is set back.
    const writtenMs = Math.max(Date.now(), this.#sinceMs, this.#writtenMs + 1);
    const origin = { writer: this.#writerId, writerNode: this.#writerNode, writtenMs };
    const written = changed.map(([key, content]): [string, StoredRecord] => {
      if (typeof content === 'string') return [key, { content, text: content }];
      const leases = Object.fromEntries([...content.leases].map(([prefix, lease]) => [prefix, lease.toString(16)]));
      return [key, { content, text: serializeMarker({ ...content, leases, ...origin }) }];
    });
    this.#writtenMs = writtenMs;
    this.#isRecordDue = true;
    for (const [key, content] of changed) {
      this.#storedRecords.set(key, undefined);
      this.#retractedMarkers.delete(key);
      if (typeof content !== 'string') this.#markerNames.set(key, content.name);
    }
    try {
      this.#recordRevision = await commitInBatches(
        this.#client,
        [
          ...(this.#recordRevision === 0 ? [putSentinel(id)] : []),
          ...vacated.map((key) => this.#guardByLease(key, del(key))),
          ...written.map(([key, { text }]) => put(key, encodeValue(text), id)),
          put(
            recordKey,
            encodeValue(serializeWriterRecord({ sinceMs: this.#sinceMs, writtenMs, digest: this.#digest })),
            id,
          ),
        ],
        options,
      );
    } catch (error) {
      if (hasCode(error, 'LeaseNotFound')) return false;
      throw error;
    }
    for (const key of vacated) this.#storedRecords.delete(key);
    for (const [key, entry] of written) this.#storedRecords.set(key, entry);
    this.#retractedMarkers.clear();
    this.#isRecordDue = false;
    return true;
  }

  async #claimAddresses(addressRecords: readonly (KeyValue | undefined)[], options: CallOptions): Promise<void> {
    const evictions = listEvictions(addressRecords).filter(
      ({ name, lease }) => lease !== this.#lease?.id && !this.#desiredRecords.has(MARKERS_PREFIX + name),
    );
    if (evictions.length === 0) return;
    await evictMarkers(this.#client, evictions, options);
    const ownLeases = new Set((await this.#listRecords(options)).map(({ lease }) => lease));
    const duplicates = evictions.filter(({ name, addressKey, lease }) => {
      return (
        !ownLeases.has(lease) &&
        this.#desiredRecords.listNamesAt(addressKey).map(parseServiceName).includes(parseServiceName(name))
      );
    });
    if (duplicates.length > 0) this.#events.onDuplicates?.(duplicates.map(({ name }) => name));
  }

  /** A later revision indicates a write whose response was lost, not a reset. */
  #isOutdated(record: KeyValue | undefined): boolean {
    return (record?.mod_revision ?? 0) < this.#recordRevision;
  }

  /** Switches to a new lease, because a restore can resurrect deleted markers on the old one. */
  async #restartWithNewLease(options: CallOptions): Promise<void> {
    const others = (await this.#listRecords(options)).map(({ value }) => parseWriterRecord(decodeText(value)));
    this.#lease?.close();
    this.#lease = undefined;
    this.#storedRecords.clear();
    this.#markerNames.clear();
    this.#retractedMarkers.clear();
    this.#recordRevision = 0;
    this.#isRecordDue = true;
    // A second process with the same name revoked the lease. Revoking its lease in turn would start an endless loop.
    if (others.some((record) => record !== undefined && record.writtenMs > this.#writtenMs)) return;
    this.#isSweepDue = true;
    this.#events.onReset?.();
  }

  async #sweep(options: CallOptions): Promise<void> {
    const leases = (await this.#listRecords(options)).map(({ lease }) => lease);
    const inherited = leases.filter((lease) => lease !== 0n && lease !== this.#lease?.id);
    await revokeLeases(this.#client, inherited, options);
    this.#isSweepDue = false;
    this.#inheritedMarkers = undefined;
  }

  /** Each step runs once per writer, so the pruning keeps pace with the starts that cause the leftovers. */
  async #prune(instances: MarkedInstances): Promise<void> {
    const rounds: Promise<void>[] = [];
    if (!this.#hasPrunedWriters && this.#lease !== undefined) {
      this.#hasPrunedWriters = true;
      rounds.push(pruneWriters(this.#client));
    }
    if (!this.#hasEvictedDead && instances.size > 0) {
      this.#hasEvictedDead = true;
      rounds.push(evictDeadInstances(this.#client, new Set(Array.from(instances.values(), ({ ip }) => ip))));
    }
    if (rounds.length > 0) await waitForRound(Promise.all(rounds));
  }

  async #listInheritedMarkers(options: CallOptions): Promise<Map<string, bigint>> {
    const markers = new Map<string, bigint>();
    for (const { lease } of await this.#listRecords(options)) {
      if (lease === 0n || lease === this.#lease?.id) continue;
      for (const key of (await this.#client.leaseTimeToLive?.(lease, { ...options, keys: true }))?.keys ?? []) {
        if (key.startsWith(MARKERS_PREFIX)) markers.set(byteStringToUtf8(key), lease);
      }
    }
    return markers;
  }

  async #listRecords(options: CallOptions): Promise<readonly KeyValue[]> {
    return (await this.#client.getPrefix(formatWriterPrefix(this.#writerId), options)).kvs;
  }

  #formatRecordKey({ id }: KeptLease): string {
    return formatWriterPrefix(this.#writerId) + id.toString(16);
  }

  #guardByLease(key: string, operation: RequestOp, lease = this.#lease?.id ?? 0n): RequestOp {
    return guarded(hasLease(key, lease), operation);
  }
}

const putSentinel = (lease: bigint): RequestOp => put(formatSentinelKey(lease), undefined, lease);

/**
 * Another writer can use the same name and ID under different prefixes. The later marker wins; otherwise the two
 * writers would overwrite each other forever.
 */
function isMarkerUpToDate(found: KeyValue | undefined, written: string | undefined, lease: bigint): boolean {
  if (found === undefined || written === undefined) return false;
  if (found.lease === lease) return decodeText(found.value) === written;
  const [theirs, ours] = [decodeText(found.value), written].map(parseMarkerPrefixes);
  return theirs!.length > 0 && !theirs!.some((prefix) => ours!.includes(prefix));
}

function parseMarkerPrefixes(text: string): string[] {
  const marker = parseMarker(text);
  return marker instanceof InvalidRecord ? [] : Object.keys(marker.leases);
}
