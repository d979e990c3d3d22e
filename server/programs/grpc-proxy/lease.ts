/**
 * Proxies etcdserverpb.Lease. Keepalives from all callers with the same token share one upstream stream, and concurrent
 * renewals of a lease share one response. Responses are never cached.
 */

import type { Namespace } from '../../../client/etcd/namespace.ts';
import type { PersistentStream } from '../../../client/transport/persistent-stream.ts';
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
import { OrderedResponses } from '../../api/rpc/lease.ts';
import type { Upstream } from '../../transport/upstream/upstream.ts';
import { type Caller, identifyCaller, proxyLimitError, settle } from './caller.ts';
import { forwardCall } from './forward.ts';

/** Maximum number of pending renewals across all callers with the same token. */
export const RENEWALS_MAX = 100_000;
/** A renewal that has been pending for this long fails when the stream to the store breaks. */
const RENEWAL_RETRY_WINDOW_MS = 5000;

export interface LeaseCounts {
  /** Renewals requested by clients, and renewals sent to the store. */
  requested: number;
  sent: number;
}

export interface LeaseProxyDeps {
  readonly upstream: Upstream;
  readonly namespace: Namespace;
  readonly leases: LeaseCounts;
}

export function createLeaseProxyMethods(deps: LeaseProxyDeps): Method[] {
  const { upstream, namespace } = deps;
  const renewalsByCaller = new Map<string, Renewals>();
  return [
    unary(rpcs.leaseTimeToLive, (call, request, done) =>
      settle(
        forwardCall(upstream, rpcs.leaseTimeToLive, call, request).then((response) =>
          namespace.stripLeaseResponse(response),
        ),
        done,
      ),
    ),
    {
      ...rpcs.leaseKeepAlive,
      kind: 'stream',
      open(call: CallContext, responder: Responder<m.LeaseKeepAliveResponse>) {
        const caller = identifyCaller(call);
        const renewals =
          renewalsByCaller.get(caller.id) ?? new Renewals(deps, caller, () => renewalsByCaller.delete(caller.id));
        renewalsByCaller.set(caller.id, renewals);
        renewals.calls++;
        let open = true;
        const close = () => {
          if (open) renewals.onCallClosed();
          open = false;
        };
        // Called on error, or once all responses have been sent after the client's half-close.
        const end = (error?: RosterError) => {
          close();
          responder.end(error);
        };
        const send = (response: m.LeaseKeepAliveResponse) => responder.send(response);
        const responses = new OrderedResponses<m.LeaseKeepAliveResponse>(
          { send, end, onDrain: undefined },
          call.requests,
        );
        return {
          message: (request: m.LeaseKeepAliveRequest) => renewals.renew(request.ID, responses.next()),
          halfClose: () => responses.finish(),
          cancel: () => {
            responses.drop();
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
  readonly #deps: LeaseProxyDeps;
  readonly #stream: PersistentStream<m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse>;
  readonly #onEnd: () => void;
  readonly #pending = new Map<bigint, Renewal>();
  #waiting = 0;

  constructor(deps: LeaseProxyDeps, { metadata }: Caller, onEnd: () => void) {
    this.#deps = deps;
    this.#onEnd = onEnd;
    const owner = {
      opened: () => {
        for (const ID of this.#pending.keys()) this.#send(ID);
      },
      message: (response: m.LeaseKeepAliveResponse) => this.#onResponse(response),
      broken: (error: RosterError) => this.#onStreamError(error),
    };
    this.#stream = deps.upstream.openPersistentStream(rpcs.leaseKeepAlive, owner, { metadata });
  }

  renew(ID: bigint, done: UnaryDone<m.LeaseKeepAliveResponse>): void {
    this.#deps.leases.requested++;
    if (this.#waiting >= RENEWALS_MAX) {
      done(proxyLimitError('pending lease renewals', RENEWALS_MAX));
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

  onCallClosed(): void {
    this.calls--;
    this.#endWhenIdle();
  }

  #send(ID: bigint): void {
    if (this.#stream.send({ ID })) this.#deps.leases.sent++;
  }

  #onResponse(response: m.LeaseKeepAliveResponse): void {
    this.#settle(response.ID, response);
    this.#endWhenIdle();
  }

  /**
   * A permanent error fails all pending renewals. If the store is merely unavailable, recent renewals are retried on
   * the next stream.
   */
  #onStreamError(error: RosterError): void {
    const isTransient = error.status === GrpcStatus.UNAVAILABLE;
    const cutoffMs = performance.now() - RENEWAL_RETRY_WINDOW_MS;
    for (const [ID, { sinceMs }] of [...this.#pending]) if (!isTransient || sinceMs < cutoffMs) this.#settle(ID, error);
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
