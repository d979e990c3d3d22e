/**
 * What an RPC is, independent of its transport (gRPC or JSON gateway). Handlers see requests, responses and the
 * store, never frames, JSON or HTTP.
 */
import type { GrpcStatus, RosterError } from '../../../core/errors.ts';
import type { ProposedRequest, ResultOf } from '../../../core/machine/machine.ts';
import type { Rpc } from '../../../core/rpc/rpc.ts';
import type { Copies } from './copies.ts';
import type { RequestGate } from './request-gate.ts';

/** The context of one call. */
export interface CallContext {
  /** Returns request metadata by its lower-case name. Values of `-bin` names are still base64. */
  metadata(name: string): string | undefined;
  /** Address of the peer, for logs. */
  readonly remote: string;
  /** Whether the caller has cancelled, disconnected or exceeded its deadline. */
  readonly cancelled: boolean;
  /** The time until the caller's deadline. */
  readonly remainingMs?: number;
  /** The encoded size of a unary gRPC request. */
  readonly requestBytes?: number;
  /** The status with which the call was cancelled. */
  readonly cancelStatus?: GrpcStatus;
  /** Calls `listener` once when the call is cancelled or exceeds its deadline, at once if it already has. */
  onCancel(listener: () => void): void;
  /**
   * Whether the transport encodes each response at once and does nothing else with it. Responses may then contain
   * messages that consist only of their encoding (encoded.ts), whose memory may be reused once they are sent.
   */
  readonly onlyEncodes?: boolean;
  /**
   * Calls `free` once when the response is no longer in memory: the client has received it or left. Absent: soon after
   * `done` has returned.
   */
  readonly whenSent?: ((free: () => void) => void) | undefined;
  /** Whether a unary method may answer with a PiecedReply (pieced-reply.ts). */
  readonly takesPieces?: boolean;
  /**
   * Slows down a client that sends requests on a stream faster than they are handled. Absent if there is only one
   * request.
   */
  readonly requests?: RequestGate;
  /** Common name in the verified certificate of a client that is connected to this server directly. */
  readonly commonName?: string | undefined;
  /** Permission checks for the caller. Set by the guard: for unary calls while auth is enabled, for streams always. */
  admission?: Admission | undefined;
}

/** `undefined`: the call may proceed. */
export type CheckDone = (refusal: RosterError | undefined) => void;

/**
 * Permission checks for the caller of one call. A check calls `done` at the moment of its decision, possibly before it
 * returns, so `done` acts on the state that was checked.
 */
export interface Admission {
  /** Whether any check has succeeded. */
  readonly decided: boolean;
  /** Name of the caller, once a check has identified it. */
  readonly user: string | undefined;
  /** The user on whose behalf the caller writes, once a proposal has verified its token. */
  readonly author: string | undefined;
  /** Checks against this member's state. */
  check(request: object, done: CheckDone): void;
  /** Like `check`, but refuses only after a ReadIndex, because this member may lag behind. */
  checkConfirmed(request: object, done: CheckDone): void;
  /** Checks whether the caller may see `response`, if that depends on its content. */
  checkAnswer(response: object, done: CheckDone): void;
  /**
   * Repeats the check for an open stream, as the user identified before. Fails if that user was deleted or has a new
   * password.
   */
  stillMay(request: object, done: CheckDone): void;
  /** Proposes a request on behalf of the caller, whose permission is checked where the entry is applied. */
  propose<R extends ProposedRequest>(request: R, done: (result: ResultOf<R>) => void): void;
}

/** An RPC with its handler. */
export interface UnaryMethod<Req extends object = object, Res extends object = object> extends Rpc<Req, Res> {
  readonly kind: 'unary';
  /** Calls `done` exactly once. Throws only because of a bug. */
  handle(call: CallContext, request: Req, done: UnaryDone<Res>): void;
}

export function unary<Req extends object, Res extends object>(
  rpc: Rpc<Req, Res>,
  handle: UnaryMethod<Req, Res>['handle'],
): UnaryMethod<Req, Res> {
  return { ...rpc, kind: 'unary', handle };
}

export type UnaryDone<Res> = (result: Res | RosterError) => void;

/** Sends the responses of a streaming call. */
export interface Responder<Res extends object> {
  /** Sends one response. False: it is queued, but the peer is slow; wait for `onDrain` before sending more. */
  send(response: Res | Copies<Res>): boolean;
  /** Whether `send` accepts Copies (copies.ts). Otherwise each response must be sent separately. */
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
   * The client has cancelled, disconnected or exceeded its deadline: release everything. Called at most once, and not
   * after `end`.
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
