/**
 * Applies v2 API writes to the latest state, following the rules of etcd's v2store. Each write takes at most one
 * revision. This runs at apply time, so it uses the timestamp that the receiving member put in the request rather than
 * a clock.
 */

import { RosterError } from '../errors.ts';
import type { Lessor } from '../lease/lessor.ts';
import type { KvStore, KvWriter } from '../mvcc/kv-store.ts';
import { assert } from '../util/assert.ts';
import { type ByteString, bytesEqual, EMPTY_BYTES, toByteString } from '../util/bytes.ts';
import type { KeyValue } from '../wire/messages.ts';
import { V2Action, V2Op, type V2Record, type V2Request } from '../wire/stored.ts';
import { V2Code, V2StoreError } from './errors.ts';
import type { V2Node, V2Result } from './node.ts';
import {
  buildInOrderPath,
  LAST_DELETION_KEY,
  parseMarkerKey,
  ROOT_PATH,
  toFileRecordKey,
  toFileRecordSpan,
  toMarkerKey,
  toMarkerSpan,
  toSubtreeSpan,
} from './paths.ts';
import {
  createDirNode,
  createEmptyRecord,
  createFileNode,
  decodeRecord,
  encodeRecord,
  readFileRecord,
} from './record.ts';
import { findUnmarkedAncestors, hasDescendants, isDir, missingPathError, readDirNode, readLatestPair } from './tree.ts';

const { SET, CREATE, UPDATE, COMPARE_AND_SWAP, DELETE, COMPARE_AND_DELETE, NONE, EXPIRE } = V2Action.values;
const LEASE_ID_MAX = 2n ** 63n - 1n;

export interface V2State {
  readonly store: KvStore;
  readonly lessor: Lessor;
}

/**
 * `entryId` is the request ID, from which the lease ID is derived. In addition to v2 errors, this may fail with
 * LeaseTTLTooLarge.
 */
export function applyV2(state: V2State, request: V2Request, entryId: bigint): V2Result | V2StoreError | RosterError {
  return new V2WriteOperation(state, request, entryId).run();
}

/** An existing node and its lease. */
interface ExistingNode {
  readonly node: V2Node;
  /** The lease that v2 created for the node. */
  readonly lease: bigint;
}

class V2WriteOperation {
  readonly #store: KvStore;
  readonly #lessor: Lessor;
  readonly #request: V2Request;
  readonly #entryId: bigint;
  /** The store's revision before the write. */
  readonly #index: number;

  constructor({ store, lessor }: V2State, request: V2Request, entryId: bigint) {
    this.#store = store;
    this.#lessor = lessor;
    this.#request = request;
    this.#entryId = entryId;
    this.#index = store.revision;
  }

  run(): V2Result | V2StoreError | RosterError {
    const { op, path } = this.#request;
    const { values } = V2Op;
    if (op === values.POST) return this.#create(buildInOrderPath(path, this.#index + 1));
    if (path === ROOT_PATH) return this.#rejectRootWrite();
    if (op === values.SET) return this.#set();
    if (op === values.CREATE) return this.#create(path);
    if (op === values.UPDATE) return this.#update();
    if (op === values.COMPARE_AND_SWAP) return this.#compareAndSwap();
    if (op === values.DELETE) return this.#delete();
    assert(op === values.COMPARE_AND_DELETE, 'a v2 write is one of seven');
    return this.#compareAndDelete();
  }

  #rejectRootWrite(): V2StoreError {
    // For compare-and-delete, etcd checks for a directory before it checks for the root.
    if (this.#request.op === V2Op.values.COMPARE_AND_DELETE) return this.#createError(V2Code.NOT_FILE, ROOT_PATH);
    return this.#createError(V2Code.ROOT_READ_ONLY, ROOT_PATH);
  }

  // ---- writes

  #set(): V2Result | V2StoreError | RosterError {
    const { path, refresh, dir, value } = this.#request;
    const found = this.#find(path);
    if (found === undefined && refresh) return missingPathError(this.#store, path, this.#index);
    if (found?.node.dir === true) return this.#createError(V2Code.NOT_FILE, path);
    return this.#put(path, SET, dir, refresh ? (found!.node.value ?? EMPTY_BYTES) : value, found);
  }

