/**
 * Limits what a peer may do without advancing a request: resets, control frames, and responses that it does not read. A
 * peer that exceeds a limit is broken or hostile, and its connection is closed.
 */
import { Budget } from './budget.ts';
import { ConnectionError } from './connection-error.ts';
import { ErrorCode } from './frames.ts';
import type { Http2Limits } from './limits.ts';

/** Control frames allowed in return for each frame that advances a request: its two WINDOW_UPDATEs. */
const CONTROL_REFUND = 2;

/** Each `charge` method throws {@link ConnectionError} ENHANCE_YOUR_CALM when its limit is exceeded. */
export class Guard {
  readonly #resets: Budget;
  readonly #control: Budget;
  readonly #repliesOwedMax: number;
  /** Acknowledgments and resets written since the socket last drained. */
  #repliesOwed = 0;

  constructor(limits: Http2Limits) {
    this.#resets = new Budget(limits.resetBurst, limits.resetsPerSecond);
    this.#control = new Budget(limits.controlFrameBurst, limits.controlFramesPerSecond);
    this.#repliesOwedMax = limits.repliesOwedMax;
  }

  /** Charges for a stream that the peer reset, or that we reset because of a peer error. */
  chargeReset(): void {
    if (!this.#resets.spend(1)) throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, 'too many stream resets');
  }

  chargeControl(cost: number): void {
    if (!this.#control.spend(cost)) throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, 'too many control frames');
  }

  /** Must be called before an acknowledgment or a reset is written. */
  chargeReply(): void {
    if (++this.#repliesOwed > this.#repliesOwedMax) {
      throw new ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, 'too many unread acknowledgements and resets');
    }
  }

  /** Records that a frame carried part of a request or response. */
  recordProgress(): void {
    this.#control.refund(CONTROL_REFUND);
  }

  onStreamCompleted(): void {
    this.#resets.refund(1);
  }

  /** The socket has accepted all output. */
  onDrain(): void {
    this.#repliesOwed = 0;
  }
}
