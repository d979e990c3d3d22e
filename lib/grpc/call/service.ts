/**
 * Transport-independent RPC types, shared by gRPC and the JSON gateway. Handlers see requests, responses and the store,
 * never frames, JSON or HTTP.
 */
import type { GrpcStatus, RosterError } from '../../../core/errors.ts';
import type { Rpc } from '../../../core/rpc/rpc.ts';
import type { FanOutResponse } from './fan-out-response.ts';
import type { RequestGate } from './request-gate.ts';

/** The context of one call. */
export interface CallContext {
  /** Returns request metadata by its lower-case name. Values of `-bin` names are still base64. */
  metadata(name: string): string | undefined;
  /** Address of the peer, for logs. */
  readonly remote: string;
  /** Whether the caller has canceled, disconnected or exceeded its deadline. */
  readonly cancelled: boolean;
  /** The time until the caller's deadline. */
  readonly remainingMs?: number;
  /** The encoded size of a unary gRPC request. */
  readonly requestBytes?: number;
  /** The status with which the call was canceled. */
  readonly cancelStatus?: GrpcStatus;
  /**
   * Calls `listener` once when the call is canceled or exceeds its deadline, or immediately if that has already
   * happened.
   */
  onCancel(listener: () => void): void;
  /**
   * Whether the transport encodes each response immediately and does nothing else with it. If so, responses may contain
   * pre-encoded messages (encoded.ts), whose memory may be reused once they are sent.
   */
  readonly onlyEncodes?: boolean;
  /**
   * Calls `free` once when the response is no longer in memory because the client has received it or disconnected. If
   * this hook is absent, the response is released soon after `done` returns.
   */
  readonly whenSent?: ((free: () => void) => void) | undefined;
  /** Whether a unary method may respond with a PiecedReply (chunked-reply.ts). */
  readonly takesPieces?: boolean;
  /**
   * Applies backpressure to a client that streams requests faster than they are handled. Absent for single-request
   * calls.
   */
  readonly requests?: RequestGate;
  /** Common name in the verified certificate of a client that is connected to this server directly. */
  readonly commonName?: string | undefined;
  /** Whether the client omitted its certificate on a listener with --client-cert-optional. */
  readonly lacksCertificate?: boolean | undefined;
  /**
   * Permission checks for the caller. The guard sets this for every stream, and for unary calls while auth is enabled.
   */
  admission?: Admission | undefined;
}

/** Receives the rejection error, or `undefined` if the call may proceed. */
export type CheckCallback = (error: RosterError | undefined) => void;

/**
 * Permission checks for the caller of one call. A check calls `done` at the moment of its decision, possibly before it
 * returns, so `done` acts on the state that was checked.
 */
export interface Admission {
  /** Whether any check has succeeded. */
  readonly decided: boolean;
  /** Name of the caller, once a check has identified it. */
  readonly user: string | undefined;
  /** Checks against this member's state. */
  check(request: object, done: CheckCallback): void;
  /** Like `check`, but rejects only after a ReadIndex, because this member may lag behind. */
  checkConfirmed(request: object, done: CheckCallback): void;
  /** Checks whether the caller may see `response`, if that depends on its content. */
  checkResponse(response: object, done: CheckCallback): void;
  /**
   * Repeats the check for an open stream as the previously identified user. Fails if that user was deleted or has a new
   * password.
   */
  recheck(request: object, done: CheckCallback): void;
}

/** An RPC with its handler. */
export interface UnaryMethod<Req extends object = object, Res extends object = object> extends Rpc<Req, Res> {
  readonly kind: 'unary';
  /** Calls `done` exactly once. Throws only because of a bug. */
  handle(call: CallContext, request: Req, done: UnaryCallback<Res>): void;
}

export function unary<Req extends object, Res extends object>(
  rpc: Rpc<Req, Res>,
  handle: UnaryMethod<Req, Res>['handle'],
): UnaryMethod<Req, Res> {
  return { ...rpc, kind: 'unary', handle };
}

export type UnaryCallback<Res> = (result: Res | RosterError) => void;

/** Sends the responses of a streaming call. */
export interface Responder<Res extends object> {
  /**
   * Sends one response. Returns false if it was queued because the peer is slow; wait for `onDrain` before sending
   * more.
   */
  send(response: Res | FanOutResponse<Res>): boolean;
  /** Whether `send` accepts Copies (fan-out-response.ts). Otherwise each response must be sent separately. */
  readonly takesCopies?: boolean;
  /** Called when the queue is empty after a `send` that returned false. */
  onDrain: (() => void) | undefined;
  /** Ends the call, with status OK if there is no error. Later sends are ignored. */
  end(error?: RosterError): void;
}

/** Receives the requests of a streaming call. */
export interface StreamHandler<Req> {
  message(request: Req): void;
  /** The client has finished sending; the call continues. */
  halfClose(): void;
  /**
   * The client has canceled, disconnected or exceeded its deadline, so the handler must release its resources. Called
   * at most once, and never after `end`.
   */
  cancel(): void;
}

/** Covers both kinds of streaming; in a server stream the client sends one message. */
export interface StreamMethod<Req extends object = object, Res extends object = object> extends Rpc<Req, Res> {
  readonly kind: 'stream';
  open(call: CallContext, responder: Responder<Res>): StreamHandler<Req>;
}

export function stream<Req extends object, Res extends object>(
  rpc: Rpc<Req, Res>,
  open: StreamMethod<Req, Res>['open'],
): StreamMethod<Req, Res> {
  return { ...rpc, kind: 'stream', open };
}

// biome-ignore lint/suspicious/noExplicitAny: a table holds methods of every type; each checks its own messages
export type Method = UnaryMethod<any, any> | StreamMethod<any, any>;
