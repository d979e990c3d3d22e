/**
 * Splits work into transactions that fit the store's operation and size limits. Both limits are learned from
 * rejections, so the caller does not need to know the server configuration.
 */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { type ByteString, fromByteString } from '../../core/util/bytes.ts';
import { CommandError } from '../context/context.ts';
import { goQuote } from '../input/go-text.ts';
import { humanBytes } from '../output/text.ts';

export interface Sized {
  key: ByteString;
  /** The item's size within a request. */
  bytes: number;
  /** The reason for the write, if it varies between items. A transaction carries a single reason. */
  reason?: string | undefined;
}

/** Per-operation overhead, excluding keys and values. */
export const OP_BYTES = 64;
/** Maximum transaction size. etcd's default limit is 1.5 MiB. */
export const BATCH_BYTES = 1024 * 1024;

export class Batches<T extends Sized> {
  #opsMax: number;
  #bytesMax = BATCH_BYTES;
  #waiting: T[] = [];
  readonly #underWay = new Set<Promise<void>>();
  readonly #atOnce: number;
  readonly #send: (batch: readonly T[]) => Promise<void>;
  #failure: { error: unknown } | undefined;

  /** If `send` rejects because the store considers a batch too large, the batch is split in half and retried. */
  constructor(opsMax: number, atOnce: number, send: (batch: readonly T[]) => Promise<void>) {
    this.#opsMax = Math.max(opsMax, 1);
    this.#atOnce = atOnce;
    this.#send = send;
  }

  /** Sends full batches and buffers the remainder. Rejects if any batch has failed. */
  async add(items: readonly T[]): Promise<void> {
    this.#waiting.push(...items);
    await this.#sendWaiting(false);
  }

  /** Sends the buffered items and waits for all responses. */
  async flush(): Promise<void> {
    await this.#sendWaiting(true);
    await Promise.all(this.#underWay);
    this.#throwFailure();
  }

  async #sendWaiting(all: boolean): Promise<void> {
    let at = 0;
    for (let end = this.#endOf(at); end > at && (all || end < this.#waiting.length); end = this.#endOf(at)) {
      const batch = this.#waiting.slice(at, end);
      at = end;
      while (this.#underWay.size >= this.#atOnce) await Promise.race(this.#underWay);
      this.#throwFailure();
      const sent: Promise<void> = this.#sent(batch)
        .catch((error: unknown) => {
          this.#failure ??= { error };
        })
        .finally(() => this.#underWay.delete(sent));
      this.#underWay.add(sent);
    }
    this.#waiting.splice(0, at);
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Returns the end index of the batch that starts at `start`. */
  #endOf(at: number): number {
    let bytes = 0;
    let end = at;
    for (; end < this.#waiting.length && end - at < this.#opsMax; end++) {
      bytes += this.#waiting[end]!.bytes;
      if (end > at && (bytes > this.#bytesMax || this.#waiting[end]!.reason !== this.#waiting[at]!.reason)) break;
    }
    return end;
  }

  async #sent(batch: readonly T[]): Promise<void> {
    try {
      await this.#send(batch);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      if (!isTooLarge(error) && error.code !== 'TooManyOps') throw error;
      if (batch.length === 1) throw isTooLarge(error) ? tooLarge(batch[0]!, error) : error;
      const half = Math.ceil(batch.length / 2);
      if (error.code === 'TooManyOps') this.#opsMax = Math.min(this.#opsMax, half);
      else this.#bytesMax = Math.min(this.#bytesMax, batch.reduce((sum, { bytes }) => sum + bytes, 0) / 2);
      await this.#sent(batch.slice(0, half));
      await this.#sent(batch.slice(half));
    }
  }
}

/** Whether the store or its transport rejected the request as too large. */
function isTooLarge(error: RosterError): boolean {
  if (error.code === 'RequestTooLarge') return true;
  return error.status === GrpcStatus.RESOURCE_EXHAUSTED && /larger than max/.test(error.message);
}

function tooLarge({ key, bytes }: Sized, cause: RosterError): CommandError {
  const name = goQuote(fromByteString(key));
  const failure = new CommandError(`the cluster rejected ${name}: ${humanBytes(bytes)} exceeds the request size limit`);
  failure.hint = 'raise --max-request-bytes on the members, then run the command again';
  failure.cause = cause;
  return failure;
}
