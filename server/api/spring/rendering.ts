/** A single render of a response. Its memory counts against the read budget until the last request releases it. */
import { RosterError } from '../../../core/errors.ts';
import {
  type ReadBudget,
  type Reservation,
  readTooLargeError,
  SMALL_READ_BYTES,
  tooManyReadsError,
} from '../rpc/read-budget.ts';
import type { ConfigResponse } from './response.ts';
import type { SlicedWorkQueue, Work } from './work-queue.ts';

/** Small configurations have their own queue so that they do not wait behind large ones. */
export interface Queues {
  readonly small: SlicedWorkQueue;
  readonly large: SlicedWorkQueue;
}

/** Ratio of total memory (values plus response) to the memory of the values alone. */
const RESPONSE_MEMORY_FACTOR = 2;

export class Rendering {
  readonly answer: Promise<ConfigResponse>;
  cancelled = false;
  #referenceCount = 0;
  readonly #cancelListeners: (() => void)[] = [];

  /** `estimate` returns the memory needed for the keys that `work` reads. */
  constructor(budget: ReadBudget, queues: Queues, estimate: () => number, work: Work<ConfigResponse>) {
    this.answer = this.#render(budget, queues, estimate, work);
  }

  /** `listener` runs when the last request releases the response. */
  onCancel(listener: () => void): void {
    if (this.cancelled) listener();
    else this.#cancelListeners.push(listener);
  }

  /** Retains the response until `signal` aborts or the returned function is called. */
  retain(signal: AbortSignal): () => void {
    let isRetained = true;
    const release = () => {
      if (!isRetained) return;
      isRetained = false;
      signal.removeEventListener('abort', release);
      if (--this.#referenceCount > 0) return;
      this.cancelled = true;
      for (const listener of this.#cancelListeners.splice(0)) listener();
    };
    this.#referenceCount++;
    signal.addEventListener('abort', release);
    return release;
  }

  async #render(
    budget: ReadBudget,
    queues: Queues,
    estimate: () => number,
    work: Work<ConfigResponse>,
  ): Promise<ConfigResponse> {
    const readBytes = await queues.small.call(estimate, this);
    const { bytesMax } = budget.limits;
    const bytes = RESPONSE_MEMORY_FACTOR * readBytes;
    const isLarge = bytes > SMALL_READ_BYTES;
    if (isLarge && readBytes > bytesMax) throw readTooLargeError(bytesMax);
    const share = isLarge ? await this.#reserve(budget, bytes) : budget.share();
    this.onCancel(() => share.release());
    const response = await (isLarge ? queues.large : queues.small).run(work, this);
    // Placeholders, escapes and indentation can make a response much larger than its values.
    const { length } = response.body;
    if (share.grow(length) || length <= SMALL_READ_BYTES) return response;
    throw length > bytesMax ? readTooLargeError(bytesMax) : tooManyReadsError();
  }

  #reserve(budget: ReadBudget, bytes: number): Promise<Reservation> {
    return new Promise((resolve, reject) => {
      budget.reserve(bytes, this, (share) => (share instanceof RosterError ? reject(share) : resolve(share)));
    });
  }
}
