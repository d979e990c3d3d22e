/**
 * v3electionpb.Election: the leader is the client with the oldest key under the election name, and that key holds the
 * proclaimed value. Campaign returns when the caller becomes the leader. A caller that cancels earlier is removed from
 * the queue.
 */

import type { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { bytesEqual, prefixEnd } from '../../../core/util/bytes.ts';
import * as m from '../../../core/wire/messages.ts';
import type { Method, Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import { stream, unary } from '../../../lib/grpc/call/service.ts';
import { InnerCalls, type InnerMethods, respondWith, toPlainError } from './inner-calls.ts';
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

const LEADER_MISSING_MESSAGE = '"leader" field must be provided';
const NOT_LEADER_MESSAGE = 'election: not leader';

export function createElectionMethods(inner: InnerMethods): Method[] {
  return [
    unary(rpcs.campaign, (call, request, done) => respondWith(inner, call, (calls) => campaign(calls, request), done)),
    unary(rpcs.proclaim, (call, request, done) => respondWith(inner, call, (calls) => proclaim(calls, request), done)),
    unary(rpcs.leader, (call, request, done) => respondWith(inner, call, (calls) => findLeader(calls, request), done)),
    stream(rpcs.observe, (call, responder) => new LeaderObserver(new InnerCalls(inner, call), responder)),
    unary(rpcs.resign, (call, request, done) => respondWith(inner, call, (calls) => resign(calls, request), done)),
  ];
}

async function campaign(calls: InnerCalls, request: m.CampaignRequest): Promise<m.CampaignResponse> {
  const { name, value } = request;
  const { lease, isOwned } = await ensureLease(calls, request.lease);
  const prefix = `${name}/`;
  const key = buildClaimKey(prefix, lease);
  const revoke = () => (isOwned ? calls.revoke(lease) : Promise.resolve());
  const created = await calls
    .txn({ compare: [compareCreateRevision(key, 0)], success: [putOp(key, value, lease)], failure: [getOp({ key })] })
    .catch(async (error: unknown) => {
      await cleanUp(revoke);
      throw error;
    });
  const { succeeded, responses, header } = created;
  const existing = responses[0]!.response_range?.kvs[0];
  const claim = { key, revision: succeeded ? header!.revision : existing!.create_revision };
  const leaderKey = { name, key, rev: claim.revision, lease };
  try {
    calls.throwIfEnded();
    if (existing !== undefined && !bytesEqual(existing.value, value))
      await proclaim(calls, { leader: leaderKey, value });
    if (!(await awaitTurn(calls, prefix, claim))) throw plainError(NOT_LEADER_MESSAGE);
    calls.throwIfEnded();
    return { header, leader: leaderKey };
  } catch (error) {
    await cleanUp(() => releaseClaim(calls, claim), revoke);
    throw error;
  }
}

async function proclaim(calls: InnerCalls, { leader: by, value }: m.ProclaimRequest): Promise<m.ProclaimResponse> {
  if (by === undefined) throw plainError(LEADER_MISSING_MESSAGE);
  const { key, rev, lease } = by;
  const { succeeded, header } = await calls.txn({
    compare: [compareCreateRevision(key, rev)],
    success: [putOp(key, value, lease)],
  });
  if (!succeeded) throw plainError(NOT_LEADER_MESSAGE);
  return { header };
}

async function findLeader(calls: InnerCalls, { name }: m.LeaderRequest): Promise<m.LeaderResponse> {
  const { kvs, header } = await calls.range(buildOldestKeyRequest(`${name}/`));
  if (kvs[0] === undefined) throw plainError('election: no leader');
  return { header, kv: kvs[0] };
}

/** Succeeds even if the caller is no longer the leader. */
async function resign(calls: InnerCalls, { leader: by }: m.ResignRequest): Promise<m.ResignResponse> {
  if (by === undefined) throw plainError(LEADER_MISSING_MESSAGE);
  const { header } = await releaseClaim(calls, { key: by.key, revision: by.rev });
  return { header };
}

/**
 * Streams the leader's key and every update to it, then does the same for each subsequent leader. Respects client
 * backpressure.
 */
class LeaderObserver implements StreamHandler<m.LeaderRequest> {
  readonly #calls: InnerCalls;
  readonly #responder: Responder<m.LeaderResponse>;
  #started = false;
  #onDrain: (() => void) | undefined;
  #closed = false;

  constructor(calls: InnerCalls, responder: Responder<m.LeaderResponse>) {
    this.#calls = calls;
    this.#responder = responder;
    responder.onDrain = () => {
      const drained = this.#onDrain;
      this.#onDrain = undefined;
      drained?.();
    };
  }

  message({ name }: m.LeaderRequest): void {
    if (this.#started) return;
    this.#started = true;
    this.#run(`${name}/`).catch((error: unknown) => {
      const reason: RosterError = toPlainError(error);
      if (this.#closed) return;
      this.#closed = true;
      this.#calls.end();
      this.#responder.end(reason);
    });
  }

  halfClose(): void {}

  cancel(): void {
    this.#closed = true;
    this.#calls.end();
    this.#onDrain?.();
  }

  async #run(prefix: string): Promise<void> {
    while (!this.#closed) {
      const { kvs, header } = await this.#calls.range(buildOldestKeyRequest(prefix));
      const kv = kvs[0];
      if (kv === undefined) await this.#waitForPut(prefix, header!.revision + 1);
      else {
        await this.#send({ header, kv });
        await this.#watchLeader(kv.key, header!.revision + 1);
      }
    }
  }

  /** Waits until a key may exist under the prefix. */
  async #waitForPut(prefix: string, start_revision: number): Promise<void> {
    const range_end = prefixEnd(prefix);
    const watch = this.#calls.watch({
      key: prefix,
      range_end,
      start_revision,
      filters: [m.FilterType.values.NODELETE],
    });
    try {
      await watch.next();
    } finally {
      watch.close();
    }
  }

  /** Sends each value that the leader proclaims, until its key is deleted. */
  async #watchLeader(key: string, start_revision: number): Promise<void> {
    const watch = this.#calls.watch({ key, start_revision });
    try {
      for (;;) {
        const { events, header, canceled } = await watch.next();
        for (const { type, kv } of events) {
          if (type === m.EventType.values.DELETE) return;
          await this.#send({ header: { ...header!, revision: kv!.mod_revision }, kv });
        }
        if (canceled) return;
      }
    } finally {
      watch.close();
    }
  }

  async #send(response: m.LeaderResponse): Promise<void> {
    this.#calls.throwIfEnded();
    if (this.#closed || this.#responder.send(response)) return;
    await new Promise<void>((resolve) => {
      this.#onDrain = resolve;
    });
  }
}
