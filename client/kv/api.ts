/**
 * The interface through which Roster's own components (agent, renderer and CLI) access a store. It is plain etcd v3, so
 * they work with any etcd cluster. Implemented in client.ts. A `string` key is encoded as UTF-8, and a Uint8Array key
 * is used as raw bytes.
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

/** A string, which is encoded as UTF-8, or raw bytes. */
export type Key = string | Uint8Array;

/** Options that every request accepts. */
export interface CallOptions {
  /** Cancels the call when aborted. */
  signal?: AbortSignal;
  /** Timeout for this call in milliseconds. Defaults to the client's timeout. */
  timeoutMs?: number;
  /** A one-line reason for a write, stored with the change and shown by `rosterctl history`. Ignored for reads. */
  reason?: string | undefined;
}

/** Options for a write on behalf of another user. */
export interface DelegatedCall extends CallTarget {
  /** Another user's token. Roster records the write under that user, but checks this client's permissions. */
  authorToken?: string | undefined;
}

/** Call options that can pin the call to one endpoint. By default, any reachable endpoint is used. */
export interface CallTarget extends CallOptions {
  /** Sends the call to this endpoint only, without failover. */
  endpoint?: string;
}

/** An `Event` that always has its `kv`. A delete event has the key and the deletion revision, but no value. */
export type WatchEvent = Event & {
  /** The key, with its value and revisions after the change. */
  kv: KeyValue;
};

/** An item yielded by a watch. Revisions arrive complete, in order and exactly once, even across reconnects. */
export type WatchItem =
  | { kind: 'events'; revision: number; events: WatchEvent[]; header?: ResponseHeader }
  /**
   * The watch has ended because the server compacted the revision that it needed to resume from. Relist the keys and
   * start a new watch from there. If `reset` is set, the store was restored or rebuilt instead, and `compactRevision`
   * is its current revision, which can be lower than revisions already delivered.
   */
  | { kind: 'compacted'; compactRevision: number; reset?: true }
  /** All events up to and including `revision` have been delivered (progress_notify). */
  | { kind: 'progress'; revision: number };

/**
 * Options for a byte-level watch. Also accepts the fields of etcd's `WatchCreateRequest`, such as `start_revision`,
 * `prev_kv`, `filters` and `progress_notify`.
 */
export interface WatchOptions extends Partial<Omit<WatchCreateRequest, 'key' | 'range_end' | 'watch_id'>> {
  /** Treat the key as a prefix and watch all keys under it. */
  prefix?: boolean;
  /** Watch the range from the key up to, but excluding, this key. */
  rangeEnd?: Key;
  /** Stops the watch when aborted. */
  signal?: AbortSignal;
  /**
   * Yield each server response, with its header, instead of one item per revision. During catch-up, a response can span
   * many revisions.
   */
  whole?: boolean;
  /** Called whenever the stream is (re-)created on the server. */
  onCreated?: (revision: number) => void;
  /** Called with the error whenever no endpoint is reachable. The watch keeps retrying. */
  onUnreachable?: ((error: RosterError) => void) | undefined;
  /** Periodically confirm that the watch is up to date. */
  heartbeat?: WatchHeartbeat;
  /** Replaces the watch's built-in history, which does not cover keys that existed before the watch started. */
  history?: WatchHistory;
}

/** Callbacks that report whether a watch is up to date. */
export interface WatchHeartbeat {
  /**
   * Default 4,000. Reread before each heartbeat. All of a client's watches share one heartbeat, at the shortest
   * requested interval.
   */
  readonly intervalMs?: number | undefined;
  /** Whether the caller has just read the keys, so that the first confirmation can wait for an interval. */
  readonly isConfirmed?: boolean;
  /** Called whenever the store confirms that the watch is up to date. */
  onConfirmed(): void;
  /** Called with the error whenever the stream breaks or a confirmation fails. The watch keeps retrying. */
  onUnconfirmed(error: Error): void;
  /** For callers with thousands of watches. Idle watches in a group are confirmed together, at the default interval. */
  readonly group?: HeartbeatGroup | undefined;
  /** Called when the group's confirmations start or stop replacing this watch's `onConfirmed` calls. */
  onGrouped?(isGrouped: boolean): void;
}

/** Receives a single confirmation for many idle watches. */
export interface HeartbeatGroup {
  /** Called whenever the store confirms that the group's watches are up to date. */
  onConfirmed(): void;
}

