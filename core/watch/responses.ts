/** Builds watch responses, and splits long runs of events across multiple responses. */
import { assert } from '../util/assert.ts';
import { encode } from '../wire/binary.ts';
import { getCachedEncoding, withEncoded } from '../wire/encoded.ts';
import { Event, type WatchResponse } from '../wire/messages.ts';

/**
 * The watch ID in responses that apply to the whole stream or to a watch that was never created
 * (clientv3.InvalidWatchID).
 */
export const INVALID_WATCH_ID = -1n;

/** Upper bound on the size of a response without events: six varints of ten bytes, two flags, tags and lengths. */
export const ENVELOPE_BYTES = 80;
/** Overhead per event: tag and length. */
const EVENT_FRAME_BYTES = 6;

/** Creates a response with no events. `revision` goes in the header. */
export function createWatchResponse(revision: number, watchId: bigint): WatchResponse {
  return {
    header: { cluster_id: 0n, member_id: 0n, revision, raft_term: 0 },
    watch_id: watchId,
    created: false,
    canceled: false,
    compact_revision: 0,
    cancel_reason: '',
    fragment: false,
    events: [],
  };
}

export function createEventsResponse(revision: number, watchId: bigint, events: Event[]): WatchResponse {
  const response = createWatchResponse(revision, watchId);
  response.events = events;
  return response;
}

/** Attaches the event's encoding if it is missing, so that it is encoded only once for all watchers. */
export function ensureEventEncoded(event: Event): Event {
  return getCachedEncoding(event) === undefined ? withEncoded(event, encode(Event, event)) : event;
}

/** Returns the size of `event` within a response. The event must have its encoding attached. */
export function measureEvent(event: Event): number {
  const bytes = getCachedEncoding(event);
  assert(bytes !== undefined, 'events are encoded before they are sent');
  return bytes.length + EVENT_FRAME_BYTES;
}

/** The main revision of an event. */
export function getEventRevision(event: Event): number {
  assert(event.kv !== undefined, 'an event has a pair');
  return event.kv.mod_revision;
}

/**
 * Returns the end index of the longest run of whole revisions from `start` that fits in `bytesMax`. Always includes at
 * least one revision.
 */
export function findRevisionBatchEnd(events: readonly Event[], start: number, bytesMax: number): number {
  let bytes = ENVELOPE_BYTES;
  let end = start;
  for (let i = start; i < events.length;) {
    const revision = getEventRevision(events[i]!);
    let next = i;
    for (; next < events.length && getEventRevision(events[next]!) === revision; next++)
      bytes += measureEvent(events[next]!);
    if (bytes > bytesMax && end > start) break;
    end = next;
    i = next;
  }
  return end;
}

/** Returns how many responses of size `responseBytes` to send in one call (at least one). */
export function computeCopyLimit(responseBytes: number, bytesMax: number): number {
  return Math.max(1, Math.floor(bytesMax / responseBytes));
}

/**
 * Returns the end index, up to `limit`, of the longest run of events from `start` that fits in `bytesMax`. Always
 * includes at least one event.
 */
export function findFragmentEnd(events: readonly Event[], start: number, limit: number, bytesMax: number): number {
  let bytes = ENVELOPE_BYTES;
  let end = start;
  while (end < limit) {
    bytes += measureEvent(events[end]!);
    if (bytes > bytesMax && end > start) break;
    end++;
  }
  return end;
}
