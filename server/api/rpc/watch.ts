/**
 * etcdserverpb.Watch: one WatchStream per call, with requests handled in order. The caller needs read permission on the
 * entire watched range. A watch is canceled if its caller loses that permission.
 */

import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import type { WatchSink, WatchStream } from '../../../core/watch/watch-stream.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { FanOutResponse } from '../../../lib/grpc/call/fan-out-response.ts';
import { formatGoStatus } from '../../../lib/grpc/call/go-status.ts';
import type { RequestPause } from '../../../lib/grpc/call/request-gate.ts';
import {
  type CallContext,
  type Method,
  type Responder,
  type StreamHandler,
  stream,
} from '../../../lib/grpc/call/service.ts';
import { auditDenial } from './audit.ts';
import { completeResponse, type RpcContext } from './context.ts';

/** Maximum number of requests awaiting a permission check, for transports that cannot apply backpressure. */
export const PENDING_REQUESTS_MAX = 1000;

export function createWatchMethods(context: RpcContext): Method[] {
  return [stream(rpcs.watch, (call, responder) => new WatchCall(context, call, responder))];
}

function createSink(context: RpcContext, responder: Responder<m.WatchResponse>): WatchSink {
  const complete = (response: m.WatchResponse) => completeResponse(context, response) as m.WatchResponse;
  const send = (response: m.WatchResponse) => responder.send(complete(response));
  if (responder.takesCopies !== true) return { send };
  return {
    send,
    sendCopies: (response, ids) => responder.send(new FanOutResponse(complete(response), 'watch_id', ids)),
  };
}

class WatchCall implements StreamHandler<m.WatchRequest> {
  readonly #context: RpcContext;
  readonly #call: CallContext;
  readonly #responder: Responder<m.WatchResponse>;
  readonly #stream: WatchStream;
  readonly #stopListening: () => void;
  readonly #pause: RequestPause | undefined;
  #pendingRequests: m.WatchRequest[] = [];
  #isCheckingPermission = false;
  #closed = false;

  constructor(context: RpcContext, call: CallContext, responder: Responder<m.WatchResponse>) {
    this.#context = context;
    this.#call = call;
    this.#responder = responder;
    this.#pause = call.requests?.createPause();
    this.#stream = context.machine.hub.openStream(createSink(context, responder));
    responder.onDrain = () => this.#stream.drained();
    this.#stopListening = context.security.onChange(() => this.#onAuthChange());
  }

  message(request: m.WatchRequest): void {
    if (this.#closed) return;
    if (this.#pendingRequests.length >= PENDING_REQUESTS_MAX) {
      const error = otherError(
        GrpcStatus.RESOURCE_EXHAUSTED,
        'etcdserver: too many pending requests on one watch stream',
      );
      this.#end(error);
      return;
    }
    this.#pendingRequests.push(request);
    this.#processQueue();
    this.#pause?.updatePending(this.#pendingRequests.length);
  }

  #processQueue(): void {
    while (!this.#isCheckingPermission && !this.#closed && this.#pendingRequests.length > 0) {
      const request = this.#pendingRequests.shift()!;
      if (request.create_request === undefined) this.#endOnError(this.#handleControlRequest(request));
      else this.#createWatch(request, request.create_request);
    }
  }

  /** Later requests wait for the permission check to finish, which preserves their order. */
  #createWatch(request: m.WatchRequest, create: m.WatchCreateRequest): void {
    const { admission } = this.#call;
    if (admission === undefined) {
      this.#endOnError(this.#stream.create(create));
      return;
    }
    this.#isCheckingPermission = true;
    let isAsync = false;
    admission.checkConfirmed(request, (denial) => {
      this.#isCheckingPermission = false;
      if (this.#closed) return;
      if (denial === undefined) this.#endOnError(this.#stream.create(create));
      else {
        auditDenial(this.#context, rpcs.watch, this.#call, create, denial);
        this.#endOnError(this.#stream.reject(formatGoStatus(denial)));
      }
      if (!isAsync) return;
      this.#processQueue();
      this.#pause?.updatePending(this.#pendingRequests.length);
    });
    isAsync = true;
  }

  #handleControlRequest(request: m.WatchRequest): RosterError | undefined {
    if (request.cancel_request !== undefined) return this.#stream.cancel(request.cancel_request.watch_id);
    if (request.progress_request !== undefined) return this.#stream.requestProgress();
    return undefined;
  }

  /** Cancels watches whose caller has lost permission. etcd, by contrast, keeps sending events. */
  #onAuthChange(): void {
    const { admission } = this.#call;
    if (admission === undefined || !this.#context.machine.auth.enabled) return;
    for (const { id, key, rangeEnd } of [...this.#stream.watches()]) {
      const create_request = { ...createDefaultMessage(m.WatchCreateRequest), key, range_end: rangeEnd };
      admission.recheck({ create_request }, (denial) => {
        if (denial !== undefined) this.#endOnError(this.#stream.revoke(id, formatGoStatus(denial)));
      });
    }
  }

  #endOnError(error: RosterError | undefined): void {
    if (error !== undefined) this.#end(error);
  }

  #end(error: RosterError): void {
    if (this.#closed) return;
    this.cancel();
    this.#responder.end(error);
  }

  /** Watches stay active, because a client may half-close after its last request. */
  halfClose(): void {}

  cancel(): void {
    this.#closed = true;
    this.#pendingRequests = [];
    this.#stopListening();
    this.#stream.close();
  }
}
