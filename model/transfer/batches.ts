/**
 * Splits work into transactions that fit the store's operation and size limits. Both limits are learned from
 * rejections, so the caller does not need to know the server configuration.
 */
import type { ByteText } from '../byte-text.ts';

export interface BatchItem {
  key: ByteText;
  /** The item's size within a request. */
  bytes: number;
  /** The reason for the write, if it varies between items. A transaction carries a single reason. */
  reason?: string | undefined;
}

/** Per-operation overhead, excluding keys and values. */
export const OP_OVERHEAD_BYTES = 64;
/** Maximum transaction size. etcd's default limit is 1.5 MiB. */
export const BATCH_BYTES_MAX = 1024 * 1024;

/** Interprets the errors of one transport. */
export interface LimitErrors {
  /** Returns the limit that the store has enforced, or undefined for any other error. */
  findLimit(error: unknown): 'operations' | 'bytes' | undefined;
  describeOversized(item: BatchItem, cause: unknown): Error;
}

/** Returns the end index of the batch that starts at `start`. */
export function findBatchEnd(items: readonly BatchItem[], start: number, opsMax: number, bytesMax: number): number {
  let bytes = 0;
  let end = start;
  for (const item of items.slice(start, start + opsMax)) {
    bytes += item.bytes;
    if (end > start && (bytes > bytesMax || item.reason !== items[start]?.reason)) break;
    end++;
  }
  return end;
}

export class TransactionBatcher<T extends BatchItem> {
  #opsMax: number;
  #bytesMax = BATCH_BYTES_MAX;
  #pending: T[] = [];
  readonly #inFlight = new Set<Promise<void>>();
  readonly #concurrency: number;
  readonly #send: (batch: readonly T[]) => Promise<void>;
  readonly #errors: LimitErrors;
  #failure: { error: unknown } | undefined;

  /** If `send` rejects because the store considers a batch too large, the batch is split in half and retried. */
  constructor(opsMax: number, concurrency: number, send: (batch: readonly T[]) => Promise<void>, errors: LimitErrors) {
    this.#errors = errors;
    this.#opsMax = Math.max(opsMax, 1);
    this.#concurrency = concurrency;
    this.#send = send;
  }

  /** Sends full batches and buffers the remainder. Rejects if any batch has failed. */
  async add(items: readonly T[]): Promise<void> {
    for (const item of items) this.#pending.push(item);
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

  #findBatchEnd(start: number): number {
    return findBatchEnd(this.#pending, start, this.#opsMax, this.#bytesMax);
  }

  async #sendOrSplit(batch: readonly T[]): Promise<void> {
    try {
      await this.#send(batch);
    } catch (error) {
      const limit = this.#errors.findLimit(error);
      if (limit === undefined) throw error;
      const [only] = batch;
      if (only && batch.length === 1) throw limit === 'bytes' ? this.#errors.describeOversized(only, error) : error;
      const half = Math.ceil(batch.length / 2);
      if (limit === 'operations') this.#opsMax = Math.min(this.#opsMax, half);
      else this.#bytesMax = Math.min(this.#bytesMax, batch.reduce((sum, { bytes }) => sum + bytes, 0) / 2);
      await this.#sendOrSplit(batch.slice(0, half));
      await this.#sendOrSplit(batch.slice(half));
    }
  }
}
