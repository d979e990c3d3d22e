/**
 * Restricts a client to the keys under a prefix, like etcd's clientv3/namespace. The prefix is added to requests and
 * stripped from responses. Every message that contains keys must pass through this class.
 */

import type { RosterError } from '../../core/errors.ts';
import { checkDeleteRange, checkPut, checkRange, checkTxn } from '../../core/rpc/validate.ts';
import { type ByteString, prefixEnd } from '../../core/util/bytes.ts';
import type { AuthorsRequest, ChangesRequest, ChangesResponse } from '../../core/wire/history.ts';
import type * as m from '../../core/wire/messages.ts';

/** The `range_end` value for an unbounded range. */
const OPEN_END = '\0';

export class Namespace {
  readonly #prefix: ByteString;
  readonly #end: ByteString;

  /** An empty prefix is a no-op. */
  constructor(prefix: ByteString) {
    this.#prefix = prefix;
    this.#end = prefix === '' ? OPEN_END : prefixEnd(prefix);
  }

  // ---- requests. Prefixing makes every key non-empty, so requests that the store would reject must be rejected here.

  range(request: m.RangeRequest): m.RangeRequest | RosterError {
    return this.#validate(checkRange, request) ?? this.#prefixRange(request);
  }

  put(request: m.PutRequest): m.PutRequest | RosterError {
    return this.#validate(checkPut, request) ?? { ...request, key: this.#prefixKey(request.key) };
  }

  deleteRange(request: m.DeleteRangeRequest): m.DeleteRangeRequest | RosterError {
    return this.#validate(checkDeleteRange, request) ?? this.#prefixRange(request);
  }

  txn(request: m.TxnRequest): m.TxnRequest | RosterError {
    // The store checks the number of operations.
    const check = (txn: m.TxnRequest) => checkTxn(txn, { maxTxnOps: Number.POSITIVE_INFINITY });
    return this.#validate(check, request) ?? (this.#prefix === '' ? request : this.#prefixTxn(request));
  }

  watch(request: m.WatchCreateRequest): m.WatchCreateRequest {
    return this.#prefixRange(request);
  }

  changes(request: ChangesRequest): ChangesRequest {
    return this.#prefixRange(request);
  }

  authors({ changes }: AuthorsRequest): AuthorsRequest {
    return { changes: changes.map(({ key, revision }) => ({ key: this.#prefixKey(key), revision })) };
  }

  // ---- responses

  stripRangeResponse(response: m.RangeResponse): m.RangeResponse {
    for (const kv of response.kvs) this.#strip(kv);
    return response;
  }

  stripStreamResponse(response: m.RangeStreamResponse): m.RangeStreamResponse {
    if (response.range_response !== undefined) this.stripRangeResponse(response.range_response);
    return response;
  }

  stripPutResponse(response: m.PutResponse): m.PutResponse {
    this.#strip(response.prev_kv);
    return response;
  }

  stripDeleteResponse(response: m.DeleteRangeResponse): m.DeleteRangeResponse {
    for (const kv of response.prev_kvs) this.#strip(kv);
    return response;
  }

  stripTxnResponse(response: m.TxnResponse): m.TxnResponse {
    for (const op of response.responses) {
      if (op.response_range !== undefined) this.stripRangeResponse(op.response_range);
      if (op.response_put !== undefined) this.stripPutResponse(op.response_put);
      if (op.response_delete_range !== undefined) this.stripDeleteResponse(op.response_delete_range);
      if (op.response_txn !== undefined) this.stripTxnResponse(op.response_txn);
    }
    return response;
  }

  stripChangesResponse(response: ChangesResponse): ChangesResponse {
    for (const change of response.changes) change.key = change.key.slice(this.#prefix.length);
    return response;
  }

  stripEvent(event: m.Event): void {
    this.#strip(event.kv);
    this.#strip(event.prev_kv);
  }

  /** Omits any of the lease's keys that are outside the namespace. */
  stripLeaseResponse(response: m.LeaseTimeToLiveResponse): m.LeaseTimeToLiveResponse {
    const visible = response.keys.filter((key) => key.startsWith(this.#prefix));
    return { ...response, keys: visible.map((key) => key.slice(this.#prefix.length)) };
  }

  // ---- internals

  #validate<Req>(check: (request: Req) => RosterError | undefined, request: Req): RosterError | undefined {
    return this.#prefix === '' ? undefined : check(request);
  }

  #prefixKey(key: ByteString): ByteString {
    return this.#prefix + key;
  }

  #prefixRange<Req extends { key: ByteString; range_end: ByteString }>(request: Req): Req {
    if (this.#prefix === '') return request;
    const { range_end: end } = request;
    const rangeEnd = end === '' ? '' : end === OPEN_END ? this.#end : this.#prefixKey(end);
    return { ...request, key: this.#prefixKey(request.key), range_end: rangeEnd };
  }

  #prefixTxn(request: m.TxnRequest): m.TxnRequest {
    const prefixOps = (all: readonly m.RequestOp[]) => all.map((op) => this.#prefixOp(op));
    const { compare, success, failure } = request;
    return {
      compare: compare.map((condition) => this.#prefixRange(condition)),
      success: prefixOps(success),
      failure: prefixOps(failure),
    };
  }

  #prefixOp(op: m.RequestOp): m.RequestOp {
    const { request_range: range, request_put: put, request_delete_range: del, request_txn: txn } = op;
    if (range !== undefined) return { request_range: this.#prefixRange(range) };
    if (put !== undefined) return { request_put: { ...put, key: this.#prefixKey(put.key) } };
    if (del !== undefined) return { request_delete_range: this.#prefixRange(del) };
    return txn === undefined ? op : { request_txn: this.#prefixTxn(txn) };
  }

  #strip(kv: m.KeyValue | undefined): void {
    if (kv !== undefined) kv.key = kv.key.slice(this.#prefix.length);
  }
}
