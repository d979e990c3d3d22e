/**
 * Splits work into transactions that fit the store's operation and size limits. Both limits are learned from
 * rejections, so the caller does not need to know the server configuration.
 */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { type ByteString, fromByteString } from '../../core/util/bytes.ts';
import { CommandError } from '../context/context.ts';
import { goQuote } from '../input/go-text.ts';
import { humanizeBytes } from '../output/text.ts';

export interface BatchItem {
  key: ByteString;
  /** The item's size within a request. */
  bytes: number;
  /** The reason for the write, if it varies between items. A transaction carries a single reason. */
  reason?: string | undefined;
}

/** Per-operation overhead, excluding keys and values. */
export const OP_OVERHEAD_BYTES = 64;
/** Maximum transaction size. etcd's default limit is 1.5 MiB. */
export const BATCH_BYTES_MAX = 1024 * 1024;

export class Batcher<T extends BatchItem> {
  #opsMax: number;
  #bytesMax = BATCH_BYTES_MAX;
  #pending: T[] = [];
  readonly #inFlight = new Set<Promise<void>>();
  readonly #concurrency: number;
  readonly #send: (batch: readonly T[]) => Promise<void>;
  #failure: { error: unknown } | undefined;

  /** If `send` rejects because the store considers a batch too large, the batch is split in half and retried. */
  constructor(opsMax: number, concurrency: number, send: (batch: readonly T[]) => Promise<void>) {
    this.#opsMax = Math.max(opsMax, 1);
    this.#concurrency = concurrency;
    this.#send = send;
  }

  /** Sends full batches and buffers the remainder. Rejects if any batch has failed. */
  async add(items: readonly T[]): Promise<void> {
    this.#pending.push(...items);
    await this.#sendPending(false);
  }

  /** Sends the buffered items and waits for all responses. */
  async flush(): Promise<void> {
    await this.#sendPending(true);
    await Promise.all(this.#inFlight);
    this.#throwIfFailed();
  }

  async #sendPending(all: boolean): Promise<void> {
    let at = 0;
    for (
      let end = this.#findBatchEnd(at);
      end > at && (all || end < this.#pending.length);
      end = this.#findBatchEnd(at)
    ) {
      const batch = this.#pending.slice(at, end);
      at = end;
      while (this.#inFlight.size >= this.#concurrency) await Promise.race(this.#inFlight);
      this.#throwIfFailed();
      const sent: Promise<void> = this.#sendOrSplit(batch)
        .catch((error: unknown) => {
          this.#failure ??= { error };
        })
        .finally(() => this.#inFlight.delete(sent));
      this.#inFlight.add(sent);
    }
    this.#pending.splice(0, at);
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Returns the end index of the batch that starts at `start`. */
  #findBatchEnd(start: number): number {
    let bytes = 0;
    let end = start;
    for (; end < this.#pending.length && end - start < this.#opsMax; end++) {
      bytes += this.#pending[end]!.bytes;
      if (end > start && (bytes > this.#bytesMax || this.#pending[end]!.reason !== this.#pending[start]!.reason)) break;
    }
    return end;
  }

  async #sendOrSplit(batch: readonly T[]): Promise<void> {
    try {
      await this.#send(batch);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (!isTooLarge(error) && error.code !== 'TooManyOps') throw error;
      if (batch.length === 1) throw isTooLarge(error) ? tooLargeError(batch[0]!, error) : error;
      const half = Math.ceil(batch.length / 2);
      if (error.code === 'TooManyOps') this.#opsMax = Math.min(this.#opsMax, half);
      else this.#bytesMax = Math.min(this.#bytesMax, batch.reduce((sum, { bytes }) => sum + bytes, 0) / 2);
      await this.#sendOrSplit(batch.slice(0, half));
      await this.#sendOrSplit(batch.slice(half));
    }
  }
}

/** Whether the store or its transport rejected the request as too large. */
function isTooLarge(error: RosterError): boolean {
  if (error.code === 'RequestTooLarge') return true;
  return error.status === GrpcStatus.RESOURCE_EXHAUSTED && /larger than max/.test(error.message);
}

function tooLargeError({ key, bytes }: BatchItem, cause: RosterError): CommandError {
  const name = goQuote(fromByteString(key));
  const failure = new CommandError(
    `the cluster rejected ${name}: ${humanizeBytes(bytes)} exceeds the request size limit`,
  );
  failure.hint = 'raise --max-request-bytes on the members, then run the command again';
  failure.cause = cause;
  return failure;
}
