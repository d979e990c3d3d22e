/**
 * etcdserverpb.KV/RangeStream: streams a range in chunks, all at one revision, as fast as the client accepts them. The
 * last chunk carries the header, `more` and `count`. Merging all chunks yields the Range response.
 */

import { asWanted, filters, isPlain } from '../../../core/apply/range.ts';
import type { RangeReader, StepLimits } from '../../../core/apply/range-reader.ts';
import { GrpcStatus, otherError, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { checkRange } from '../../../core/rpc/validate.ts';
import { encode } from '../../../core/wire/binary.ts';
import { withEncoded } from '../../../core/wire/encoded.ts';
import * as m from '../../../core/wire/messages.ts';
import { type StreamMethod, stream } from '../../../lib/grpc/call/service.ts';
import { header, type RpcContext } from './context.ts';
import { EncodedPairs } from './encoded-pairs.ts';
import { PacedCall, type Pieces } from './paced-call.ts';
import { PIECE } from './paced-reading.ts';
import { isStored } from './pieced-range.ts';

/** Number of key-value pairs in the first chunk, as in etcd. The limit doubles with each subsequent chunk. */
const FIRST_PAIRS = 10;

const pairs = new EncodedPairs();

export function rangeStreamMethod(context: RpcContext): StreamMethod<m.RangeRequest, m.RangeStreamResponse> {
  return stream(
    rpcs.rangeStream,
    (call, responder) =>
      new PacedCall<m.RangeRequest, m.RangeStreamResponse>(context, call, responder, {
        refusal,
        open: (request) => {
          const reader = context.machine.rangeReader(request);
          if (reader instanceof RosterError) return reader;
          const limits = new GrowingLimits();
          if (call.onlyEncodes !== true || !isStored(request))
            return { reader, next: () => nextPiece(context, request, reader, limits) };
          // Only the gRPC transport consumes pre-encoded chunks.
          const pieces: Pieces<object> = { reader, next: () => nextEncodedPiece(context, reader, limits) };
          return pieces as Pieces<m.RangeStreamResponse>;
        },
      }),
  );
}

/** Like etcd, rejects ranges whose first result is known only after the whole range has been read. */
function refusal(request: m.RangeRequest): RosterError | undefined {
  const wrong = checkRange(request);
  if (wrong !== undefined || isPlain(request)) return wrong;
  const what = filters(request) ? 'revision filters' : 'custom sort orders';
  return otherError(GrpcStatus.UNIMPLEMENTED, `RangeStream does not support ${what}`);
}

function nextPiece(
  context: RpcContext,
  request: m.RangeRequest,
  reader: RangeReader,
  limits: GrowingLimits,
): m.RangeStreamResponse | undefined | RosterError {
  const read = reader.step(limits);
  if (read instanceof RosterError) return read;
  if (read.length > 0) limits.grow();
  const kvs = request.keys_only ? read.map((kv) => asWanted(kv, request)) : read;
  if (!reader.done) return kvs.length === 0 ? undefined : { range_response: { kvs, more: false, count: 0 } };
  const { count, more } = reader;
  return { range_response: { header: header(context, reader.held.storeRevision), kvs, more, count } };
}

/** Like readChunk, but copies key-value pairs without decoding them, for transports that accept encoded messages. */
function nextEncodedPiece(
  context: RpcContext,
  reader: RangeReader,
  limits: GrowingLimits,
): { range_response: object } | undefined | RosterError {
  const refused = reader.stepEncoded(limits, (pair) => pairs.add(pair));
  const piece = pairs.take();
  if (refused !== undefined) return refused;
  if (piece.length > 0) limits.grow();
  if (!reader.done) return piece.length === 0 ? undefined : { range_response: withEncoded({}, piece) };
  const { count, more } = reader;
  const first = encode(m.RangeResponse, { header: header(context, reader.held.storeRevision) });
  const last = encode(m.RangeResponse, { more, count });
  return { range_response: withEncoded({}, Buffer.concat([first, piece, last])) };
}

class GrowingLimits implements StepLimits {
  pairs = FIRST_PAIRS;
  readonly bytes = PIECE.bytes;

  /** Called after each non-empty chunk. */
  grow(): void {
    this.pairs = Math.min(2 * this.pairs, PIECE.pairs);
  }
}
