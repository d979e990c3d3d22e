/**
 * etcdserverpb.KV/RangeStream: streams a range in chunks, all at one revision, as fast as the client accepts them. The
 * last chunk carries the header, `more` and `count`. Merging all chunks yields the Range response.
 */

import { hasRevisionFilters, isStreamable, projectFields } from '../../../core/apply/range.ts';
import type { RangeReader, StepLimits } from '../../../core/apply/range-reader.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { checkRange } from '../../../core/rpc/validate.ts';
import { encode } from '../../../core/wire/binary.ts';
import { withEncoded } from '../../../core/wire/encoded.ts';
import * as m from '../../../core/wire/messages.ts';
import { type StreamMethod, stream } from '../../../lib/grpc/call/service.ts';
import { returnsFullPairs } from './chunked-range.ts';
import { createResponseHeader, type RpcContext } from './context.ts';
import { EncodedPairs } from './encoded-pairs.ts';
import { type ChunkSource, PacedCall } from './paced-call.ts';
import { CHUNK_LIMITS } from './read-pacer.ts';

/** Number of key-value pairs in the first chunk, as in etcd. The limit doubles with each subsequent chunk. */
const FIRST_CHUNK_PAIRS = 10;

const encodedPairs = new EncodedPairs();

export function createRangeStreamMethod(context: RpcContext): StreamMethod<m.RangeRequest, m.RangeStreamResponse> {
  return stream(
    rpcs.rangeStream,
    (call, responder) =>
      new PacedCall<m.RangeRequest, m.RangeStreamResponse>(context, call, responder, {
        refusal: validateRequest,
        open: (request) => {
          const reader = context.machine.rangeReader(request);
          if (reader instanceof RosterError) return reader;
          const limits = new GrowingLimits();
          if (call.onlyEncodes !== true || !returnsFullPairs(request))
            return { reader, next: () => readChunk(context, request, reader, limits) };
          // Only the gRPC transport consumes pre-encoded chunks.
          const pieces: ChunkSource<object> = { reader, next: () => readEncodedChunk(context, reader, limits) };
          return pieces as ChunkSource<m.RangeStreamResponse>;
        },
      }),
  );
}

/** Like etcd, rejects ranges whose first result is known only after the whole range has been read. */
function validateRequest(request: m.RangeRequest): RosterError | undefined {
  const error = checkRange(request);
  if (error !== undefined || isStreamable(request)) return error;
  const feature = hasRevisionFilters(request) ? 'revision filters' : 'custom sort orders';
  return otherError(GrpcStatus.UNIMPLEMENTED, `RangeStream does not support ${feature}`);
}

function readChunk(
  context: RpcContext,
  request: m.RangeRequest,
  reader: RangeReader,
  limits: GrowingLimits,
): m.RangeStreamResponse | undefined | RosterError {
  const read = reader.step(limits);
  if (read instanceof RosterError) return read;
  if (read.length > 0) limits.grow();
  const kvs = request.keys_only ? read.map((kv) => projectFields(kv, request)) : read;
  if (!reader.done) return kvs.length === 0 ? undefined : { range_response: { kvs, more: false, count: 0 } };
  const { count, more } = reader;
  return { range_response: { header: createResponseHeader(context, reader.pinned.storeRevision), kvs, more, count } };
}

/** Like readChunk, but copies key-value pairs without decoding them, for transports that accept encoded messages. */
function readEncodedChunk(
  context: RpcContext,
  reader: RangeReader,
  limits: GrowingLimits,
): { range_response: object } | undefined | RosterError {
  const error = reader.stepEncoded(limits, (pair) => encodedPairs.add(pair));
  const piece = encodedPairs.take();
  if (error !== undefined) return error;
  if (piece.length > 0) limits.grow();
  if (!reader.done) return piece.length === 0 ? undefined : { range_response: withEncoded({}, piece) };
  const { count, more } = reader;
  const first = encode(m.RangeResponse, { header: createResponseHeader(context, reader.pinned.storeRevision) });
  const last = encode(m.RangeResponse, { more, count });
  return { range_response: withEncoded({}, Buffer.concat([first, piece, last])) };
}

class GrowingLimits implements StepLimits {
  pairs = FIRST_CHUNK_PAIRS;
  readonly bytes = CHUNK_LIMITS.bytes;

  /** Called after each non-empty chunk. */
  grow(): void {
    this.pairs = Math.min(2 * this.pairs, CHUNK_LIMITS.pairs);
  }
}
