/**
 * Records enough of what a watch has seen to detect whether the store still has the same history. After a restore or
 * rebuild, the cluster ID may be unchanged and the revision may have overtaken the old one, so keys are compared as
 * well.
 */
import { RosterError } from '../../core/errors.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import { crc32 } from '../../core/util/crc32.ts';
import {
  EventType,
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
  type ResponseHeader,
} from '../../core/wire/messages.ts';
import type { EtcdClient, WatchEvent, WatchHistory } from '../kv/api.ts';
import type { RequestRange } from '../kv/key.ts';

/**
 * A listed range within these limits is compared in full, which also detects a rebuild that replayed a modified script.
 */
export const COMPARED_KEYS_MAX = 256;
const COMPARED_BYTES_MAX = 256 * 1024;
const HASHED_BYTES_MAX = 16 * 1024;

/**
 * No reader falls this many revisions behind. The documented value for `snapshot restore --bump-revision` is ten times
 * larger.
 */
export const BUMPED_REVISIONS_MIN = 100_000_000;

interface Fingerprint {
  readonly revision: number;
  readonly lease: bigint;
  /** Also 0 if the key was listed without its value. */
  readonly bytes: number;
  readonly checksum: number;
}

export interface CheckpointStart {
  readonly revision: number;
  /** All key-value pairs in the range at `revision`, if they were listed. */
  readonly kvs?: readonly KeyValue[];
  /** The watch's start revision, if it is known before the store reports one. */
  readonly startRevision?: number | undefined;
  /** Whether the watch filters events, in which case the range can change without the checkpoint seeing it. */
  readonly isFiltered?: boolean;
}

export class Checkpoint implements WatchHistory {
  readonly range: RequestRange;
  readonly createdMs = performance.now();
  unverifiedAt: number | undefined;
  readonly #client: Pick<EtcdClient, 'range'>;
  readonly #isFiltered: boolean;
  #revision: number;
  #clusterId = 0n;
  /** No key in the range was written between this revision (exclusive) and {@link revision}. */
  #lastWriteRevision: number;
  /** The key that changed at `#lastWriteRevision`. It has no fingerprint if it was deleted. */
  #lastChangedKey: { readonly key: ByteString; readonly fingerprint: Fingerprint | undefined } | undefined;
  #count: number | undefined;
  /** The fingerprint of every key, kept only while the range is small. */
  #fingerprints: Map<ByteString, Fingerprint> | undefined;

  constructor(client: Pick<EtcdClient, 'range'>, range: RequestRange, start: CheckpointStart) {
    const { revision, kvs, startRevision = 0, isFiltered } = start;
    this.#client = client;
    this.range = { key: range.key, range_end: range.range_end };
    this.#isFiltered = isFiltered ?? false;
    this.#revision = revision;
    this.#lastWriteRevision = Math.max(revision, startRevision - 1);
    if (kvs === undefined) return;
    let newest: KeyValue | undefined;
    for (const kv of kvs) if (kv.mod_revision > (newest?.mod_revision ?? 0)) newest = kv;
    this.#lastWriteRevision = newest?.mod_revision ?? 0;
    this.#lastChangedKey = newest && { key: newest.key, fingerprint: takeFingerprint(newest) };
    this.#count = kvs.length;
    if (kvs.length <= COMPARED_KEYS_MAX) this.#fingerprints = new Map(kvs.map((kv) => [kv.key, takeFingerprint(kv)]));
  }

  /** All changes to the range up to this revision have been seen. */
  get revision(): number {
    return this.#revision;
  }

