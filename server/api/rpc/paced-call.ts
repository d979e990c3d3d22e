/**
 * A server-streaming call whose response is read at a single revision and sent in chunks, as fast as the client accepts
 * them. Checks permissions, opens the reader and paces it. Each method defines its own chunks.
 */
import { RosterError } from '../../../core/errors.ts';
import type { HeldStore } from '../../../core/mvcc/held-store.ts';
import type { CallContext, Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import { permitted, type RpcContext } from './context.ts';
import { PacedReading } from './paced-reading.ts';
import { PACED_READ_BYTES, reserveFor } from './read-budget.ts';

/** A response that is read one chunk at a time. */
export interface Pieces<Res extends object> {
  /** `reader.done` is true after the last chunk. */
  readonly reader: { readonly held: HeldStore; readonly done: boolean };
  /**
   * Returns the next chunk, or undefined if there is nothing to send yet. The next call may reuse the chunk's memory.
   */
  next(): Res | undefined | RosterError;
}

export interface PacedRequest {
  /** Whether the read may be served from this member's local state without a ReadIndex. */
  readonly serializable: boolean;
}

export interface Paced<Req, Res extends object> {
  /** Returns an error if the request is invalid, regardless of the caller's permissions. */
  refusal?(request: Req): RosterError | undefined;
  /** Opens the response. Called after the permission check. */
  open(request: Req): Pieces<Res> | RosterError;
}

export class PacedCall<Req extends PacedRequest, Res extends object> implements StreamHandler<Req> {
  readonly #context: RpcContext;
  readonly #call: CallContext;
  readonly #responder: Responder<Res>;
  readonly #paced: Paced<Req, Res>;
  #asked = false;
  #pace: PacedReading | undefined;
  #over = false;

  constructor(context: RpcContext, call: CallContext, responder: Responder<Res>, paced: Paced<Req, Res>) {
    this.#context = context;
    this.#call = call;
    this.#responder = responder;
    this.#paced = paced;
    responder.onDrain = () => this.#pace?.drained();
  }

  message(request: Req): void {
    if (this.#asked) return;
    this.#asked = true;
    const refused = this.#paced.refusal?.(request);
    if (refused !== undefined) this.#end(refused);
    else if (request.serializable) this.#askLeave(request);
    else {
      this.#context.node.linearizableRead((error) => {
        if (error === undefined) this.#askLeave(request);
        else this.#end(error);
      });
    }
  }

  halfClose(): void {}

  cancel(): void {
    this.#over = true;
    this.#pace?.stop();
  }

  #askLeave(request: Req): void {
    permitted(this.#context, this.#call, request, (refusal) => {
      if (this.#over) return;
      if (refusal === undefined) this.#begin(request);
      else this.#end(refusal);
    });
  }

  #begin(request: Req): void {
    const pieces = this.#paced.open(request);
    if (pieces instanceof RosterError) {
      this.#end(pieces);
      return;
    }
    const { held } = pieces.reader;
    reserveFor(this.#context.reads, held, PACED_READ_BYTES, this.#call, (share) => {
      if (share instanceof RosterError) return this.#end(share);
      const parts = { held, share, piece: () => this.#send(pieces), fail: (error: RosterError) => this.#end(error) };
      this.#pace = new PacedReading(this.#context, parts);
      if (this.#over) this.#pace.stop();
      else this.#pace.step();
    });
  }

  /** Returns whether the client can accept more data. */
  #send(pieces: Pieces<Res>): boolean {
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
    if (this.#over) return;
    this.cancel();
    this.#responder.end(error);
  }
}
