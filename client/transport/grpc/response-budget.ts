/** One limit on the memory of all responses that are being received as a whole, for programs that forward them. */
import { GrpcStatus } from '../../../core/errors.ts';
import { GrpcError } from './grpc-error.ts';

/** Smaller responses do not count. */
export const SMALL_RESPONSE_BYTES = 1024 * 1024;

export class ResponseBudget {
  readonly #bytesMax: number;
  #taken = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Reserves memory for a response before it arrives, and returns the function that frees it. A response that is larger
   * than the limit is accepted if it is the only one. Throws a GrpcError if there is no room.
   */
  reserve(bytes: number): () => void {
    if (bytes <= SMALL_RESPONSE_BYTES) return () => {};
    if (this.#taken > 0 && this.#taken + bytes > this.#bytesMax) {
      const text = 'too many concurrent large reads; try again shortly, or read fewer keys at a time';
      throw new GrpcError(GrpcStatus.RESOURCE_EXHAUSTED, text);
    }
    this.#taken += bytes;
    return () => {
      this.#taken -= bytes;
    };
  }
}
