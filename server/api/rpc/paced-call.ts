/**
 * A server-streaming call whose response is read at a single revision and sent in chunks, as fast as the client accepts
 * them. Checks permissions, opens the reader and paces it. Each method defines its own chunks.
 */
import { RosterError } from '../../../core/errors.ts';
import type { PinnedStore } from '../../../core/mvcc/pinned-store.ts';
import type { CallContext, Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import { checkPermission, type RpcContext } from './context.ts';
import { PACED_READ_BYTES, reserveForOpenRead } from './read-budget.ts';
import { ReadPacer } from './read-pacer.ts';

/** A response that is read one chunk at a time. */
export interface ChunkSource<Res extends object> {
  /** `reader.done` is true after the last chunk. */
  readonly reader: { readonly pinned: PinnedStore; readonly done: boolean };
  /**
   * Returns the next chunk, or undefined if there is nothing to send yet. The next call may reuse the chunk's memory.
   */
  next(): Res | undefined | RosterError;
}

export interface PacedRequest {
  /** Whether the read may be served from this member's local state without a ReadIndex. */
  readonly serializable: boolean;
}

export interface PacedHandler<Req, Res extends object> {
  /** Returns an error if the request is invalid, regardless of the caller's permissions. */
  refusal?(request: Req): RosterError | undefined;
  /** Opens the response. Called after the permission check. */
  open(request: Req): ChunkSource<Res> | RosterError;
}

export class PacedCall<Req extends PacedRequest, Res extends object> implements StreamHandler<Req> {
  readonly #context: RpcContext;
  readonly #call: CallContext;
  readonly #responder: Responder<Res>;
  readonly #handler: PacedHandler<Req, Res>;
  #started = false;
  #pacer: ReadPacer | undefined;
  #closed = false;

  constructor(context: RpcContext, call: CallContext, responder: Responder<Res>, handler: PacedHandler<Req, Res>) {
    this.#context = context;
    this.#call = call;
    this.#responder = responder;
    this.#handler = handler;
    responder.onDrain = () => this.#pacer?.drained();
  }

  message(request: Req): void {
    if (this.#started) return;
    this.#started = true;
    const invalid = this.#handler.refusal?.(request);
    if (invalid !== undefined) this.#end(invalid);
    else if (request.serializable) this.#authorize(request);
    else {
      this.#context.node.linearizableRead((error) => {
        if (error === undefined) this.#authorize(request);
        else this.#end(error);
      });
    }
  }

  halfClose(): void {}

  cancel(): void {
    this.#closed = true;
    this.#pacer?.stop();
  }

  #authorize(request: Req): void {
    checkPermission(this.#context, this.#call, request, (denial) => {
      if (this.#closed) return;
      if (denial === undefined) this.#begin(request);
      else this.#end(denial);
    });
  }

  #begin(request: Req): void {
    const pieces = this.#handler.open(request);
    if (pieces instanceof RosterError) {
      this.#end(pieces);
      return;
    }
    const { pinned } = pieces.reader;
    reserveForOpenRead(this.#context.reads, pinned, PACED_READ_BYTES, this.#call, (share) => {
      if (share instanceof RosterError) return this.#end(share);
      const parts = { pinned, share, piece: () => this.#send(pieces), fail: (error: RosterError) => this.#end(error) };
      this.#pacer = new ReadPacer(this.#context, parts);
      if (this.#closed) this.#pacer.stop();
      else this.#pacer.step();
    });
  }

  /** Returns whether the client can accept more data. */
  #send(pieces: ChunkSource<Res>): boolean {
    const piece = pieces.next();
    if (piece instanceof RosterError) this.#end(piece);
    else if (!pieces.reader.done) return piece === undefined || this.#responder.send(piece);
    else {
      if (piece !== undefined) this.#responder.send(piece);
      this.#end();
    }
    return false;
  }

  #end(error?: RosterError): void {
    if (this.#closed) return;
    this.cancel();
    this.#responder.end(error);
  }
}
