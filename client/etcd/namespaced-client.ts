/** A client scoped to a prefix, with keys relative to that prefix. It shares its parent client's connections. */
import { RosterError } from '../../core/errors.ts';
import { fromByteString } from '../../core/util/bytes.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import {
  type AuthorsRequest,
  type AuthorsResponse,
  ChangesRequest,
  type ChangesResponse,
  type RevisionAtResponse,
} from '../../core/wire/history.ts';
import {
  DeleteRangeRequest,
  type DeleteRangeResponse,
  type LeaseGrantResponse,
  type MemberListResponse,
  PutRequest,
  type PutResponse,
  RangeRequest,
  type RangeResponse,
  type StatusResponse,
  type TxnRequest,
  type TxnResponse,
  WatchCreateRequest,
} from '../../core/wire/messages.ts';
import type {
  CallOptions,
  CallTarget,
  KeepLeaseOptions,
  KeptLease,
  Key,
  WatchHistory,
  WatchItem,
  WatchOptions,
} from '../kv/api.ts';
import { keyBytes, resolveWatchRange } from '../kv/key.ts';
import { KeyCalls } from '../kv/key-calls.ts';
import { Namespace } from './namespace.ts';

export class NamespacedClient extends KeyCalls {
  readonly #client: KeyCalls;
  readonly #namespace: Namespace;

  constructor(client: KeyCalls, prefix: Key) {
    super();
    this.#client = client;
    this.#namespace = new Namespace(keyBytes(prefix));
  }

  async range(request: Partial<RangeRequest>, options?: CallTarget): Promise<RangeResponse> {
    const inner = throwIfError(this.#namespace.range({ ...createDefaultMessage(RangeRequest), ...request }));
    return this.#namespace.stripRangeResponse(await this.#client.range(inner, options));
  }

  async putRequest(request: Partial<PutRequest>, options?: CallTarget): Promise<PutResponse> {
    const inner = throwIfError(this.#namespace.put({ ...createDefaultMessage(PutRequest), ...request }));
    return this.#namespace.stripPutResponse(await this.#client.putRequest(inner, options));
  }

  async deleteRange(request: Partial<DeleteRangeRequest>, options?: CallTarget): Promise<DeleteRangeResponse> {
    const inner = throwIfError(
      this.#namespace.deleteRange({ ...createDefaultMessage(DeleteRangeRequest), ...request }),
    );
    return this.#namespace.stripDeleteResponse(await this.#client.deleteRange(inner, options));
  }

  async txn(request: Partial<TxnRequest>, options?: CallTarget): Promise<TxnResponse> {
    const inner = throwIfError(this.#namespace.txn({ compare: [], success: [], failure: [], ...request }));
    return this.#namespace.stripTxnResponse(await this.#client.txn(inner, options));
  }

  watch(key: Key, options: WatchOptions = {}): AsyncIterableIterator<WatchItem> {
    const { prefix: _prefix, rangeEnd: _rangeEnd, history, ...rest } = options;
    const range = this.#namespace.watch({
      ...createDefaultMessage(WatchCreateRequest),
      ...resolveWatchRange(key, options),
    });
    const rangeEnd = fromByteString(range.range_end);
    const watch = this.#client.watch(fromByteString(range.key), {
      ...rest,
      rangeEnd,
      ...(history && { history: this.#stripHistory(history) }),
    });
    const stripPrefix = (result: IteratorResult<WatchItem>): IteratorResult<WatchItem> => {
      if (!result.done && result.value.kind === 'events') {
        for (const event of result.value.events) this.#namespace.stripEvent(event);
      }
      return result;
    };
    return {
      next: async () => stripPrefix(await watch.next()),
      return: () => watch.return!(),
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  /** `history` reads through this client, so it must record keys without the prefix. */
  #stripHistory(history: WatchHistory): WatchHistory {
    return {
      record: (revision, events, header) => {
        const copies = events.map(({ type, kv }) => ({ type, kv: { ...kv } }));
        for (const event of copies) this.#namespace.stripEvent(event);
        history.record(revision, copies, header);
      },
      findReset: (signal) => history.findReset(signal),
      get unverifiedAt() {
        return history.unverifiedAt;
      },
    };
  }

  async changes(request: Partial<ChangesRequest>, options?: CallTarget): Promise<ChangesResponse> {
    const inner = this.#namespace.changes({ ...createDefaultMessage(ChangesRequest), ...request });
    return this.#namespace.stripChangesResponse(await this.#client.changes(inner, options));
  }

  authors(request: AuthorsRequest, options?: CallTarget): Promise<AuthorsResponse> {
    return this.#client.authors(this.#namespace.authors(request), options);
  }

  revisionAt(timeMs: number, options?: CallTarget): Promise<RevisionAtResponse> {
    return this.#client.revisionAt(timeMs, options);
  }

  requestProgress(): void {
    this.#client.requestProgress();
  }

  compact(revision: number, options?: CallTarget & { physical?: boolean }): Promise<void> {
    return this.#client.compact(revision, options);
  }

  leaseGrant(ttlSeconds: number, options?: CallTarget): Promise<LeaseGrantResponse> {
    return this.#client.leaseGrant(ttlSeconds, options);
  }

  leaseRevoke(id: bigint, options?: CallTarget): Promise<void> {
    return this.#client.leaseRevoke(id, options);
  }

  keepLease(ttlSeconds: number, options?: KeepLeaseOptions): Promise<KeptLease> {
    return this.#client.keepLease(ttlSeconds, options);
  }

  status(endpoint: string, options?: CallOptions): Promise<StatusResponse> {
    return this.#client.status(endpoint, options);
  }

  memberList(options?: CallTarget): Promise<MemberListResponse> {
    return this.#client.memberList(options);
  }

  get closed(): AbortSignal {
    return this.#client.closed;
  }

  /** No-op, because the connections belong to the parent client. */
  close(): void {}
}

function throwIfError<Request>(request: Request | RosterError): Request {
  if (request instanceof RosterError) throw request;
  return request;
}
