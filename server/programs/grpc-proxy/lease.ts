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
  type UnaryCallback,
  unary,
} from '../../../lib/grpc/call/service.ts';
import { OrderedResponses } from '../../api/rpc/lease.ts';
import type { Upstream } from '../../transport/upstream/upstream.ts';
import { completeCall, identifyCaller, type ProxyCaller, proxyLimitError } from './caller.ts';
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
  const renewalsByCaller = new Map<string, RenewalBatcher>();
  return [
    unary(rpcs.leaseTimeToLive, (call, request, done) =>
      completeCall(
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
          renewalsByCaller.get(caller.id) ?? new RenewalBatcher(deps, caller, () => renewalsByCaller.delete(caller.id));
        renewalsByCaller.set(caller.id, renewals);
        const close = () => renewals.onCallClosed(reject);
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
        const reject = (error: RosterError): void => {
          responses.drop();
          end(error);
        };
        renewals.openCalls.add(reject);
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
  readonly callbacks: UnaryCallback<m.LeaseKeepAliveResponse>[];
  readonly sinceMs: number;
}

class RenewalBatcher {
  /** A function that ends each open client stream. */
  readonly openCalls = new Set<(error: RosterError) => void>();
  readonly #deps: LeaseProxyDeps;
  readonly #stream: PersistentStream<m.LeaseKeepAliveRequest, m.LeaseKeepAliveResponse>;
  readonly #onEnd: () => void;
  readonly #pendingRenewals = new Map<bigint, Renewal>();
  #pendingCallbackCount = 0;

  constructor(deps: LeaseProxyDeps, { metadata }: ProxyCaller, onEnd: () => void) {
    this.#deps = deps;
    this.#onEnd = onEnd;
    const owner = {
      opened: () => {
        for (const ID of this.#pendingRenewals.keys()) this.#send(ID);
      },
      message: (response: m.LeaseKeepAliveResponse) => this.#onResponse(response),
      broken: (error: RosterError) => this.#onStreamError(error),
    };
    this.#stream = deps.upstream.openPersistentStream(rpcs.leaseKeepAlive, owner, { metadata });
  }

  renew(ID: bigint, done: UnaryCallback<m.LeaseKeepAliveResponse>): void {
    this.#deps.leases.requested++;
    if (this.#pendingCallbackCount >= RENEWALS_MAX) {
      done(proxyLimitError('pending lease renewals', RENEWALS_MAX));
      return;
    }
    this.#pendingCallbackCount++;
    const pending = this.#pendingRenewals.get(ID);
    if (pending !== undefined) {
      pending.callbacks.push(done);
      return;
    }
    this.#pendingRenewals.set(ID, { callbacks: [done], sinceMs: performance.now() });
    this.#stream.start();
    this.#send(ID);
  }

  onCallClosed(call: (error: RosterError) => void): void {
    if (this.openCalls.delete(call)) this.#endWhenIdle();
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
    for (const [ID, { sinceMs }] of [...this.#pendingRenewals])
      if (!isTransient || sinceMs < cutoffMs) this.#settle(ID, error);
    // As on a member, a revoked token also ends the streams that are idle.
    if (error.status === GrpcStatus.UNAUTHENTICATED) for (const reject of [...this.openCalls]) reject(error);
    this.#endWhenIdle();
  }

  #settle(ID: bigint, result: m.LeaseKeepAliveResponse | RosterError): void {
    const renewal = this.#pendingRenewals.get(ID);
    if (renewal === undefined) return;
    this.#pendingRenewals.delete(ID);
    this.#pendingCallbackCount -= renewal.callbacks.length;
    for (const done of renewal.callbacks) done(result);
  }

  #endWhenIdle(): void {
    if (this.openCalls.size > 0 || this.#pendingRenewals.size > 0) return;
    this.#stream.stop();
    this.#onEnd();
  }
}
