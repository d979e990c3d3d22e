/** Limits on peer traffic, and their defaults. Sizes are in bytes and times in milliseconds. */
import { assert } from '../../../core/util/assert.ts';

export interface PeerLimits {
  /** Maximum size of an encoded message, and therefore of a frame. Larger messages are neither sent nor accepted. */
  readonly messageBytesMax: number;
  /** Pending messages are batched into one frame up to this size. A larger message gets its own frame. */
  readonly frameBytesTarget: number;
  /** Maximum number of messages per frame. */
  readonly frameMessagesMax: number;

  /** Messages larger than this are never treated as urgent. */
  readonly urgentMessageBytesMax: number;
  /** Maximum number of urgent messages queued per connection. At the limit, the oldest is dropped. */
  readonly urgentMessagesMax: number;
  /**
   * Maximum number and total size of non-urgent messages queued per connection. A single message may exceed the size
   * limit. At either limit, new messages are dropped.
   */
  readonly backlogMessagesMax: number;
  readonly backlogBytesMax: number;
  /**
   * High-water mark for bytes written to the socket but not yet accepted by the kernel. Above it, messages stay in the
   * queue, where urgent messages can overtake them.
   */
  readonly writeHighWaterBytes: number;
  /** Messages with pace `linger` are sent after this delay, or earlier along with other messages. */
  readonly lingerMs: number;

  /** Timeout from the start of a dial to the end of the WebSocket handshake. */
  readonly dialTimeoutMs: number;
  /**
   * Bounds of the redial backoff. The delay doubles each time all of the member's URLs have failed, and jitter shortens
   * it by up to half.
   */
  readonly redialMinMs: number;
  readonly redialMaxMs: number;
  /** A connection that closes sooner than this counts as a failed dial. */
  readonly stableMs: number;
  /** Maximum number of bytes read from the body of a rejection response. */
  readonly refusalBytesMax: number;

  /** Interval between pings to a member. */
  readonly pingIntervalMs: number;
  /** The connection is terminated after this many consecutive intervals without a pong. */
  readonly pingsUnansweredMax: number;
  /**
   * The equivalent limit for the snapshot connection, where a pong may be queued behind a lot of data on a slow link.
   */
  readonly bulkPingsUnansweredMax: number;
  /** The equivalent limit on the receiving side: consecutive intervals without any data, including pings. */
  readonly silentIntervalsMax: number;

  /**
   * Maximum number of open sockets across all peer listeners. Additional sockets are closed as soon as they are
   * accepted.
   */
  readonly connectionsMax: number;
  /**
   * Maximum number of connections from members that this member does not know yet, for example because its log is
   * behind.
   */
  readonly strangersMax: number;
  /** Timeout for each request that confirms a caller, and the number of callers that are confirmed at a time. */
  readonly callbackTimeoutMs: number;
  readonly callbacksMax: number;
  /** Timeout from the first byte of an HTTP request to the last. */
  readonly requestTimeoutMs: number;
  readonly requestCheckIntervalMs: number;
  readonly tlsHandshakeTimeoutMs: number;
  /**
   * Maximum number of concurrent TLS handshakes. At the limit, a new handshake evicts the oldest if the oldest has been
   * running for `tlsHandshakePatienceMs`. Otherwise the new handshake is dropped.
   */
  readonly tlsHandshakesMax: number;
  readonly tlsHandshakePatienceMs: number;
  /** Maximum total size of a request's headers. */
  readonly headerBytesMax: number;

  /** How long a graceful close may take before the connection is terminated. */
  readonly closeGraceMs: number;
  /** Maximum size of a member's response to an HTTP request. */
  readonly answerBytesMax: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;

export const PEER_DEFAULTS: PeerLimits = Object.freeze({
  // The largest request that --max-request-bytes allows, with its envelope.
  messageBytesMax: 68 * MIB,
  frameBytesTarget: 256 * KIB,
  frameMessagesMax: 4096,

  urgentMessageBytesMax: 16 * KIB,
  urgentMessagesMax: 4096,
  // Exceeds what a leader can have in flight to a follower, which Raft already limits.
  backlogMessagesMax: 4096,
  backlogBytesMax: 96 * MIB,
  writeHighWaterBytes: 512 * KIB,
  lingerMs: 2,

  dialTimeoutMs: 5000,
  redialMinMs: 50,
  redialMaxMs: 1000,
  stableMs: 1000,
  refusalBytesMax: KIB,

  pingIntervalMs: 1000,
  pingsUnansweredMax: 5,
  bulkPingsUnansweredMax: 15,
  silentIntervalsMax: 10,

  connectionsMax: 1000,
  strangersMax: 32,
  callbackTimeoutMs: 2000,
  callbacksMax: 64,
  requestTimeoutMs: 10_000,
  requestCheckIntervalMs: 2000,
  tlsHandshakeTimeoutMs: 10_000,
  tlsHandshakesMax: 200,
  tlsHandshakePatienceMs: 1000,
  headerBytesMax: 8 * KIB,

  closeGraceMs: 1000,
  answerBytesMax: MIB,
});

/** Returns the defaults with `overrides` applied, and asserts that the result is consistent. */
export function resolvePeerLimits(overrides: Partial<PeerLimits> = {}): PeerLimits {
  const limits = { ...PEER_DEFAULTS, ...overrides };
  assert(limits.frameBytesTarget <= limits.messageBytesMax, 'frameBytesTarget must not exceed messageBytesMax');
  assert(
    limits.redialMinMs > 0 && limits.redialMinMs <= limits.redialMaxMs,
    'redialMinMs must be positive and not exceed redialMaxMs',
  );
  return limits;
}