/** Records what a watch has delivered, in order to detect that the store was restored or rebuilt. */
export interface WatchHistory {
  /** `events` are the only changes since the last call, up to and including `revision`. */
  record(revision: number, events: readonly WatchEvent[], header?: ResponseHeader): void;
  /** Resolves with the store's current revision if it no longer has the recorded history, otherwise with undefined. */
  findReset(signal: AbortSignal): Promise<number | undefined>;
  /**
   * Set by `findReset` to the store's revision if compaction prevented the comparison, in which case the reader must
   * relist.
   */
  readonly unverifiedAt?: number | undefined;
}

/** Options for a lease that is renewed in the background. */
export interface KeepLeaseOptions extends CallOptions {
  /**
   * Called with the error whenever no endpoint is reachable for a renewal. Renewals continue until the lease is lost.
   */
  onUnreachable?: (error: RosterError) => void;
  /**
   * Called on the first successful renewal after an interruption. The store may have been restored with the lease but
   * without some of its keys.
   */
  onResumed?: () => void;
  /**
   * Called when a full TTL passes without an acknowledged renewal. If this option is set, the lease is not considered
   * lost at that point, and renewals continue until the store reports that it has expired. Never use this option for a
   * lock.
   */
  onOverdue?: () => void;
  /**
   * How long before its possible expiry an unrenewed lease counts as lost, as a fraction of the TTL. A larger margin
   * leaves time to stop the work that depends on the lease. From 0.01, the default, to 0.5.
   */
  marginRatio?: number;
}

/** A lease that is renewed until it is closed, revoked or lost. */
export interface KeptLease {
  /** The lease ID that the store assigned. */
  readonly id: bigint;
  /** The TTL that the store granted, which can be longer than requested. */
  readonly ttlSeconds: number;
  /**
   * Aborted when the lease is lost, either because the server no longer has it or because a full TTL has passed since
   * the last acknowledged renewal was sent. The server does not expire the lease before then. Reading `lost.aborted`
   * checks the clock, so it is accurate even when timers fire late. See also `onOverdue`.
   */
  readonly lost: AbortSignal;
  /** Stops the renewals and revokes the lease, which deletes its keys. */
  revoke(options?: CallOptions): Promise<void>;
  /** Stops the renewals and leaves the lease to expire. */
  close(): void;
}

/**
 * The byte-level operations that work with any etcd v3 cluster. Failed calls reject with a RosterError that carries
 * either the server's code and message, or UNAVAILABLE and the endpoint's name.
 */
export interface EtcdClient {
  /** Reads a key or a range of keys, with all of etcd's request fields. */
  range(request: Partial<RangeRequest>, options?: CallOptions): Promise<RangeResponse>;
  /** Returns the key-value pair, or `undefined` if the key does not exist. */
  get(key: Key, options?: CallOptions): Promise<KeyValue | undefined>;
  /** Reads all keys under a prefix, in pages, at a single revision. A watch can resume at `revision` + 1. */
  getPrefix(prefix: Key, options?: CallOptions): Promise<{ kvs: KeyValue[]; revision: number }>;
  /** Writes a key, optionally attached to a lease. */
  put(key: Key, value: string | Uint8Array, options?: CallOptions & { lease?: bigint }): Promise<PutResponse>;
  /** Deletes a key or, with the `prefix` option, all keys under it. */
  delete(key: Key, options?: CallOptions & { prefix?: boolean }): Promise<DeleteRangeResponse>;
  /** Atomically evaluates `compare`, then runs either the `success` or the `failure` operations. */
  txn(request: Partial<TxnRequest>, options?: CallOptions): Promise<TxnResponse>;
  /** Discards the history before `revision`. */
  compact(revision: number, options?: CallOptions & { physical?: boolean }): Promise<void>;
  /**
   * Yields the changes to a key or range. Reconnects and resumes indefinitely, until `signal` is aborted, `return()` is
   * called, or the resume revision is compacted or is no longer part of the store's history.
   */
  watch(key: Key, options?: WatchOptions): AsyncIterableIterator<WatchItem>;
  /** Grants a lease and renews it in the background (one stream per client, every third of the TTL). */
  keepLease(ttlSeconds: number, options?: KeepLeaseOptions): Promise<KeptLease>;
  /** Returns the version, database size and Raft state of the member at `endpoint`. */
  status(endpoint: string, options?: CallOptions): Promise<StatusResponse>;
  /** Lists the cluster's members with their URLs. */
  memberList(options?: CallOptions): Promise<MemberListResponse>;
  /** Cancels all calls and watches. Leases are left to expire. */
  close(): void;
}

/** The clients that recipes accept: a byte-level client, or a high-level client that wraps one. */
export type AnyClient = EtcdClient | { readonly etcd: EtcdClient };
