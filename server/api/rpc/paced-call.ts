/**
 * A call with one request whose response is sent in pieces, as fast as the client accepts them, all read at one
 * revision. Checks the permission, opens the reader and paces it. The method defines what a piece is.
 */
import { RosterError } from '../../../core/errors.ts';
import type { HeldStore } from '../../../core/mvcc/held-store.ts';
import type { CallContext, Responder, StreamHandler } from '../../../lib/grpc/call/service.ts';
import { permitted, type RpcContext } from './context.ts';
import { PacedReading } from './paced-reading.ts';
import { PACED_READ_BYTES, reserveFor } from './read-budget.ts';

/** The response, read one piece at a time. */
export interface Pieces<Res extends object> {
  /** `done` after the last piece. */
  readonly reader: { readonly held: HeldStore; readonly done: boolean };
  /**
   * Returns the next piece, or undefined if there is nothing to send yet. Its memory may be reused by the next call.
   */
  next(): Res | undefined | RosterError;
}

export interface PacedRequest {
  /** Whether a read of this member's state without a ReadIndex suffices. */
  readonly serializable: boolean;
}

export interface Paced<Req, Res extends object> {
  /** Returns why the request is invalid, whoever makes it. */
  refusal?(request: Req): RosterError | undefined;
  /** Opens the response, after the caller's permission was checked. */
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

  /** Returns whether the client accepts more. */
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
