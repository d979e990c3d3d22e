/**
 * Stamps an entry with the time at which the leader proposes it. The member that receives a request also encodes it, so
 * the encoding reserves a fixed-size field that the leader overwrites with its own time.
 */
import { assert } from '../util/assert.ts';
import { TIME_MS_MAX } from '../wire/history.ts';
import type { InternalRequest } from '../wire/stored.ts';

/** Placeholder for the leader's time. Encodes to the same number of bytes. */
export const TIME_PLACEHOLDER: number = TIME_MS_MAX;
const TIME_BYTES = 6;
/** Protobuf tags (field number and wire type) of the leading InternalRequest fields. */
const TAGS = { id: 0x08, requester: 0x12, time: 0x18 } as const;

export interface EncodedRequest {
  /** `time_ms` is absent until the members have agreed on a version. */
  readonly request: InternalRequest | undefined;
  readonly data: Uint8Array;
}

/** Sets the request's time to `nowMs` and returns the updated encoding. */
export function withTime({ request, data }: EncodedRequest, nowMs: number): Uint8Array {
  if (request?.time_ms === undefined) return data;
  // Copy a previously proposed entry, which may still be in flight to other members.
  const stamped = request.time_ms === TIME_PLACEHOLDER ? data : data.slice();
  request.time_ms = Math.min(Math.max(Math.floor(nowMs), 0), TIME_PLACEHOLDER - 1);
  let at = findTimeOffset(stamped);
  let rest = request.time_ms;
  for (let i = 1; i < TIME_BYTES; i++, rest = Math.floor(rest / 128)) stamped[at++] = (rest % 128) | 0x80;
  stamped[at] = rest;
  return stamped;
}

function findTimeOffset(data: Uint8Array): number {
  let at = 0;
  if (data[at] === TAGS.id) at = skipVarint(data, at + 1);
  if (data[at] === TAGS.requester) {
    let length = 0;
    let shift = 1;
    const end = skipVarint(data, at + 1);
    for (let i = at + 1; i < end; i++, shift *= 128) length += (data[i]! & 0x7f) * shift;
    at = end + length;
  }
  assert(
    data[at] === TAGS.time && skipVarint(data, at + 1) === at + 1 + TIME_BYTES,
    'the request has a place for its time',
  );
  return at + 1;
}

function skipVarint(data: Uint8Array, start: number): number {
  let at = start;
  while (data[at]! >= 0x80) at++;
  return at + 1;
}
