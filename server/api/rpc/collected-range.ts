/**
 * Serves a Range that must be read in full before it can be sent: sorted, filtered or keys-only. Reserves the memory
 * that the result may need, reads the result in slices, and sends it in chunks.
 */
import { PRUNING_LIMIT_MAX, SortedPairCollector } from '../../../core/apply/collected-pairs.ts';
import type { RangeReader } from '../../../core/apply/range-reader.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import { decodePair } from '../../../core/mvcc/pairs.ts';
import { encode } from '../../../core/wire/binary.ts';
import { type KeyValue, type RangeRequest, RangeResponse, SortTarget } from '../../../core/wire/messages.ts';
import type { ChunkedReply, ChunkSink } from '../../../lib/grpc/call/chunked-reply.ts';
import type { CallContext } from '../../../lib/grpc/call/service.ts';
import { completeResponse, createResponseHeader, type RpcContext } from './context.ts';
import { computeFieldBytes, EncodedPairs } from './encoded-pairs.ts';
import { type Reservation, readTooLargeError, reserveForOpenRead, SMALL_READ_BYTES } from './read-budget.ts';
import { CHUNK_LIMITS, ReadPacer } from './read-pacer.ts';
import { runInSlices } from './slice-pause.ts';

/** Upper bound on the encoded size of a key-value pair, excluding the key and value. */
const PAIR_METADATA_BYTES = 64;
/** Memory overhead per key-value pair when sorting by value, in addition to its encoded size. */
const VALUE_SORT_OVERHEAD_BYTES = 200;
/** Number of key-value pairs measured per event loop turn. */
const PAIRS_MEASURED_PER_TURN = 2000;

/**
 * `done` receives a complete response if the result is small or the transport does not accept chunks, and a ChunkedReply
 * otherwise.
 */
export function collectRange(
  context: RpcContext,
  call: CallContext,
  request: RangeRequest,
  reader: RangeReader,
  done: (result: RangeResponse | ChunkedReply | RosterError) => void,
): void {
  const fail = (error: RosterError): true => {
    reader.pinned.release();
    done(error);
    return true;
  };
  const estimate = new MemoryEstimate(request);
  runInSlices(context, () => {
    const measured = reader.measure((bytes) => estimate.add(bytes));
    if (measured instanceof RosterError) return fail(measured);
    if (call.cancelled) return fail(rosterError('Canceled'));
    if (!measured) return false;
    reserveForOpenRead(context.reads, reader.pinned, estimate.bytes(reader.measuredKeyBytes), call, (share) => {
      if (share instanceof RosterError) return done(share);
      readAll(context, call, { request, reader, reservation: share }, (result) => {
        if (!('pieced' in result)) share.release();
        done(result);
      });
    });
    return true;
  });
}

/** Computes an upper bound on the memory that the result needs. */
class MemoryEstimate {
  readonly #request: RangeRequest;
  #pairCount = 0;
  #bytes = 0;
  #largestPairBytes = 0;

  constructor(request: RangeRequest) {
    this.#request = request;
  }

