/**
 * All limits of an HTTP/2 connection, with their defaults and the attack or failure that each one prevents. Sizes are
 * in bytes, times in milliseconds.
 */
import { assert } from '../../../core/util/assert.ts';
import { FRAME_BYTES_MAX, INITIAL_WINDOW_BYTES, WINDOW_BYTES_MAX } from './frames.ts';

export interface Http2Limits {
  /** Concurrent streams per connection (SETTINGS_MAX_CONCURRENT_STREAMS). Additional streams are rejected. */
  readonly maxConcurrentStreams: number;
  /** Receive window of a stream (SETTINGS_INITIAL_WINDOW_SIZE): request bytes in transit or unread. */
  readonly streamWindowBytes: number;
  /** Receive window of a connection, shared by its streams; at least 65,535. */
  readonly connectionWindowBytes: number;

  /**
   * Size of a decoded header list, counted as in RFC 9113 section 6.5.2. Longer lists are rejected with 431 (HPACK
   * bomb).
   */
  readonly headerListBytesMax: number;
  /** Size of an encoded header block across HEADERS and CONTINUATION frames (CONTINUATION flood, CVE-2024-27316). */
  readonly headerBlockBytesMax: number;
  /** CONTINUATION frames in one header block. */
  readonly continuationsMax: number;
  /** Settings in one SETTINGS frame. */
  readonly settingsEntriesMax: number;

  /** `sendData` returns false when more than this many bytes are queued on the stream. */
  readonly streamHighWaterBytes: number;
  /**
   * Once this many bytes are queued on a stream, another write resets it, because the sender is ignoring backpressure.
   * A single chunk may exceed the limit.
   */
  readonly streamQueueBytesMax: number;
  /** The same limit, summed over all streams of a connection. */
  readonly connectionQueueBytesMax: number;
  /** While unsent socket output exceeds this size, DATA frames stay in their stream queues. */
  readonly outputHighWaterBytes: number;
  /** While unsent socket output exceeds this size, reading pauses, because the peer is not reading its responses. */
  readonly outputPauseBytes: number;
  /** Acknowledgments and resets written for a peer that does not read them (CVE-2019-9512, 9514, 9515). */
  readonly repliesOwedMax: number;

  /** Burst limit for streams reset by the peer, or by us because of peer errors (CVE-2023-44487, CVE-2025-8671). */
  readonly resetBurst: number;
  /** Sustained reset rate after the burst. Each stream that completes normally allows one more reset. */
  readonly resetsPerSecond: number;
  /**
   * Burst limit for frames that do not advance a request (PING, SETTINGS, PRIORITY, WINDOW_UPDATE, empty DATA,
   * unknown).
   */
  readonly controlFrameBurst: number;
  /** Sustained control frame rate after the burst. Each frame that advances a request allows two more. */
  readonly controlFramesPerSecond: number;

  /** From the start of the connection to the end of the client's preface, its SETTINGS frame included. */
  readonly prefaceTimeoutMs: number;
  /** From HEADERS to the last CONTINUATION. */
  readonly headerTimeoutMs: number;
  /** From a frame's first byte to its last. */
  readonly frameTimeoutMs: number;
  /**
   * Within this time, a stream with queued output must send all of it or at least `streamStallBytesMin` (zero-window
   * and slow-read attacks).
   */
  readonly streamStallTimeoutMs: number;
  readonly streamStallBytesMin: number;
  /** Within this time, the socket must write some of its buffered output. */
  readonly writeStallTimeoutMs: number;
  /** Time for the peer to read the final GOAWAY before the socket is closed. */
  readonly lingerMs: number;

  /** Minimum interval between client pings. The third violation closes the connection (grpc-go's policy). */
  readonly keepaliveMinTimeMs: number;
  /** Minimum interval between client pings while no stream is open. */
  readonly keepaliveIdleMinTimeMs: number;
  /** The server pings a peer that has been idle for this long. */
  readonly keepaliveTimeMs: number;
  /** The server closes the connection if nothing arrives within this time after its ping. */
  readonly keepaliveTimeoutMs: number;
  /** How long `shutdown` waits for the peer to acknowledge the first GOAWAY. */
  readonly shutdownNoticeMs: number;
}

export const HTTP2_DEFAULTS: Http2Limits = Object.freeze({
  maxConcurrentStreams: 10_000,
  streamWindowBytes: 1024 * 1024,
  connectionWindowBytes: 4 * 1024 * 1024,

  // Room for a large JWT.
  headerListBytesMax: 64 * 1024,
  headerBlockBytesMax: 96 * 1024,
  continuationsMax: 8,
  settingsEntriesMax: 32,

  streamHighWaterBytes: 64 * 1024,
  streamQueueBytesMax: 64 * 1024 * 1024,
  connectionQueueBytesMax: 256 * 1024 * 1024,
  outputHighWaterBytes: 256 * 1024,
  outputPauseBytes: 1024 * 1024,
  repliesOwedMax: 1_000,

  resetBurst: 2_000,
  resetsPerSecond: 200,
  controlFrameBurst: 2_000,
  controlFramesPerSecond: 500,

  prefaceTimeoutMs: 10_000,
  headerTimeoutMs: 10_000,
  frameTimeoutMs: 30_000,
  streamStallTimeoutMs: 60_000,
  streamStallBytesMin: 16 * 1024,
  writeStallTimeoutMs: 30_000,
  lingerMs: 1_000,

  keepaliveMinTimeMs: 5_000,
  keepaliveIdleMinTimeMs: 7_200_000,
  keepaliveTimeMs: 7_200_000,
  keepaliveTimeoutMs: 20_000,
  shutdownNoticeMs: 1_000,
});

/** The defaults with `overrides` applied; asserts that the protocol allows the result. */
export function resolveLimits(overrides: Partial<Http2Limits>): Http2Limits {
  const limits = { ...HTTP2_DEFAULTS, ...overrides };
  assert(limits.maxConcurrentStreams >= 0 && limits.maxConcurrentStreams < 2 ** 32, 'maxConcurrentStreams: 32 bits');
  assert(limits.streamWindowBytes > 0 && limits.streamWindowBytes <= WINDOW_BYTES_MAX, 'streamWindowBytes: 31 bits');
  assert(
    limits.connectionWindowBytes >= INITIAL_WINDOW_BYTES && limits.connectionWindowBytes <= WINDOW_BYTES_MAX,
    'connectionWindowBytes: must be between 65,535 and 2^31-1',
  );
  assert(limits.headerBlockBytesMax >= FRAME_BYTES_MAX, 'headerBlockBytesMax: must be at least one frame');
  return limits;
}