  record(revision: number, events: readonly WatchEvent[], header?: ResponseHeader): void {
    // A watch without an initial list knows nothing about the history before its first recorded revision.
    if (this.#revision === 0) this.#lastWriteRevision = Math.max(this.#lastWriteRevision, revision);
    this.#revision = Math.max(this.#revision, revision);
    this.#clusterId ||= header?.cluster_id ?? 0n;
    const last = events.at(-1);
    if (last === undefined) return;
    this.#lastWriteRevision = last.kv.mod_revision;
    this.#lastChangedKey = { key: last.kv.key, fingerprint: isDeletion(last) ? undefined : takeFingerprint(last.kv) };
    if (this.#count === undefined) return;
    for (const event of events) {
      const { key, version } = event.kv;
      this.#count += isDeletion(event) ? -1 : Number(version === 1);
      if (this.#count > COMPARED_KEYS_MAX) this.#fingerprints = undefined;
      if (isDeletion(event)) this.#fingerprints?.delete(key);
      else this.#fingerprints?.set(key, takeFingerprint(event.kv));
    }
  }

  async findReset(signal: AbortSignal): Promise<number | undefined> {
    if (this.#revision === 0) return undefined;
    let header: ResponseHeader | undefined;
    const read: RangeReader = async (request) => {
      const response = await this.#client.range(request, { signal });
      ({ header } = response);
      return response;
    };
    let isIntact = true;
    this.unverifiedAt = undefined;
    try {
      isIntact = await this.#matchesStore(read);
    } catch (error) {
      if (!(error instanceof RosterError) || !(error.code === 'FutureRev' || error.code === 'Compacted')) throw error;
      const current = (await read({ key: this.range.key, count_only: true })).header?.revision ?? 0;
      isIntact = error.code === 'Compacted' && current - this.#revision < BUMPED_REVISIONS_MIN;
      // A watch can start at the compacted revision, and would then extend a list that may belong to a different
      // history.
      if (this.#count !== undefined) this.unverifiedAt = current;
    }
    const isSameCluster = this.#clusterId === 0n || this.#clusterId === header?.cluster_id;
    return isIntact && isSameCluster ? undefined : (header?.revision ?? 1);
  }

  /** A restore preserves a prefix of the history, so one matching change implies that all earlier changes match too. */
  async #matchesStore(read: RangeReader): Promise<boolean> {
    const revision = this.#revision;
    const all = this.#fingerprints;
    if (all !== undefined && sumBytes(all.values()) <= COMPARED_BYTES_MAX) {
      const { kvs } = await read({ ...this.range, revision, limit: all.size + 1 });
      return kvs.length === all.size && kvs.every((kv) => matchesFingerprint(kv, all.get(kv.key)));
    }
    if (!(await this.#matchesLastChange(read))) return false;
    if (this.#lastWriteRevision >= revision || this.#isFiltered) return true;
    // Only a range that has been quiet since its last change needs this scan. It transfers at most one key.
    const since = { revision, min_mod_revision: this.#lastWriteRevision + 1, keys_only: true, limit: 1 };
    const { kvs, count } = await read({ ...this.range, ...since });
    return kvs.length === 0 && count === (this.#count ?? count);
  }

  async #matchesLastChange(read: RangeReader): Promise<boolean> {
    const revision = this.#isFiltered && this.#lastChangedKey !== undefined ? this.#lastWriteRevision : this.#revision;
    if (this.#lastChangedKey === undefined) {
      // Fails if the store has not reached the revision.
      await read({ key: this.range.key, revision, count_only: true });
      return true;
    }
    const { key, fingerprint } = this.#lastChangedKey;
    const [found] = (await read({ key, revision })).kvs;
    if (fingerprint !== undefined) return found !== undefined && matchesFingerprint(found, fingerprint);
    if (found !== undefined) return false;
    try {
      // A transaction cannot both write and delete a key, so a deleted key must have existed one revision earlier.
      return (await read({ key, revision: this.#lastWriteRevision - 1, count_only: true })).count === 1;
    } catch (error) {
      if (error instanceof RosterError && error.code === 'Compacted') return true;
      throw error;
    }
  }
}

type RangeReader = (request: Partial<RangeRequest>) => Promise<RangeResponse>;

const isDeletion = ({ type }: WatchEvent): boolean => type === EventType.values.DELETE;

function takeFingerprint({ mod_revision, lease, value }: KeyValue): Fingerprint {
  const hashed = value.length > HASHED_BYTES_MAX ? value.subarray(0, HASHED_BYTES_MAX) : value;
  return { revision: mod_revision, lease, bytes: value.length, checksum: crc32(hashed) };
}

function matchesFingerprint(kv: KeyValue, seen: Fingerprint | undefined): boolean {
  if (seen?.revision !== kv.mod_revision) return false;
  const { lease, bytes, checksum } = takeFingerprint(kv);
  // If the key was listed without its value, only the revision can be compared.
  return seen.bytes === 0 || (lease === seen.lease && bytes === seen.bytes && checksum === seen.checksum);
}

function sumBytes(fingerprints: Iterable<Fingerprint>): number {
  let sum = 0;
  for (const { bytes } of fingerprints) sum += bytes;
  return sum;
}
