/**
 * Proxies etcdserverpb.KV: applies the namespace, serves serializable reads from the cache, and invalidates the cache
 * on writes.
 */

import type { Namespace } from '../../../client/etcd/namespace.ts';
import { isReadOnly } from '../../../core/apply/txn.ts';
import { RosterError } from '../../../core/errors.ts';
import { readOnlyTxn, rpcs } from '../../../core/rpc/table.ts';
import type * as m from '../../../core/wire/messages.ts';
import { type CallContext, type Method, unary } from '../../../lib/grpc/call/service.ts';
import type { Upstream } from '../../transport/upstream/upstream.ts';
import { completeCall, identifyCaller } from './caller.ts';
import { forwardCall, forwardStream } from './forward.ts';
import type { ReadCache } from './read-cache.ts';
import type { RevisionTracker } from './revisions.ts';

export interface KvProxyDeps {
  readonly upstream: Upstream;
  readonly namespace: Namespace;
  readonly cache: ReadCache;
  readonly revisions: RevisionTracker;
  /** See --experimental-serializable-ordering. */
  readonly enforcesOrdering: boolean;
}

export function createKvProxyMethods(deps: KvProxyDeps): Method[] {
  const { upstream, namespace, cache, revisions } = deps;
  return [
    unary(rpcs.range, (call, request, done) => {
      const namespaced = namespace.range(request);
      if (namespaced instanceof RosterError) done(namespaced);
      else completeCall(handleRange(deps, call, namespaced), done);
    }),
    forwardStream(upstream, rpcs.rangeStream, {
      request: (request: m.RangeRequest) => namespace.range(request),
      response: (response: m.RangeStreamResponse) => namespace.stripStreamResponse(response),
    }),
    unary(rpcs.put, (call, request, done) => {
      const namespaced = namespace.put(request);
      if (namespaced instanceof RosterError) return done(namespaced);
      // Invalidate even after an error: a put that timed out may have been applied.
      const work = forwardCall(upstream, rpcs.put, call, namespaced).finally(() => cache.invalidate(namespaced.key));
      completeCall(
        work.then((response) => namespace.stripPutResponse(revisions.observe(response))),
        done,
      );
    }),
    unary(rpcs.deleteRange, (call, request, done) => {
      const namespaced = namespace.deleteRange(request);
      if (namespaced instanceof RosterError) return done(namespaced);
      const work = forwardCall(upstream, rpcs.deleteRange, call, namespaced).finally(() =>
        cache.invalidate(namespaced.key, namespaced.range_end),
      );
      completeCall(
        work.then((response) => namespace.stripDeleteResponse(revisions.observe(response))),
        done,
      );
    }),
    unary(rpcs.txn, (call, request, done) => {
      const namespaced = namespace.txn(request);
      if (namespaced instanceof RosterError) return done(namespaced);
      const rpc = isReadOnly(namespaced) ? readOnlyTxn : rpcs.txn;
      const work = forwardCall(upstream, rpc, call, namespaced).finally(() => invalidateTxn(cache, namespaced));
      completeCall(
        work.then((response) => namespace.stripTxnResponse(revisions.observe(response))),
        done,
      );
    }),
    unary(rpcs.compact, (call, request, done) => {
      const work = forwardCall(upstream, rpcs.compact, call, request).finally(() =>
        cache.evictCompacted(request.revision),
      );
      completeCall(
        work.then((response) => revisions.observe(response)),
        done,
      );
    }),
  ];
}

async function handleRange(deps: KvProxyDeps, call: CallContext, request: m.RangeRequest): Promise<m.RangeResponse> {
  const { upstream, namespace, cache, revisions, enforcesOrdering } = deps;
  const caller = identifyCaller(call);
  const nowMs = performance.now();
  if (request.serializable && !enforcesOrdering) {
    const cached = cache.find(caller.id, request, nowMs);
    if (cached !== undefined) return cached;
  }
  const pendingRead = cache.beginRead(caller.id, request, nowMs);
  try {
    const floor = revisions.latest;
    let response = await forwardCall(upstream, rpcs.range, call, request);
    if (enforcesOrdering && request.serializable && (response.header?.revision ?? 0) < floor) {
      // The member is behind a revision that a client has already seen: repeat the read as a linearizable one.
      response = await forwardCall(upstream, rpcs.range, call, { ...request, serializable: false });
    }
    const revision = response.header?.revision ?? floor;
    if (!request.serializable && revision < floor) {
      revisions.rewind(revision);
      cache.clear();
    }
    // The cache holds responses without the namespace's prefix, which is the same for all callers.
    const result = namespace.stripRangeResponse(revisions.observe(response));
    pendingRead.keep(result);
    return result;
  } catch (error) {
    pendingRead.drop();
    throw error;
  }
}

/** Invalidates the keys of both branches, because the response may have been lost. */
function invalidateTxn(cache: ReadCache, request: m.TxnRequest): void {
  for (const op of [...request.success, ...request.failure]) {
    const { request_put: put, request_delete_range: del, request_txn: txn } = op;
    if (put !== undefined) cache.invalidate(put.key);
    if (del !== undefined) cache.invalidate(del.key, del.range_end);
    if (txn !== undefined) invalidateTxn(cache, txn);
  }
}
