/**
 * Limits what a peer may do without advancing a request: resets, control frames, and responses that it does not read. A
 * peer that exceeds a limit is broken or hostile, and its connection is closed.
 */

import { ConnectionError } from './connection-error.ts';
import { Http2ErrorCode } from './frames.ts';
import type { Http2Limits } from './limits.ts';
import { TokenBucket } from './token-bucket.ts';

/** Control frames allowed in return for each frame that advances a request: its two WINDOW_UPDATEs. */
const CONTROL_FRAME_REFUND = 2;

/** Each `charge` method throws {@link ConnectionError} ENHANCE_YOUR_CALM when its limit is exceeded. */
export class FloodGuard {
  readonly #resetBudget: TokenBucket;
  readonly #controlFrameBudget: TokenBucket;
  readonly #pendingRepliesMax: number;
  /** Acknowledgments and resets written since the socket last drained. */
  #pendingReplies = 0;

  constructor(limits: Http2Limits) {
    this.#resetBudget = new TokenBucket(limits.resetBurst, limits.resetsPerSecond);
    this.#controlFrameBudget = new TokenBucket(limits.controlFrameBurst, limits.controlFramesPerSecond);
    this.#pendingRepliesMax = limits.repliesOwedMax;
  }

  /** Charges for a stream that the peer reset, or that we reset because of a peer error. */
  chargeReset(): void {
    if (!this.#resetBudget.spend(1))
      throw new ConnectionError(Http2ErrorCode.ENHANCE_YOUR_CALM, 'too many stream resets');
  }

  chargeControl(cost: number): void {
    if (!this.#controlFrameBudget.spend(cost))
      throw new ConnectionError(Http2ErrorCode.ENHANCE_YOUR_CALM, 'too many control frames');
  }

  /** Must be called before an acknowledgment or a reset is written. */
  chargeReply(): void {
    if (++this.#pendingReplies > this.#pendingRepliesMax) {
      throw new ConnectionError(Http2ErrorCode.ENHANCE_YOUR_CALM, 'too many unread acknowledgements and resets');
    }
  }

  /** Records that a frame carried part of a request or response. */
  recordProgress(): void {
    this.#controlFrameBudget.refund(CONTROL_FRAME_REFUND);
  }

  onStreamCompleted(): void {
    this.#resetBudget.refund(1);
  }

  /** The socket has accepted all output. */
  onDrain(): void {
    this.#pendingReplies = 0;
  }
}
