/**
 * A large Range response that is read and encoded as it is sent. A first pass over the index computes its length, and a
 * second pass reads the key-value pairs as fast as the client accepts them. Only one chunk is in memory at a time, and
 * all pairs come from the same revision.
 */
import type { RangeReader } from '../../../core/apply/range-reader.ts';
import { RosterError } from '../../../core/errors.ts';
import { assert } from '../../../core/util/assert.ts';
import { encode } from '../../../core/wire/binary.ts';
import { type RangeRequest, RangeResponse } from '../../../core/wire/messages.ts';
import type { PiecedReply, PieceSink } from '../../../lib/grpc/call/pieced-reply.ts';
import { header, type RpcContext } from './context.ts';
import { EncodedPairs, fieldBytes } from './encoded-pairs.ts';
import { PacedReading, PIECE } from './paced-reading.ts';
import type { Share } from './read-budget.ts';
import { inSlices } from './slice-pause.ts';

/**
 * Calls `done` with the response or an error. Fields are sent in order: the header, the key-value pairs, then `more`
 * and `count`. `isCanceled` reports whether the caller has canceled.
 */
export function measureRange(
  context: RpcContext,
  { reader, share }: { reader: RangeReader; share: Share },
  gone: () => boolean,
  done: (result: PiecedReply | RosterError) => void,
): void {
  let bytes = 0;
  inSlices(context, () => {
    const measured = reader.measure((pairBytes) => {
      bytes += fieldBytes(pairBytes);
    });
    if (measured instanceof RosterError) {
      reader.held.letGo();
      share.release();
      done(measured);
      return true;
    }
    if (!measured && !gone()) return false;
    const { leavesOut: more, count } = reader;
    const first = encode(RangeResponse, { header: header(context, reader.held.storeRevision) });
    const last = encode(RangeResponse, { more, count });
    done(new PiecedRange(context, { reader, share }, { first, bytes, last }));
    return true;
  });
}

/** Whether the response contains key-value pairs exactly as they are stored. */
export function isStored({ keys_only, count_only }: RangeRequest): boolean {
  return !keys_only && !count_only;
}

const pairs = new EncodedPairs();
const take = (pair: Uint8Array): void => pairs.add(pair);

class PiecedRange implements PiecedReply {
  readonly pieced = true;
  readonly bytes: number;
  readonly #reader: RangeReader;
  /** Bytes left to send before the final chunk. */
  #left: number;
  #first: Uint8Array | undefined;
  readonly #last: Uint8Array;
  readonly #pace: PacedReading;
  #sink: PieceSink | undefined;

  constructor(
    context: RpcContext,
    { reader, share }: { reader: RangeReader; share: Share },
    { first, bytes, last }: { first: Uint8Array; bytes: number; last: Uint8Array },
  ) {
    this.#reader = reader;
    this.#first = first;
    this.#last = last;
    this.bytes = first.length + bytes + last.length;
    this.#left = this.bytes - last.length;
    this.#pace = new PacedReading(context, {
      held: reader.held,
      share,
      piece: () => this.#piece(this.#sink!),
      fail: (error) => this.#fail(error),
    });
  }

  begin(sink: PieceSink): void {
    this.#sink = sink;
    this.#pace.step();
  }

  drained(): void {
    this.#pace.drained();
  }

  cancel(): void {
    this.#pace.stop();
  }

  #piece(sink: PieceSink): boolean {
    let piece = this.#first;
    this.#first = undefined;
    if (piece === undefined) {
      const refused = this.#reader.stepEncoded(PIECE, take);
      piece = pairs.take();
      if (refused !== undefined) {
        this.#fail(refused);
        return false;
      }
    }
    this.#left -= piece.length;
    assert(this.#left >= 0, 'range: more was read than had been measured');
    const goesOn = sink.write(piece);
    if (this.#left > 0 || this.#pace.over) return goesOn;
    this.#pace.stop();
    sink.write(this.#last);
    sink.end();
    return false;
  }

  #fail(error: RosterError): void {
    this.#pace.stop();
    this.#sink!.fail(error);
  }
}
