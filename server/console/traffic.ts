/** This member's request rates and latencies over the last 15 minutes, kept as a sliding window of samples. */
import { rpcs } from '../../core/rpc/table.ts';
import { estimateQuantile } from '../../model/quantile.ts';
import type { RpcCounts } from '../api/monitoring/call-counts.ts';
import type { DurationHistogram } from '../member/measurements/duration-histogram.ts';

export const SAMPLE_MS = 5000;
export const SAMPLES_MAX = 180;

const READ_RPC_PATHS = [rpcs.range, rpcs.rangeStream].map(({ path }) => path);
const WRITE_RPC_PATHS = [rpcs.put, rpcs.deleteRange, rpcs.txn].map(({ path }) => path);

interface Sample {
  /** Requests per second. */
  readonly reads: number;
  readonly writes: number;
  /** Latencies in milliseconds, or null if there were no requests. */
  readonly p50: number | null;
  readonly p99: number | null;
  /** 99th percentile latency of durable log writes. */
  readonly disk: number | null;
}

export class TrafficSampler {
  readonly #calls: RpcCounts;
  readonly #diskLatency: DurationHistogram;
  readonly #samples: Sample[] = [];
  readonly #ticker: NodeJS.Timeout;
  #previousTotals: Totals;

  constructor(calls: RpcCounts, disk: DurationHistogram, stopping?: AbortSignal) {
    this.#calls = calls;
    this.#diskLatency = disk;
    this.#previousTotals = this.#readTotals();
    this.#ticker = setInterval(() => this.sample(SAMPLE_MS), SAMPLE_MS);
    this.#ticker.unref();
    stopping?.addEventListener('abort', () => clearInterval(this.#ticker));
  }

  /** Oldest first. */
  get samples(): readonly Sample[] {
    return this.#samples;
  }

  /** Records a sample covering the `elapsedMs` since the previous sample. */
  sample(elapsedMs: number): void {
    const [previous, now] = [this.#previousTotals, this.#readTotals()];
    this.#previousTotals = now;
    const seconds = elapsedMs / 1000;
    const durations = now.durations.map((count, i) => count - previous.durations[i]!);
    const disk = now.disk.map((count, i) => count - previous.disk[i]!);
    this.#samples.push({
      reads: (now.reads - previous.reads) / seconds,
      writes: (now.writes - previous.writes) / seconds,
      p50: estimateQuantile(now.boundsMs, durations, 0.5),
      p99: estimateQuantile(now.boundsMs, durations, 0.99),
      disk: estimateQuantile(this.#diskLatency.boundsMs, disk, 0.99),
    });
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift();
  }

  #readTotals(): Totals {
    const count = (paths: readonly string[]) =>
      paths.reduce((sum, path) => sum + (this.#calls.get(path)?.started ?? 0), 0);
    const histograms = [...READ_RPC_PATHS, ...WRITE_RPC_PATHS].flatMap(
      (path) => this.#calls.get(path)?.succeeded ?? [],
    );
    const boundsMs = histograms[0]?.boundsMs ?? [];
    const durations = Array.from({ length: boundsMs.length + 1 }, (_, i) =>
      histograms.reduce((sum, { counts }) => sum + (counts[i] ?? 0), 0),
    );
    return {
      reads: count(READ_RPC_PATHS),
      writes: count(WRITE_RPC_PATHS),
      boundsMs,
      durations,
      disk: [...this.#diskLatency.counts],
    };
  }
}

interface Totals {
  readonly reads: number;
  readonly writes: number;
  readonly boundsMs: readonly number[];
  readonly durations: readonly number[];
  readonly disk: readonly number[];
}
