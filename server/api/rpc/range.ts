/**
 * etcdserverpb.KV/Range: reads small ranges in one step and large ranges in slices, so that a single-key read never
 * waits behind a full scan.
 */
import { computeReadLimit, isStreamable } from '../../../core/apply/range.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import type { RangeRequest, RangeResponse } from '../../../core/wire/messages.ts';
import type { CallContext, UnaryCallback } from '../../../lib/grpc/call/service.ts';
import { measureRange, returnsFullPairs } from './chunked-range.ts';
import { collectRange } from './collected-range.ts';
import { checkPermission, completeResponse, queueLinearizableRead, type RpcContext } from './context.ts';
import { PACED_READ_BYTES, reserveForOpenRead, SMALL_READ_BYTES } from './read-budget.ts';

/** Ranges with more keys than this are read in slices. */
export const RANGE_TURN_PAIRS_MAX = 1000;

/** `request` must already have passed checkRange. */
export function handleRange(
  context: RpcContext,
  call: CallContext,
  request: RangeRequest,
  done: UnaryCallback<RangeResponse>,
): void {
  const read = (denial?: RosterError) => {
    if (denial !== undefined) done(denial);
    else {
      const response = isLargeRange(context, request) ? undefined : readInOneTurn(context, call, request);
      if (response === undefined) readInSlices(context, call, request, done);
      else done(completeResponse(context, response));
    }
  };
  const authorizeAndRead = (error?: RosterError) => {
    if (error !== undefined) done(error);
    else if (call.cancelled) done(rosterError('Canceled'));
    else checkPermission(context, call, request, read);
  };
  if (request.serializable) authorizeAndRead();
  else queueLinearizableRead(context, call, authorizeAndRead);
}

/**
 * A read at an older revision counts as large, because it may have to skip any number of keys that did not exist yet.
 */
function isLargeRange({ machine }: RpcContext, request: RangeRequest): boolean {
  const { store } = machine;
  const { key, range_end: end, count_only, revision } = request;
  if (end === '') return false;
  if (revision > 0 && revision !== store.revision) return true;
  const limit = computeReadLimit(request);
  if (count_only || (limit > 0 && limit <= RANGE_TURN_PAIRS_MAX)) return false;
  const count = store.knownCount(key, end === '\0' ? undefined : end, store.revision);
  return count === undefined || count > RANGE_TURN_PAIRS_MAX;
}

/** Returns undefined if the result is too large to read in one event loop turn. */
function readInOneTurn(
  { machine }: RpcContext,
  call: CallContext,
  request: RangeRequest,
): RangeResponse | RosterError | undefined {
  // A single key is never too large.
  const bytesMax = request.range_end === '' ? Number.POSITIVE_INFINITY : SMALL_READ_BYTES;
  return machine.boundedRange(
    request,
    bytesMax,
    call.onlyEncodes === true && isStreamable(request) && returnsFullPairs(request),
  );
}

function readInSlices(
  context: RpcContext,
  call: CallContext,
  request: RangeRequest,
  done: UnaryCallback<RangeResponse>,
): void {
  // The cast is safe because only transports that accept chunks receive a chunked reply.
  const respond = done as (result: object) => void;
  const isChunked = call.takesPieces === true && isStreamable(request) && returnsFullPairs(request);
  const reader = context.machine.rangeReader(isChunked ? request : { ...request, limit: computeReadLimit(request) });
  if (reader instanceof RosterError) done(reader);
  else if (!isChunked) collectRange(context, call, request, reader, respond);
  else {
    reserveForOpenRead(context.reads, reader.pinned, PACED_READ_BYTES, call, (share) => {
      if (share instanceof RosterError) done(share);
      else measureRange(context, { reader, share }, () => call.cancelled, respond);
    });
  }
}
