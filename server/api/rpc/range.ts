/**
 * etcdserverpb.KV/Range: reads small ranges in one step and large ranges in slices, so that a single-key read never
 * waits behind a full scan.
 */
import { isPlain, readLimit } from '../../../core/apply/range.ts';
import { RosterError, rosterError } from '../../../core/errors.ts';
import type { RangeRequest, RangeResponse } from '../../../core/wire/messages.ts';
import type { CallContext, UnaryDone } from '../../../lib/grpc/call/service.ts';
import { collectRange } from './collected-range.ts';
import { completed, permitted, queueLinearizableRead, type RpcContext } from './context.ts';
import { isStored, measureRange } from './pieced-range.ts';
import { PACED_READ_BYTES, reserveFor, SMALL_READ_BYTES } from './read-budget.ts';

/** Ranges with more keys than this are read in slices. */
export const RANGE_TURN_PAIRS_MAX = 1000;

/** `request` must already have passed checkRange. */
export function rangeCall(
  context: RpcContext,
  call: CallContext,
  request: RangeRequest,
  done: UnaryDone<RangeResponse>,
): void {
  const read = (refusal?: RosterError) => {
    if (refusal !== undefined) done(refusal);
    else {
      const response = isLarge(context, request) ? undefined : readAtOnce(context, call, request);
      if (response === undefined) readInSlices(context, call, request, done);
      else done(completed(context, response));
    }
  };
  const permittedRead = (error?: RosterError) => {
    if (error !== undefined) done(error);
    else if (call.cancelled) done(rosterError('Canceled'));
    else permitted(context, call, request, read);
  };
  if (request.serializable) permittedRead();
  else queueLinearizableRead(context, call, permittedRead);
}

/**
 * A read at an older revision counts as large, because it may have to skip any number of keys that did not exist yet.
 */
function isLarge({ machine }: RpcContext, request: RangeRequest): boolean {
  const { store } = machine;
  const { key, range_end: end, count_only, revision } = request;
  if (end === '') return false;
  if (revision > 0 && revision !== store.revision) return true;
  const limit = readLimit(request);
  if (count_only || (limit > 0 && limit <= RANGE_TURN_PAIRS_MAX)) return false;
  const count = store.knownCount(key, end === '\0' ? undefined : end, store.revision);
  return count === undefined || count > RANGE_TURN_PAIRS_MAX;
}

/** Returns undefined if the result is too large to read in one event loop turn. */
function readAtOnce(
  { machine }: RpcContext,
  call: CallContext,
  request: RangeRequest,
): RangeResponse | RosterError | undefined {
  // A single key is never too large.
  const bytesMax = request.range_end === '' ? Number.POSITIVE_INFINITY : SMALL_READ_BYTES;
  return machine.rangeWithin(request, bytesMax, call.onlyEncodes === true && isPlain(request) && isStored(request));
}

function readInSlices(
  context: RpcContext,
  call: CallContext,
  request: RangeRequest,
  done: UnaryDone<RangeResponse>,
): void {
  // The cast is safe because only transports that accept chunks receive a chunked reply.
  const answer = done as (result: object) => void;
  const pieces = call.takesPieces === true && isPlain(request) && isStored(request);
  const reader = context.machine.rangeReader(pieces ? request : { ...request, limit: readLimit(request) });
  if (reader instanceof RosterError) done(reader);
  else if (!pieces) collectRange(context, call, request, reader, answer);
  else {
    reserveFor(context.reads, reader.held, PACED_READ_BYTES, call, (share) => {
      if (share instanceof RosterError) done(share);
      else measureRange(context, { reader, share }, () => call.cancelled, answer);
    });
  }
}
