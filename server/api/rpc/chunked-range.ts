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
import type { ChunkedReply, ChunkSink } from '../../../lib/grpc/call/chunked-reply.ts';
import { createResponseHeader, type RpcContext } from './context.ts';
import { computeFieldBytes, EncodedPairs } from './encoded-pairs.ts';
import type { Reservation } from './read-budget.ts';
import { CHUNK_LIMITS, ReadPacer } from './read-pacer.ts';
import { runInSlices } from './slice-pause.ts';

/**
 * Calls `done` with the response or an error. Fields are sent in order: the header, the key-value pairs, then `more`
 * and `count`. `isCanceled` reports whether the caller has canceled.
 */
export function measureRange(
  context: RpcContext,
  { reader, share }: { reader: RangeReader; share: Reservation },
  isCanceled: () => boolean,
  done: (result: ChunkedReply | RosterError) => void,
): void {
  let bytes = 0;
  runInSlices(context, () => {
    const measured = reader.measure((pairBytes) => {
      bytes += computeFieldBytes(pairBytes);
    });
    if (measured instanceof RosterError) {
      reader.pinned.release();
      share.release();
      done(measured);
      return true;
    }
    if (!measured && !isCanceled()) return false;
    const { willTruncate: more, count } = reader;
    const first = encode(RangeResponse, { header: createResponseHeader(context, reader.pinned.storeRevision) });
    const last = encode(RangeResponse, { more, count });
    done(new ChunkedRange(context, { reader, share }, { first, bytes, last }));
    return true;
  });
}

/** Whether the response contains key-value pairs exactly as they are stored. */
export function returnsFullPairs({ keys_only, count_only }: RangeRequest): boolean {
  return !keys_only && !count_only;
}

const pairs = new EncodedPairs();
const addPair = (pair: Uint8Array): void => pairs.add(pair);

class ChunkedRange implements ChunkedReply {
  readonly pieced = true;
  readonly bytes: number;
  readonly #reader: RangeReader;
  /** Bytes left to send before the final chunk. */
  #remainingBytes: number;
  #firstChunk: Uint8Array | undefined;
  readonly #lastChunk: Uint8Array;
  readonly #pacer: ReadPacer;
  #sink: ChunkSink | undefined;

  constructor(
    context: RpcContext,
    { reader, share }: { reader: RangeReader; share: Reservation },
    { first, bytes, last }: { first: Uint8Array; bytes: number; last: Uint8Array },
  ) {
    this.#reader = reader;
    this.#firstChunk = first;
    this.#lastChunk = last;
    this.bytes = first.length + bytes + last.length;
    this.#remainingBytes = this.bytes - last.length;
    this.#pacer = new ReadPacer(context, {
      pinned: reader.pinned,
      share,
      piece: () => this.#writeChunk(this.#sink!),
      fail: (error) => this.#fail(error),
    });
  }

  begin(sink: ChunkSink): void {
    this.#sink = sink;
    this.#pacer.step();
  }

  drained(): void {
    this.#pacer.drained();
  }

  cancel(): void {
    this.#pacer.stop();
  }

  #writeChunk(sink: ChunkSink): boolean {
    let piece = this.#firstChunk;
    this.#firstChunk = undefined;
    if (piece === undefined) {
      const error = this.#reader.stepEncoded(CHUNK_LIMITS, addPair);
      piece = pairs.take();
      if (error !== undefined) {
        this.#fail(error);
        return false;
      }
    }
    this.#remainingBytes -= piece.length;
    assert(this.#remainingBytes >= 0, 'range: more was read than had been measured');
    const canWrite = sink.write(piece);
    if (this.#remainingBytes > 0 || this.#pacer.stopped) return canWrite;
    this.#pacer.stop();
    sink.write(this.#lastChunk);
    sink.end();
    return false;
  }

  #fail(error: RosterError): void {
    this.#pacer.stop();
    this.#sink!.fail(error);
  }
}