  #create(path: ByteString): V2Result | V2StoreError | RosterError {
    const found = this.#find(path);
    if (found !== undefined) return this.#createError(V2Code.NODE_EXIST, path);
    return this.#put(path, CREATE, this.#request.dir, this.#request.value, undefined);
  }

  #update(): V2Result | V2StoreError | RosterError {
    const { path, value, refresh } = this.#request;
    const found = this.#find(path);
    if (found === undefined) return missingPathError(this.#store, path, this.#index);
    if (found.node.dir && value.length > 0) return this.#createError(V2Code.NOT_FILE, path);
    const newValue = refresh && !found.node.dir ? found.node.value! : value;
    return this.#put(path, UPDATE, found.node.dir, newValue, found);
  }

  #compareAndSwap(): V2Result | V2StoreError | RosterError {
    const { path, value, refresh } = this.#request;
    const found = this.#findAndCompare();
    if (found instanceof V2StoreError) return found;
    return this.#put(path, COMPARE_AND_SWAP, false, refresh ? found.node.value! : value, found);
  }

  #compareAndDelete(): V2Result | V2StoreError {
    const found = this.#findAndCompare();
    return found instanceof V2StoreError ? found : this.#deleteNode(COMPARE_AND_DELETE, found);
  }

  #delete(): V2Result | V2StoreError {
    const { path, dir, recursive } = this.#request;
    const found = this.#find(path);
    if (found === undefined) return missingPathError(this.#store, path, this.#index);
    if (found.node.dir) {
      if (!dir && !recursive) return this.#createError(V2Code.NOT_FILE, path);
      if (!recursive && hasDescendants(this.#store, path)) return this.#createError(V2Code.DIR_NOT_EMPTY, path);
    }
    return this.#deleteNode(DELETE, found);
  }

  // ---- lookup

  #find(path: ByteString): ExistingNode | undefined {
    const pair = readLatestPair(this.#store, path);
    if (pair !== undefined) {
      const record = readFileRecord((key) => readLatestPair(this.#store, key), pair);
      return { node: createFileNode(pair, record), lease: record?.lease === pair.lease ? pair.lease : 0n };
    }
    if (!isDir(this.#store, path)) return undefined;
    const marker = readLatestPair(this.#store, toMarkerKey(path));
    const lease = decodeRecord(marker)?.lease ?? 0n;
    return { node: readDirNode(this.#store, path), lease: lease === marker?.lease ? lease : 0n };
  }

  #findAndCompare(): ExistingNode | V2StoreError {
    const { path, prev_value: value, prev_index: index } = this.#request;
    const found = this.#find(path);
    if (found === undefined) return missingPathError(this.#store, path, this.#index);
    if (found.node.dir) return this.#createError(V2Code.NOT_FILE, path);
    const actual = found.node.value!;
    const sameValue = value.length === 0 || bytesEqual(value, actual);
    const sameIndex = index === 0n || index === BigInt(found.node.modified);
    if (sameValue && sameIndex) return found;
    const valueMismatch = `[${toByteString(value)} != ${toByteString(actual)}]`;
    const indexMismatch = `[${index} != ${found.node.modified}]`;
    const cause = sameValue ? indexMismatch : sameIndex ? valueMismatch : `${valueMismatch} ${indexMismatch}`;
    return this.#createError(V2Code.TEST_FAILED, cause);
  }

  #createError(code: V2Code, cause: ByteString): V2StoreError {
    return new V2StoreError(code, cause, this.#index);
  }

  // ---- mutations

  /** Writes file or directory `path`; `found` is the existing node. */
  #put(
    path: ByteString,
    action: typeof SET | typeof CREATE | typeof UPDATE | typeof COMPARE_AND_SWAP,
    dir: boolean,
    value: Uint8Array,
    found: ExistingNode | undefined,
  ): V2Result | V2StoreError | RosterError {
    // The ancestors of an existing node exist, but may lack markers if v3 clients created it. A set adds them.
    const unmarked = found === undefined || action === SET ? findUnmarkedAncestors(this.#store, path, this.#index) : [];
    if (unmarked instanceof V2StoreError) return unmarked;
    const lease = this.#grantLease();
    if (lease instanceof RosterError) return lease;
    const { time_ms, ttl, has_ttl } = this.#request;
    // A new node always notifies watchers.
    const refresh = this.#request.refresh && action !== CREATE;
    const expires_ms = has_ttl ? time_ms + ttl * 1000 : 0;
    const keepsCreated = action === UPDATE || action === COMPARE_AND_SWAP;
    const revision = this.#index + 1;
    const created = keepsCreated ? found!.node.created : revision;
    const record = () => encodeRecord({ ...createEmptyRecord(action), created, expires_ms, lease, time_ms, refresh });
    const writer = this.#store.write();
    for (const ancestor of unmarked) writer.put(toMarkerKey(ancestor), IMPLICIT_DIR_MARKER, 0n);
    if (dir) {
      if (found?.node.dir === false) this.#deleteFile(writer, path);
      writer.put(toMarkerKey(path), record(), lease);
    } else {
      writer.put(path, value, lease);
      const isPlainSet = action === SET && !has_ttl && (found?.node.expiresMs ?? 0) === 0;
      if (!isPlainSet) writer.put(toFileRecordKey(path), record(), 0n);
      else if (writer.meta(toFileRecordKey(path)) !== undefined) writer.deleteRange(toFileRecordKey(path), '');
    }
    writer.end();
    revokeLeaseIfUnused(this.#lessor, found?.lease ?? 0n);
    const node = dir
      ? { ...createDirNode(path, created, expires_ms), modified: revision }
      : { path, value, dir, expiresMs: expires_ms, lease: 0n, modified: revision, created };
    return this.#createResult(action, node, found?.node);
  }

  /** Deletes the node. A directory is deleted recursively. */
  #deleteNode(action: typeof DELETE | typeof COMPARE_AND_DELETE, { node, lease }: ExistingNode): V2Result {
    const { time_ms } = this.#request;
    const record = { ...createDeletionRecord(action, node), time_ms };
    const isPlainDelete = action === DELETE && !node.dir && node.expiresMs === 0;
    const leases = removeNode(this.#store, node, isPlainDelete ? undefined : record);
    for (const leaseId of [lease, ...leases]) revokeLeaseIfUnused(this.#lessor, leaseId);
    return this.#createResult(
      action,
      { ...node, value: undefined, expiresMs: 0, lease: 0n, modified: this.#index + 1 },
      node,
    );
  }

  #deleteFile(writer: KvWriter, path: ByteString): void {
    writer.deleteRange(path, '');
    writer.deleteRange(toFileRecordKey(path), '');
  }

  /** Grants a lease for the node. Returns 0n if the node has no TTL. */
  #grantLease(): bigint | RosterError {
    const { has_ttl, ttl } = this.#request;
    if (!has_ttl) return 0n;
    let id = this.#entryId & LEASE_ID_MAX;
    while (id === 0n || this.#lessor.has(id)) id = (id + 1n) & LEASE_ID_MAX;
    const granted = this.#lessor.grant(id, BigInt(ttl), 0);
    return granted instanceof RosterError ? granted : id;
  }

  #createResult(action: V2Result['action'], node: V2Node, prevNode: V2Node | undefined): V2Result {
    const { refresh, time_ms: timeMs } = this.#request;
    return { action, node, prevNode, refresh: refresh && prevNode !== undefined, index: this.#index + 1, timeMs };
  }
}

/** The marker value for an implicitly created directory. */
const IMPLICIT_DIR_MARKER: Uint8Array = encodeRecord(createEmptyRecord(NONE));

function createDeletionRecord(action: number, { path, dir, created, modified, expiresMs }: V2Node): V2Record {
  return { ...createEmptyRecord(action), path, dir, created, modified, expires_ms: expiresMs };
}

/**
 * In a single revision, deletes a node, its descendants, their records and `keys`, and stores the `deletion` record.
 * Returns the leases that v2 created for the descendants.
 */
function removeNode(
  store: KvStore,
  { path, dir }: V2Node,
  deletion: V2Record | undefined,
  keys: readonly ByteString[] = [],
): bigint[] {
  const spans = dir ? [toSubtreeSpan(path), toMarkerSpan(path), toFileRecordSpan(path)] : [];
  const leases: bigint[] = [];
  for (const { from, to } of spans.slice(1)) {
    for (const pair of listPairs(store, from, to)) {
      const lease = decodeRecord(pair)?.lease ?? 0n;
      if (lease !== 0n) leases.push(lease);
    }
  }
  const writer = store.write();
  if (!dir) {
    writer.deleteRange(path, '');
    writer.deleteRange(toFileRecordKey(path), '');
  }
  for (const { from, to } of spans) writer.deleteRange(from, to);
  for (const key of keys) writer.deleteRange(key, '');
  if (deletion !== undefined) writer.put(LAST_DELETION_KEY, encodeRecord(deletion), 0n);
  writer.end();
  return leases;
}

function listPairs(store: KvStore, from: ByteString, to: ByteString): KeyValue[] {
  const result = store.range(from, to);
  assert(typeof result !== 'string', 'the latest revision can always be read');
  return result.kvs;
}

// ---- expiry

/**
 * Finds the node for which v2 created lease `id`, if the node still has that lease. Such a node expires the way v2
 * clients expect, with a directory taking its subtree with it. Returns `undefined` for any other lease, which deletes
 * only its own keys.
 */
export function findLeasedNode(store: KvStore, id: bigint, keys: Iterable<ByteString>): V2Node | undefined {
  for (const key of keys) {
    const dir = parseMarkerKey(key);
    if (dir !== undefined) {
      if (decodeRecord(readLatestPair(store, key))?.lease === id) return readDirNode(store, dir);
    } else if (store.meta(toFileRecordKey(key)) !== undefined) {
      const pair = readLatestPair(store, key);
      const record = pair === undefined ? undefined : readFileRecord((at) => readLatestPair(store, at), pair);
      if (pair !== undefined && record?.lease === id) return createFileNode(pair, record);
    }
  }
  return undefined;
}

/**
 * In a single revision, deletes the expired `node` and the other `keys` attached to its lease, which must already be
 * revoked.
 */
export function expireNode({ store, lessor }: V2State, node: V2Node, keys: readonly ByteString[]): void {
  const record = { ...createDeletionRecord(EXPIRE, node), time_ms: node.expiresMs };
  for (const lease of removeNode(store, node, record, keys)) revokeLeaseIfUnused(lessor, lease);
}

/** Revokes a lease whose node was deleted or given a new lease, unless a v3 client has attached a key to it. */
function revokeLeaseIfUnused(lessor: Lessor, lease: bigint): void {
  if (lease === 0n || !lessor.has(lease)) return;
  for (const _key of lessor.getKeys(lease)) return;
  lessor.revoke(lease);
}
