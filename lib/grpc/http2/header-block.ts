/** Assembles a header block that spans HEADERS and CONTINUATION frames (RFC 9113 section 4.3), within limits. */
import { ConnectionError } from './connection-error.ts';
import { Http2ErrorCode } from './frames.ts';
import type { Http2Limits } from './limits.ts';

export class HeaderBlock {
  readonly streamId: number;
  readonly endStream: boolean;
  /**
   * The stream depends on itself. The block is still decoded before the request is rejected, since it may change the
   * HPACK table.
   */
  readonly selfDependent: boolean;
  readonly startedMs: number;
  readonly #limits: Http2Limits;
  readonly #fragments: Buffer[];
  #bytes: number;
  #continuations = 0;

  constructor(
    limits: Http2Limits,
    streamId: number,
    endStream: boolean,
    selfDependent: boolean,
    first: Buffer,
    nowMs: number,
  ) {
    this.#limits = limits;
    this.streamId = streamId;
    this.endStream = endStream;
    this.selfDependent = selfDependent;
    this.startedMs = nowMs;
    this.#fragments = [Buffer.from(first)];
    this.#bytes = first.length;
  }

  /** Adds the fragment of a CONTINUATION frame. Throws {@link ConnectionError} if a limit is exceeded. */
  add(fragment: Buffer): void {
    this.#continuations++;
    this.#bytes += fragment.length;
    if (this.#continuations > this.#limits.continuationsMax || this.#bytes > this.#limits.headerBlockBytesMax) {
      throw new ConnectionError(Http2ErrorCode.ENHANCE_YOUR_CALM, 'header block too large');
    }
    this.#fragments.push(Buffer.from(fragment)); // copy, because a view would retain the whole received chunk
  }

  /** Returns the complete block. */
  join(): Buffer {
    return Buffer.concat(this.#fragments, this.#bytes);
  }
}
