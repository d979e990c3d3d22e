/** Methods that forward a call to the store and its responses to the client, with flow control. */
import type { Duplex } from '../../../client/transport/endpoint.ts';
import type { RosterError } from '../../../core/errors.ts';
import type { Rpc } from '../../../core/rpc/rpc.ts';
import type { CallContext, Method, Responder, StreamHandler, UnaryMethod } from '../../../lib/grpc/call/service.ts';
import { stream, unary } from '../../../lib/grpc/call/service.ts';
import type { Upstream } from '../../transport/upstream/upstream.ts';
import { asOperationalError, completeCall, createCallSignal, extractMetadata } from './caller.ts';

/**
 * Forwards a call with the caller's credentials, and cancels it when the caller disconnects. Rejects with a
 * RosterError.
 */
export function forwardCall<Req extends object, Res extends object>(
  upstream: Upstream,
  rpc: Rpc<Req, Res>,
  call: CallContext,
  request: Req,
): Promise<Res> {
  return upstream.call(rpc, request, { metadata: extractMetadata(call), signal: createCallSignal(call) });
}

export function forwardUnary<Req extends object, Res extends object>(
  upstream: Upstream,
  rpc: Rpc<Req, Res>,
): UnaryMethod<Req, Res> {
  return unary(rpc, (call, request, done) => completeCall(forwardCall(upstream, rpc, call, request), done));
}

/** Transforms requests and responses in transit. Returning a RosterError rejects the request. */
export interface MessageTransform<Req, Res> {
  request(request: Req): Req | RosterError;
  response(response: Res): Res;
}

/** Forwards a server-streaming RPC. */
export function forwardStream<Req extends object, Res extends object>(
  upstream: Upstream,
  rpc: Rpc<Req, Res>,
  mapping: MessageTransform<Req, Res>,
): Method {
  return stream(rpc, (call, responder) => new ForwardedStream(upstream, rpc, mapping, call, responder));
}

class ForwardedStream<Req extends object, Res extends object> implements StreamHandler<Req> {
  readonly #upstream: Upstream;
  readonly #rpc: Rpc<Req, Res>;
  readonly #mapping: MessageTransform<Req, Res>;
  readonly #call: CallContext;
  readonly #responder: Responder<Res>;
  #stream: Duplex<Req, Res> | undefined;
  #isClosed = false;

  constructor(
    upstream: Upstream,
    rpc: Rpc<Req, Res>,
    mapping: MessageTransform<Req, Res>,
    call: CallContext,
    responder: Responder<Res>,
  ) {
    this.#upstream = upstream;
    this.#rpc = rpc;
    this.#mapping = mapping;
    this.#call = call;
    this.#responder = responder;
    responder.onDrain = () => this.#stream?.resume();
  }

  message(request: Req): void {
    const mapped = this.#mapping.request(request);
    if (mapped instanceof Error) this.#end(mapped);
    else void this.#run(mapped).catch((error: unknown) => this.#end(asOperationalError(error)));
  }

  halfClose(): void {}

  cancel(): void {
    this.#isClosed = true;
    this.#stream?.cancel();
  }

  async #run(request: Req): Promise<void> {
    const call = { metadata: extractMetadata(this.#call), signal: createCallSignal(this.#call) };
    const { stream, endpoint } = await this.#upstream.stream(this.#rpc, call);
    if (this.#isClosed) {
      stream.cancel();
      return;
    }
    this.#stream = stream;
    stream.on('data', (response: Res) => {
      if (!this.#responder.send(this.#mapping.response(response))) stream.pause();
    });
    stream.on('end', () => this.#end());
    stream.on('error', (error: Error) => this.#end(endpoint.toRosterError(error)));
    stream.write(request);
    stream.end();
  }

  #end(error?: RosterError): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#responder.end(error);
  }
}
