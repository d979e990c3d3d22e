/** A shared memory limit for all fully buffered responses in flight, for processes that forward them. */
import { GrpcStatus } from '../../../core/errors.ts';
import { GrpcError } from './grpc-error.ts';

/** Responses up to this size do not count against the budget. */
export const SMALL_RESPONSE_BYTES = 1024 * 1024;

export class ResponseBudget {
  readonly #bytesMax: number;
  #reservedBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Reserves memory for a response before it arrives, and returns a function that releases it. A response larger than
   * the limit is accepted if it is the only one. Throws a GrpcError if the budget is exhausted.
   */
  reserve(bytes: number): () => void {
    if (bytes <= SMALL_RESPONSE_BYTES) return () => {};
    if (this.#reservedBytes > 0 && this.#reservedBytes + bytes > this.#bytesMax) {
      const text = 'too many concurrent large reads; try again shortly, or read fewer keys at a time';
      throw new GrpcError(GrpcStatus.RESOURCE_EXHAUSTED, text);
    }
    this.#reservedBytes += bytes;
    return () => {
      this.#reservedBytes -= bytes;
    };
  }
}
