/**
 * Proxies etcdserverpb.Lease. Keepalives from all callers with the same token share one upstream stream, and concurrent
 * renewals of a lease share one response. Responses are never cached.
 */

import type { Namespace } from '../../../client/etcd/namespace.ts';
import type { LastingStream } from '../../../client/transport/persistent-stream.ts';
import { GrpcStatus, type RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type * as m from '../../../core/wire/messages.ts';
import {
  type CallContext,
  type Method,
  type Responder,
  type UnaryDone,
  unary,
} from '../../../lib/grpc/call/service.ts';
import { OrderedAnswers } from '../../api/rpc/lease.ts';
import type { Upstream } from '../../transport/upstream/upstream.ts';
import { type Caller, callerOf, settle, tooMany } from './caller.ts';
import { callFor } from './forward.ts';

/** Maximum number of pending renewals across all callers with the same token. */
export const RENEWALS_MAX = 100_000;
/** A renewal that has been pending for this long fails when the stream to the store breaks. */
const RENEWAL_PATIENCE_MS = 5000;

export interface LeaseCounts {
  /** Renewals requested by clients, and renewals sent to the store. */
  asked: number;
  sent: number;
}

export interface LeaseWorld {
  readonly upstream: Upstream;
  readonly namespace: Namespace;
  readonly leases: LeaseCounts;
}

export function leaseMethods(world: LeaseWorld): Method[] {
  const { upstream, namespace } = world;
  const keepers = new Map<string, Renewals>();
  return [
    unary(rpcs.leaseTimeToLive, (call, request, done) =>
      settle(
        callFor(upstream, rpcs.leaseTimeToLive, call, request).then((response) => namespace.leaseAnswer(response)),
        done,
      ),
    ),
    {
      ...rpcs.leaseKeepAlive,
      kind: 'stream',
      open(call: CallContext, responder: Responder<m.LeaseKeepAliveResponse>) {
        const caller = callerOf(call);
        const renewals = keepers.get(caller.id) ?? new Renewals(world, caller, () => keepers.delete(caller.id));
        keepers.set(caller.id, renewals);
        renewals.calls++;
        let open = true;
        const close = () => {
          if (open) renewals.closed();
          open = false;
        };
        // Called on error, or once all responses have been sent after the client's half-close.
        const end = (error?: RosterError) => {
          close();
          responder.end(error);
        };
        const send = (response: m.LeaseKeepAliveResponse) => responder.send(response);
        const answers = new OrderedAnswers<m.LeaseKeepAliveResponse>({ send, end, onDrain: undefined }, call.requests);
        return {
          message: (request: m.LeaseKeepAliveRequest) => renewals.renew(request.ID, answers.next()),
          halfClose: () => answers.finish(),
          cancel: () => {
            answers.drop();
            close();
          },
        };
      },
    },
  ];
}

interface Renewal {
  readonly waiting: UnaryDone<m.LeaseKeepAliveResponse>[];
  readonly sinceMs: number;
}

class Renewals {
  /** Number of open client streams. */
  calls = 0;
  readonly #world: LeaseWorld;
  readonly #stream: LastingStream<m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse>;
  readonly #onEnd: () => void;
  readonly #pending = new Map<bigint, Renewal>();
  #waiting = 0;

  constructor(world: LeaseWorld, { metadata }: Caller, onEnd: () => void) {
    this.#world = world;
    this.#onEnd = onEnd;
    const owner = {
      opened: () => {
        for (const ID of this.#pending.keys()) this.#send(ID);
      },
      message: (response: m.LeaseKeepAliveResponse) => this.#answered(response),
      broken: (error: RosterError) => this.#broken(error),
    };
    this.#stream = world.upstream.lasting(rpcs.leaseKeepAlive, owner, { metadata });
  }

  renew(ID: bigint, done: UnaryDone<m.LeaseKeepAliveResponse>): void {
    this.#world.leases.asked++;
    if (this.#waiting >= RENEWALS_MAX) {
      done(tooMany('pending lease renewals', RENEWALS_MAX));
      return;
    }
    this.#waiting++;
    const pending = this.#pending.get(ID);
    if (pending !== undefined) {
      pending.waiting.push(done);
      return;
    }
    this.#pending.set(ID, { waiting: [done], sinceMs: performance.now() });
    this.#stream.start();
    this.#send(ID);
  }

  closed(): void {
    this.calls--;
    this.#endWhenIdle();
  }

  #send(ID: bigint): void {
    if (this.#stream.send({ ID })) this.#world.leases.sent++;
  }

  #answered(response: m.LeaseKeepAliveResponse): void {
    this.#settle(response.ID, response);
    this.#endWhenIdle();
  }

  /**
   * A permanent error fails all pending renewals. If the store is merely unavailable, recent renewals are retried on
   * the next stream.
   */
  #broken(error: RosterError): void {
    const passing = error.status === GrpcStatus.UNAVAILABLE;
    const before = performance.now() - RENEWAL_PATIENCE_MS;
    for (const [ID, { sinceMs }] of [...this.#pending]) if (!passing || sinceMs < before) this.#settle(ID, error);
    this.#endWhenIdle();
  }

  #settle(ID: bigint, result: m.LeaseKeepAliveResponse | RosterError): void {
    const renewal = this.#pending.get(ID);
    if (renewal === undefined) return;
    this.#pending.delete(ID);
    this.#waiting -= renewal.waiting.length;
    for (const done of renewal.waiting) done(result);
  }

  #endWhenIdle(): void {
    if (this.calls > 0 || this.#pending.size > 0) return;
    this.#stream.stop();
    this.#onEnd();
  }
}
