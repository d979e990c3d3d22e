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
import { answerWith, asPlain, InnerCalls, type InnerMethods } from './inner-calls.ts';
import {
  awaitTurn,
  claimKey,
  getOp,
  madeAt,
  oldest,
  plainError,
  putOp,
  session,
  undo,
  withdraw,
} from './lock-queue.ts';

const LEADER_MISSING = '"leader" field must be provided';
const NOT_LEADER = 'election: not leader';

export function electionMethods(inner: InnerMethods): Method[] {
  return [
    unary(rpcs.campaign, (call, request, done) => answerWith(inner, call, (calls) => campaign(calls, request), done)),
    unary(rpcs.proclaim, (call, request, done) => answerWith(inner, call, (calls) => proclaim(calls, request), done)),
    unary(rpcs.leader, (call, request, done) => answerWith(inner, call, (calls) => leader(calls, request), done)),
    stream(rpcs.observe, (call, responder) => new Observation(new InnerCalls(inner, call), responder)),
    unary(rpcs.resign, (call, request, done) => answerWith(inner, call, (calls) => resign(calls, request), done)),
  ];
}

async function campaign(calls: InnerCalls, request: m.CampaignRequest): Promise<m.CampaignResponse> {
  const { name, value } = request;
  const { lease, own } = await session(calls, request.lease);
  const prefix = `${name}/`;
  const key = claimKey(prefix, lease);
  const revoke = () => (own ? calls.revoke(lease) : Promise.resolve());
  const made = await calls
    .txn({ compare: [madeAt(key, 0)], success: [putOp(key, value, lease)], failure: [getOp({ key })] })
    .catch(async (error: unknown) => {
      await undo(revoke);
      throw error;
    });
  const { succeeded, responses, header } = made;
  const known = responses[0]!.response_range?.kvs[0];
  const claim = { key, revision: succeeded ? header!.revision : known!.create_revision };
  const leaderKey = { name, key, rev: claim.revision, lease };
  try {
    calls.check();
    if (known !== undefined && !bytesEqual(known.value, value)) await proclaim(calls, { leader: leaderKey, value });
    if (!(await awaitTurn(calls, prefix, claim))) throw plainError(NOT_LEADER);
    calls.check();
    return { header, leader: leaderKey };
  } catch (error) {
    await undo(() => withdraw(calls, claim), revoke);
    throw error;
  }
}

async function proclaim(calls: InnerCalls, { leader: by, value }: m.ProclaimRequest): Promise<m.ProclaimResponse> {
  if (by === undefined) throw plainError(LEADER_MISSING);
  const { key, rev, lease } = by;
  const { succeeded, header } = await calls.txn({ compare: [madeAt(key, rev)], success: [putOp(key, value, lease)] });
  if (!succeeded) throw plainError(NOT_LEADER);
  return { header };
}

async function leader(calls: InnerCalls, { name }: m.LeaderRequest): Promise<m.LeaderResponse> {
  const { kvs, header } = await calls.range(oldest(`${name}/`));
  if (kvs[0] === undefined) throw plainError('election: no leader');
  return { header, kv: kvs[0] };
}

/** Succeeds even if the caller is no longer the leader. */
async function resign(calls: InnerCalls, { leader: by }: m.ResignRequest): Promise<m.ResignResponse> {
  if (by === undefined) throw plainError(LEADER_MISSING);
  const { header } = await withdraw(calls, { key: by.key, revision: by.rev });
  return { header };
}

/**
 * Streams the leader's key and every update to it, then does the same for each subsequent leader. Respects client
 * backpressure.
 */
class Observation implements StreamHandler<m.LeaderRequest> {
  readonly #calls: InnerCalls;
  readonly #responder: Responder<m.LeaderResponse>;
  #begun = false;
  #drained: (() => void) | undefined;
  #over = false;

  constructor(calls: InnerCalls, responder: Responder<m.LeaderResponse>) {
    this.#calls = calls;
    this.#responder = responder;
    responder.onDrain = () => {
      const drained = this.#drained;
      this.#drained = undefined;
      drained?.();
    };
  }

  message({ name }: m.LeaderRequest): void {
    if (this.#begun) return;
    this.#begun = true;
    this.#run(`${name}/`).catch((error: unknown) => {
      const reason: RosterError = asPlain(error);
      if (this.#over) return;
      this.#over = true;
      this.#calls.end();
      this.#responder.end(reason);
    });
  }

  halfClose(): void {}

  cancel(): void {
    this.#over = true;
    this.#calls.end();
    this.#drained?.();
  }

  async #run(prefix: string): Promise<void> {
    while (!this.#over) {
      const { kvs, header } = await this.#calls.range(oldest(prefix));
      const kv = kvs[0];
      if (kv === undefined) await this.#untilPut(prefix, header!.revision + 1);
      else {
        await this.#send({ header, kv });
        await this.#follow(kv.key, header!.revision + 1);
      }
    }
  }

  /** Waits until a key may exist under the prefix. */
  async #untilPut(prefix: string, start_revision: number): Promise<void> {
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
  async #follow(key: string, start_revision: number): Promise<void> {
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
    this.#calls.check();
    if (this.#over || this.#responder.send(response)) return;
    await new Promise<void>((resolve) => {
      this.#drained = resolve;
    });
  }
}
