/** Repeatedly lists the entire store. Runs on a worker thread so that the responses do not delay other clients. */

import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { rpcs } from '../../core/rpc/table.ts';
import { encode } from '../../core/wire/binary.ts';
import { RangeRequest } from '../../core/wire/messages.ts';
import { encodeCallHeaders, GrpcConnection } from './grpc-connection.ts';

export type ListMethod = 'Range' | 'RangeStream';

export interface ListerReport {
  /** Number of completed lists. */
  readonly lists: number;
  /** Total response size. */
  readonly bytes: number;
  readonly seconds: number;
  readonly longestSeconds: number;
}

interface ListerConfig {
  readonly port: number;
  readonly method: ListMethod;
  readonly bytesMin: number;
}

interface ListResult {
  readonly bytes: number;
  readonly seconds: number;
}

/** Starts listing immediately. */
export class Lister {
  readonly #worker: Worker;
  readonly #startMs = performance.now();
  #bytes = 0;
  #longestSeconds = 0;
  #report: Promise<ListerReport> | undefined;
  lists = 0;
  /** The error that stopped the lister, if any. */
  failure: Error | undefined;

  /** A list response smaller than `bytesMin` is treated as an error. */
  constructor(port: number, method: ListMethod, bytesMin: number) {
    const config: ListerConfig = { port, method, bytesMin };
    this.#worker = new Worker(new URL(import.meta.url), { workerData: config });
    this.#worker.on('error', (error) => {
      this.failure = error instanceof Error ? error : new Error(String(error));
    });
    this.#worker.on('message', ({ bytes, seconds }: ListResult) => {
      this.lists++;
      this.#bytes += bytes;
      this.#longestSeconds = Math.max(this.#longestSeconds, seconds);
    });
  }

  /** Stops the lister, even mid-list. Idempotent. */
  stop(): Promise<ListerReport> {
    this.#report ??= this.#stop();
    return this.#report;
  }

  async #stop(): Promise<ListerReport> {
    const seconds = (performance.now() - this.#startMs) / 1000;
    await this.#worker.terminate();
    return { lists: this.lists, bytes: this.#bytes, seconds, longestSeconds: this.#longestSeconds };
  }
}

async function listForever({ port, method, bytesMin }: ListerConfig): Promise<never> {
  const connection = await GrpcConnection.open(port);
  const headers = encodeCallHeaders((method === 'Range' ? rpcs.range : rpcs.rangeStream).path, `127.0.0.1:${port}`);
  const everything = encode(RangeRequest, { key: '\0', range_end: '\0' });
  for (;;) {
    const startMs = performance.now();
    const bytes = await new Promise<number>((resolve, reject) => {
      connection.onError = reject;
      connection.callForResponseSize(headers, everything, (status, replyBytes, text) => {
        if (status !== 0) reject(new Error(`${method} answered gRPC status ${status}: ${text}`));
        else if (replyBytes < bytesMin) reject(new Error(`${method} answered ${replyBytes} bytes, not ${bytesMin}`));
        else resolve(replyBytes);
      });
    });
    const result: ListResult = { bytes, seconds: (performance.now() - startMs) / 1000 };
    parentPort!.postMessage(result);
  }
}

if (!isMainThread && parentPort !== null) await listForever(workerData as ListerConfig);