  add(bytes: number): void {
    this.#pairCount++;
    this.#bytes += bytes;
    if (bytes > this.#largestPairBytes) this.#largestPairBytes = bytes;
  }

  bytes(keyBytes: number): number {
    const { limit, keys_only, sort_target } = this.#request;
    const all = (keys_only ? keyBytes : this.#bytes) + this.#pairCount * PAIR_METADATA_BYTES;
    const comparesValues = sort_target === SortTarget.values.VALUE;
    const compared = comparesValues ? this.#bytes + this.#pairCount * VALUE_SORT_OVERHEAD_BYTES : 0;
    if (limit <= 0 || limit > PRUNING_LIMIT_MAX) return all + compared;
    // The buffer grows to twice the limit plus one slice before it is trimmed back to the top results.
    const kept = 2 * (limit + 1) + CHUNK_LIMITS.pairs;
    const bytesPerPair =
      (this.#largestPairBytes + PAIR_METADATA_BYTES) * (comparesValues ? 2 : 1) +
      (comparesValues ? VALUE_SORT_OVERHEAD_BYTES : 0);
    return Math.min(all + compared, kept * bytesPerPair);
  }
}

interface ReservedRead {
  readonly request: RangeRequest;
  readonly reader: RangeReader;
  readonly reservation: Reservation;
}

function readAll(
  context: RpcContext,
  call: CallContext,
  { request, reader, reservation }: ReservedRead,
  done: (result: RangeResponse | ChunkedReply | RosterError) => void,
): void {
  const collected = new SortedPairCollector(request);
  const take = (pair: Uint8Array) => collected.add(pair);
  runInSlices(context, () => {
    let error = reader.stepEncoded(CHUNK_LIMITS, take);
    collected.endSlice();
    // Filters and larger key-value pairs can make the estimate inaccurate, so enforce the limit on the actual size.
    if (collected.bytes > reservation.bytes + SMALL_READ_BYTES) error ??= readTooLargeError(reservation.bytes);
    if (call.cancelled) error ??= rosterError('Canceled');
    if (error === undefined && !reader.done) return false;
    reader.pinned.release();
    if (error !== undefined) done(error);
    else respond(context, call, { request, reader, reservation }, collected, done);
    return true;
  });
}

function respond(
  context: RpcContext,
  call: CallContext,
  { reader, reservation }: ReservedRead,
  collected: SortedPairCollector,
  done: (result: RangeResponse | ChunkedReply) => void,
): void {
  const last = { more: collected.more, count: reader.count };
  const head = { header: createResponseHeader(context, reader.pinned.storeRevision) };
  if (call.takesPieces !== true || collected.bytes <= SMALL_READ_BYTES) {
    const kvs: KeyValue[] = [];
    const all = { pairs: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY };
    collected.take(all, (pair) => kvs.push(decodePair(pair.slice())));
    done(completeResponse(context, { ...head, kvs, ...last }) as RangeResponse);
    return;
  }
  let bytes = 0;
  runInSlices(context, () => {
    const measured = collected.measure(PAIRS_MEASURED_PER_TURN, (pairBytes) => {
      bytes += computeFieldBytes(pairBytes);
    });
    if (!measured && !call.cancelled) return false;
    const [first, end] = [encode(RangeResponse, head), encode(RangeResponse, last)];
    done(new CollectedReply(context, collected, reservation, { first, bytes, last: end }));
    return true;
  });
}

const pairs = new EncodedPairs();
const addPair = (pair: Uint8Array): void => pairs.add(pair);

class CollectedReply implements ChunkedReply {
  readonly pieced = true;
  readonly bytes: number;
  readonly #collectedPairs: SortedPairCollector;
  readonly #lastChunk: Uint8Array;
  readonly #pacer: ReadPacer;
  #firstChunk: Uint8Array | undefined;
  #sink: ChunkSink | undefined;

  constructor(
    context: RpcContext,
    collected: SortedPairCollector,
    share: Reservation,
    { first, bytes, last }: { first: Uint8Array; bytes: number; last: Uint8Array },
  ) {
    this.#collectedPairs = collected;
    this.#firstChunk = first;
    this.#lastChunk = last;
    this.bytes = first.length + bytes + last.length;
    this.#pacer = new ReadPacer(context, {
      share,
      piece: () => this.#writeChunk(this.#sink!),
      fail: (error) => this.#sink!.fail(error),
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
    if (this.#firstChunk !== undefined) {
      const first = this.#firstChunk;
      this.#firstChunk = undefined;
      return sink.write(first);
    }
    const isLast = this.#collectedPairs.take(CHUNK_LIMITS, addPair);
    const canWrite = sink.write(pairs.take());
    if (!isLast || this.#pacer.stopped) return canWrite;
    this.#pacer.stop();
    sink.write(this.#lastChunk);
    sink.end();
    return false;
  }
}
