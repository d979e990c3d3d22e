/**
 * The interface through which Roster's own programs (registrator, renderer, command line) use a store: plain etcd v3,
 * so that they work with any etcd. Implemented by client.ts. A key given as `string` is UTF-8 text, one given as
 * Uint8Array raw bytes.
 */
import type { RosterError } from '../../core/errors.ts';
import type {
  DeleteRangeResponse,
  Event,
  KeyValue,
  MemberListResponse,
  PutResponse,
  RangeRequest,
  RangeResponse,
  ResponseHeader,
  StatusResponse,
  TxnRequest,
  TxnResponse,
  WatchCreateRequest,
} from '../../core/wire/messages.ts';

export type Key = string | Uint8Array;

export interface CallOptions {
  signal?: AbortSignal;
  /** Time limit of this call in milliseconds; the client's default if absent. */
  timeoutMs?: number;
  /** Why a write is made, in one line: kept with the change, and shown by `rosterctl history`. Reads ignore it. */
  reason?: string | undefined;
}

export interface DelegatedCall extends CallTarget {
  /** Another user's token. Roster records the write under that user, but checks this client's permissions. */
  authorToken?: string | undefined;
}

/** The target of a call: any reachable endpoint, or the named one. */
export interface CallTarget extends CallOptions {
  endpoint?: string;
}

/** A change of one key. A deletion has the key and the revision of the deletion, and no value. */
export type WatchEvent = Event & { kv: KeyValue };

/** One item of a watch. Revisions arrive whole, in order and exactly once, even across reconnects. */
export type WatchItem =
  | { kind: 'events'; revision: number; events: WatchEvent[]; header?: ResponseHeader }
  /**
   * The server has compacted the revision from which the watch must continue: the watch has ended. List the keys again
   * and watch from there. With `reset`, the store was restored or rebuilt instead, and `compactRevision` is its current
   * revision, which can be lower than those already delivered.
   */
  | { kind: 'compacted'; compactRevision: number; reset?: true }
  /** All events up to and including `revision` have been delivered (progress_notify). */
  | { kind: 'progress'; revision: number };

export interface WatchOptions extends Partial<Omit<WatchCreateRequest, 'key' | 'range_end' | 'watch_id'>> {
  prefix?: boolean;
  rangeEnd?: Key;
  signal?: AbortSignal;
  /**
   * Return the server's responses with their headers instead of one item per revision. During catch-up, one response
   * has many revisions.
   */
  whole?: boolean;
  /** Called whenever the stream is (re-)created on the server. */
  onCreated?: (revision: number) => void;
  /** Called with the reason whenever no endpoint could be reached. The watch goes on trying. */
  onUnreachable?: ((error: RosterError) => void) | undefined;
  /** Confirm periodically that the watch misses nothing. */
  heartbeat?: WatchHeartbeat;
  /** Replaces the watch's own record of what it has seen, which lacks the keys that existed when it started. */
  history?: WatchHistory;
}

export interface WatchHeartbeat {
  /** Default 4,000; read before each heartbeat. All watches of a client share one heartbeat, at the shortest interval. */
  readonly intervalMs?: number | undefined;
  /** Whether the caller has just read the keys, so that the first confirmation can wait for an interval. */
  readonly isConfirmed?: boolean;
  onConfirmed(): void;
  /** Called with the reason whenever the stream breaks or a confirmation fails. The watch goes on trying. */
  onUnconfirmed(error: Error): void;
  /** For a caller with thousands of watches: those that are idle are confirmed together, at the default interval. */
  readonly group?: HeartbeatGroup | undefined;
  /** Called when the confirmations of `group` start or stop standing in for calls of `onConfirmed`. */
  onGrouped?(isGrouped: boolean): void;
}

export interface HeartbeatGroup {
  onConfirmed(): void;
}

export interface WatchHistory {
  /** `events` are the only changes since the last call, up to and including `revision`. */
  record(revision: number, events: readonly WatchEvent[], header?: ResponseHeader): void;
  /** Resolves with the store's current revision if it no longer has the recorded history, otherwise with undefined. */
  findReset(signal: AbortSignal): Promise<number | undefined>;
  /** After `findReset`, the store's revision if compaction prevented the comparison and the reader must list again. */
  readonly unverifiedAt?: number | undefined;
}

export interface KeepLeaseOptions extends CallOptions {
  /** Called with the reason whenever no endpoint could be reached for the renewals. They go on until the lease is lost. */
  onUnreachable?: (error: RosterError) => void;
  /** Called at the first renewal after any interruption. The store may have been restored, with the lease but not all its keys. */
  onResumed?: () => void;
  /**
   * Called when a whole TTL has passed without an answered renewal. With this option, the lease is not lost then:
   * renewals continue until the store reports that it has expired. Never use it for a lock.
   */
  onOverdue?: () => void;
}

/** A lease that is renewed until it is closed, revoked or lost. */
export interface KeptLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /**
   * Fires once when the lease is lost: the server no longer knows it, or a whole TTL has passed since the last answered
   * renewal was sent. The server does not end the lease before that. Reading `lost.aborted` checks the clock, so it is
   * right even when timers are late. See also `onOverdue`.
   */
  readonly lost: AbortSignal;
  /** Stops the renewals and revokes the lease, which deletes its keys. */
  revoke(options?: CallOptions): Promise<void>;
  /** Stops the renewals: the lease expires by itself. */
  close(): void;
}

/**
 * All promises reject with a RosterError that has the server's code and text, or UNAVAILABLE with the name of the
 * endpoint.
 */
export interface EtcdClient {
  range(request: Partial<RangeRequest>, options?: CallOptions): Promise<RangeResponse>;
  get(key: Key, options?: CallOptions): Promise<KeyValue | undefined>;
  /** All pairs under a prefix at one revision, read in pages. A watch can continue at `header.revision` + 1. */
  getPrefix(prefix: Key, options?: CallOptions): Promise<{ kvs: KeyValue[]; revision: number }>;
  put(key: Key, value: string | Uint8Array, options?: CallOptions & { lease?: bigint }): Promise<PutResponse>;
  delete(key: Key, options?: CallOptions & { prefix?: boolean }): Promise<DeleteRangeResponse>;
  txn(request: Partial<TxnRequest>, options?: CallOptions): Promise<TxnResponse>;
  compact(revision: number, options?: CallOptions & { physical?: boolean }): Promise<void>;
  /**
   * Reconnects and resumes without limit, until `signal` fires, `return()` is called, or the revision to resume from is
   * compacted or no longer part of the store's history.
   */
  watch(key: Key, options?: WatchOptions): AsyncIterableIterator<WatchItem>;
  /** Grants a lease and renews it in the background (one stream per client, every third of the TTL). */
  keepLease(ttlSeconds: number, options?: KeepLeaseOptions): Promise<KeptLease>;
  status(endpoint: string, options?: CallOptions): Promise<StatusResponse>;
  memberList(options?: CallOptions): Promise<MemberListResponse>;
  close(): void;
}

/** Where a recipe works: a byte-level client, or a text client, which has one. */
export type AnyClient = EtcdClient | { readonly etcd: EtcdClient };
