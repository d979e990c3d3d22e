/**
 * Parses only the WatchResponse fields needed to count events. Full decoding would make the load generator the
 * bottleneck.
 */

export interface WatchScan {
  /** 0 if absent. */
  watchId: number;
  created: boolean;
  canceled: boolean;
  events: number;
}

/** Field numbers of etcdserverpb.WatchResponse. */
const WATCH_ID_FIELD = 2;
const CREATED_FIELD = 3;
const CANCELED_FIELD = 4;
const EVENTS_FIELD = 11;

let offset = 0;

function readVarint(bytes: Uint8Array): number {
  let value = 0;
  for (let factor = 1; ; factor *= 128) {
    const byte = bytes[offset++]!;
    value += (byte & 0x7f) * factor;
    if (byte < 0x80) return value;
  }
}

/** `bytes[start..end]` must be a complete, valid message with IDs below 2^53. */
export function scanWatchResponse(bytes: Uint8Array, start: number, end: number): WatchScan {
  const scan: WatchScan = { watchId: 0, created: false, canceled: false, events: 0 };
  offset = start;
  while (offset < end) {
    const tag = readVarint(bytes);
    const value = readVarint(bytes);
    const field = tag >>> 3;
    if ((tag & 7) === 2) offset += value;
    if (field === EVENTS_FIELD) scan.events++;
    else if (field === WATCH_ID_FIELD) scan.watchId = value;
    else if (field === CREATED_FIELD) scan.created = value === 1;
    else if (field === CANCELED_FIELD) scan.canceled = value === 1;
  }
  return scan;
}
