/** Base class for all clients. Implements the convenience key operations in terms of the primitive RPCs. */
import type {
  AuthorsRequest,
  AuthorsResponse,
  ChangesRequest,
  ChangesResponse,
  RevisionAtResponse,
} from '../../core/wire/history.ts';
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  LeaseGrantResponse,
  MemberListResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  StatusResponse,
  TxnRequest,
  TxnResponse,
} from '../../core/wire/messages.ts';
import type {
  CallOptions,
  CallTarget,
  EtcdClient,
  KeepLeaseOptions,
  KeptLease,
  Key,
  WatchItem,
  WatchOptions,
} from './api.ts';
import { CALL_OPTION_NAMES, createOptionNameCheck } from './call-options.ts';
import { encodeValue, keyBytes, prefixRange } from './key.ts';
import { toLeaseId } from './lease-reference.ts';
import { DEFAULT_PAGE_SIZE, type PageOptions, readAll, readPages } from './pages.ts';

/** A page of the key-value pairs under a prefix, in key order. */
export interface KeyValuePage {
  /** The page's key-value pairs. */
  readonly kvs: readonly KeyValue[];
  /** The store revision at which every page is read. */
  readonly revision: number;
}

const checkPutOptions = createOptionNameCheck<CallTarget & { lease?: bigint }>(
  { lease: 'data', ...CALL_OPTION_NAMES },
  { lease: ['ttl'], txn: ['ifRevision'] },
);
const checkDeleteOptions = createOptionNameCheck<CallTarget & { prefix?: boolean }>(
  { prefix: 'data', ...CALL_OPTION_NAMES },
  { txn: ['ifRevision'] },
);

/** The byte-level operations that are available both on a `Client` and in a namespace. */
export abstract class KeyCalls implements EtcdClient {
  abstract range(request: Partial<RangeRequest>, options?: CallTarget): Promise<RangeResponse>;
  /** Like `put`, but exposes all request fields. */
  abstract putRequest(request: Partial<PutRequest>, options?: CallTarget): Promise<PutResponse>;
  /** Like `delete`, but exposes all request fields. */
  abstract deleteRange(request: Partial<DeleteRangeRequest>, options?: CallTarget): Promise<DeleteRangeResponse>;
  abstract txn(request: Partial<TxnRequest>, options?: CallTarget): Promise<TxnResponse>;
  abstract compact(revision: number, options?: CallTarget & { physical?: boolean }): Promise<void>;
  /** Lists past changes. etcd rejects this call, `authors` and `revisionAt` with UNIMPLEMENTED. */
  abstract changes(request: Partial<ChangesRequest>, options?: CallTarget): Promise<ChangesResponse>;
  /** Looks up the author, time and reason of the given writes. */
  abstract authors(request: AuthorsRequest, options?: CallTarget): Promise<AuthorsResponse>;
  /** Finds the store revision at a time, given in milliseconds since the Unix epoch. */
  abstract revisionAt(timeMs: number, options?: CallTarget): Promise<RevisionAtResponse>;
  abstract watch(key: Key, options?: WatchOptions): AsyncIterableIterator<WatchItem>;
  /** Requests a progress notification for this client's watches. If none is lagging, each receives a progress item. */
  abstract requestProgress(): void;
  /** Grants a lease that the caller must renew. */
  abstract leaseGrant(ttlSeconds: number, options?: CallTarget): Promise<LeaseGrantResponse>;
  /** Ends a lease immediately, which deletes its keys. */
  abstract leaseRevoke(id: bigint, options?: CallTarget): Promise<void>;
  abstract keepLease(ttlSeconds: number, options?: KeepLeaseOptions): Promise<KeptLease>;
  abstract status(endpoint: string, options?: CallOptions): Promise<StatusResponse>;
  abstract memberList(options?: CallTarget): Promise<MemberListResponse>;
  abstract close(): void;
  /** Aborted when the client is closed. */
  abstract readonly closed: AbortSignal;

  async get(key: Key, options?: CallTarget): Promise<KeyValue | undefined> {
    return (await this.range({ key: keyBytes(key) }, options)).kvs[0];
  }

  async getPrefix(
    prefix: Key,
    options?: Omit<PageOptions, 'pageSize'>,
  ): Promise<{ kvs: KeyValue[]; revision: number }> {
    return readAll(this, prefixRange(prefix), options);
  }

  /**
   * Reads the keys under a prefix page by page, all at one revision. Always yields at least one page. Rejects with
   * Compacted if that revision is compacted mid-read.
   */
  async *pages(prefix: Key, options: PageOptions = {}): AsyncGenerator<KeyValuePage, void, void> {
    const paged = { ...options, pageSize: options.pageSize ?? DEFAULT_PAGE_SIZE };
    for await (const { kvs, revision } of readPages(this, prefixRange(prefix), paged)) yield { kvs, revision };
  }

  async put(key: Key, value: string | Uint8Array, options?: CallTarget & { lease?: bigint }): Promise<PutResponse> {
    checkPutOptions('put', options);
    return this.putRequest(
      { key: keyBytes(key), value: encodeValue(value), lease: toLeaseId(options?.lease) },
      options,
    );
  }

  async delete(key: Key, options?: CallTarget & { prefix?: boolean }): Promise<DeleteRangeResponse> {
    checkDeleteOptions('delete', options);
    return this.deleteRange(options?.prefix ? prefixRange(key) : { key: keyBytes(key) }, options);
  }
}
