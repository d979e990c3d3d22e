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
import { callerOf, settle } from './caller.ts';
import { callFor, forwardedStream } from './forward.ts';
import type { ReadCache } from './read-cache.ts';
import type { Revisions } from './revisions.ts';

export interface KvWorld {
  readonly upstream: Upstream;
  readonly namespace: Namespace;
  readonly cache: ReadCache;
  readonly revisions: Revisions;
  /** See --experimental-serializable-ordering. */
  readonly ordered: boolean;
}

export function kvMethods(world: KvWorld): Method[] {
  const { upstream, namespace, cache, revisions } = world;
  return [
    unary(rpcs.range, (call, request, done) => {
      const asked = namespace.range(request);
      if (asked instanceof RosterError) done(asked);
      else settle(range(world, call, asked), done);
    }),
    forwardedStream(upstream, rpcs.rangeStream, {
      request: (request: m.RangeRequest) => namespace.range(request),
      response: (response: m.RangeStreamResponse) => namespace.streamAnswer(response),
    }),
    unary(rpcs.put, (call, request, done) => {
      const asked = namespace.put(request);
      if (asked instanceof RosterError) return done(asked);
      // Invalidate even after an error: a put that timed out may have been applied.
      const work = callFor(upstream, rpcs.put, call, asked).finally(() => cache.changed(asked.key));
      settle(
        work.then((response) => namespace.putAnswer(revisions.seen(response))),
        done,
      );
    }),
    unary(rpcs.deleteRange, (call, request, done) => {
      const asked = namespace.deleteRange(request);
      if (asked instanceof RosterError) return done(asked);
      const work = callFor(upstream, rpcs.deleteRange, call, asked).finally(() =>
        cache.changed(asked.key, asked.range_end),
      );
      settle(
        work.then((response) => namespace.deleteAnswer(revisions.seen(response))),
        done,
      );
    }),
    unary(rpcs.txn, (call, request, done) => {
      const asked = namespace.txn(request);
      if (asked instanceof RosterError) return done(asked);
      const rpc = isReadOnly(asked) ? readOnlyTxn : rpcs.txn;
      const work = callFor(upstream, rpc, call, asked).finally(() => invalidateTxn(cache, asked));
      settle(
        work.then((response) => namespace.txnAnswer(revisions.seen(response))),
        done,
      );
    }),
    unary(rpcs.compact, (call, request, done) => {
      const work = callFor(upstream, rpcs.compact, call, request).finally(() => cache.compacted(request.revision));
      settle(
        work.then((response) => revisions.seen(response)),
        done,
      );
    }),
  ];
}

async function range(world: KvWorld, call: CallContext, request: m.RangeRequest): Promise<m.RangeResponse> {
  const { upstream, namespace, cache, revisions, ordered } = world;
  const caller = callerOf(call);
  const nowMs = performance.now();
  if (request.serializable && !ordered) {
    const kept = cache.find(caller.id, request, nowMs);
    if (kept !== undefined) return kept;
  }
  const reading = cache.begin(caller.id, request, nowMs);
  try {
    const floor = revisions.latest;
    let response = await callFor(upstream, rpcs.range, call, request);
    if (ordered && request.serializable && (response.header?.revision ?? 0) < floor) {
      // The member is behind a revision that a client has already seen: repeat the read as a linearizable one.
      response = await callFor(upstream, rpcs.range, call, { ...request, serializable: false });
    }
    const revision = response.header?.revision ?? floor;
    if (!request.serializable && revision < floor) {
      revisions.rewind(revision);
      cache.clear();
    }
    // The cache holds responses without the namespace's prefix, which is the same for all callers.
    const answer = namespace.rangeAnswer(revisions.seen(response));
    reading.keep(answer);
    return answer;
  } catch (error) {
    reading.drop();
    throw error;
  }
}

/** Invalidates the keys of both branches, because the response may have been lost. */
function invalidateTxn(cache: ReadCache, request: m.TxnRequest): void {
  for (const op of [...request.success, ...request.failure]) {
    const { request_put: put, request_delete_range: del, request_txn: txn } = op;
    if (put !== undefined) cache.changed(put.key);
    if (del !== undefined) cache.changed(del.key, del.range_end);
    if (txn !== undefined) invalidateTxn(cache, txn);
  }
}
