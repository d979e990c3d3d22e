/**
 * v3lockpb.Lock: the lock holder is the client with the oldest key under the lock name. Each key is attached to its
 * client's lease. Lock returns once the caller's key is the oldest. A caller that cancels earlier is removed from the
 * queue.
 */
import { rpcs } from '../../../core/rpc/table.ts';
import { EMPTY_BYTES } from '../../../core/util/bytes.ts';
import type * as m from '../../../core/wire/messages.ts';
import { type Method, unary } from '../../../lib/grpc/call/service.ts';
import { type InnerCalls, type InnerMethods, respondWith } from './inner-calls.ts';
import {
  awaitTurn,
  buildClaimKey,
  buildOldestKeyRequest,
  cleanUp,
  compareCreateRevision,
  ensureLease,
  getOp,
  plainError,
  putOp,
  releaseClaim,
} from './lock-queue.ts';

export function createLockMethods(inner: InnerMethods): Method[] {
  return [
    unary(rpcs.lock, (call, request, done) => respondWith(inner, call, (calls) => lock(calls, request), done)),
    unary(rpcs.unlock, (call, request, done) => respondWith(inner, call, (calls) => unlock(calls, request), done)),
  ];
}

async function unlock(calls: InnerCalls, { key }: m.UnlockRequest): Promise<m.UnlockResponse> {
  const { header } = await calls.deleteKey(key);
  return { header };
}

async function lock(calls: InnerCalls, { name, lease: requestedLease }: m.LockRequest): Promise<m.LockResponse> {
  const { lease, isOwned } = await ensureLease(calls, requestedLease);
  const prefix = `${name}/`;
  const key = buildClaimKey(prefix, lease);
  const revoke = () => (isOwned ? calls.revoke(lease) : Promise.resolve());
  const created = await calls
    .txn({
      compare: [compareCreateRevision(key, 0)],
      success: [putOp(key, EMPTY_BYTES, lease), getOp(buildOldestKeyRequest(prefix))],
      failure: [getOp({ key }), getOp(buildOldestKeyRequest(prefix))],
    })
    .catch(async (error: unknown) => {
      await cleanUp(revoke);
      throw error;
    });
  const { succeeded, responses, header } = created;
  const revision = succeeded ? header!.revision : responses[0]!.response_range!.kvs[0]!.create_revision;
  const claim = { key, revision };
  try {
    calls.throwIfEnded();
    if (responses[1]!.response_range!.kvs[0]?.create_revision === revision) return { header, key };
    if (!(await awaitTurn(calls, prefix, claim))) throw plainError('mutex: session is expired');
    // Read again after the wait, so that the response's revision can serve as a fencing token.
    const held = await calls.range({ key });
    if (held.kvs[0]?.create_revision !== revision) throw plainError('mutex: session is expired');
    calls.throwIfEnded();
    return { header: held.header, key };
  } catch (error) {
    await cleanUp(() => releaseClaim(calls, claim), revoke);
    throw error;
  }
}
