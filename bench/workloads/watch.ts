/**
 * Watch fan-out, with many watchers per key. A key is rewritten once all of its watchers have received the previous
 * write. Throughput counts delivered events, and latency runs from the put to each watcher's event.
 */
import { rpcs } from '../../core/rpc/table.ts';
import { createDefaultMessage, encode } from '../../core/wire/binary.ts';
import { PutRequest, WatchCreateRequest, WatchRequest } from '../../core/wire/messages.ts';
import { encodeCallHeaders, GrpcConnection } from '../support/grpc-connection.ts';
import { MessageSplitter } from '../support/grpc-sinks.ts';
import { createWorkload } from '../support/measurement.ts';
import { CONNECTIONS_MAX, PUT_PATH, VALUE_BYTES } from '../support/puts.ts';
import type { ClusterUnderTest } from '../support/servers.ts';
import { type Comparison, type PreparedLoad, runComparison } from './compare.ts';
import { RoundTrips } from './round-trips.ts';
import { type BenchmarkSection, estimateLoadSeconds, type Scale, withAllClusters, withTimeout } from './section.ts';
import { scanWatchResponse } from './watch-scan.ts';

/** Models a client that multiplexes its watches over a stream. */
const WATCHERS_PER_STREAM = 10;
/** Maximum number of keys written concurrently. */
const WRITERS_MAX = 100;
const CREATE_TIMEOUT_MS = 60_000;
const CREATE_SECONDS = 2;

const value = Buffer.alloc(VALUE_BYTES, 'v');

/** A watched key and the state of its current write. */
interface WatchedKey {
  readonly put: Uint8Array;
  sentMs: number;
  /** Number of outstanding events, plus one until the put response arrives. */
  awaited: number;
}

class FanOut implements PreparedLoad {
  readonly #connections: readonly GrpcConnection[];
  readonly #putHeaders: Buffer;
  readonly #watchHeaders: Buffer;
  readonly #watchersPerKey: number;
  readonly #watchedKeys: readonly WatchedKey[];
  readonly #roundTrips = new RoundTrips();
  #pendingWatchers: number;
  #onAllCreated: () => void = () => {};

  static async open({ members }: ClusterUnderTest, keys: number, watchersPerKey: number): Promise<FanOut> {
    const { port } = members[0]!;
    const opening = Array.from({ length: CONNECTIONS_MAX }, () => GrpcConnection.open(port));
    const fanOut = new FanOut(await Promise.all(opening), `127.0.0.1:${port}`, keys, watchersPerKey);
    try {
      await withTimeout(CREATE_TIMEOUT_MS, `creating ${keys * watchersPerKey} watchers`, fanOut.#createWatchers());
    } catch (error) {
      fanOut.close();
      throw error;
    }
    return fanOut;
  }

  private constructor(connections: readonly GrpcConnection[], authority: string, keys: number, watchersPerKey: number) {
    this.#connections = connections;
    this.#putHeaders = encodeCallHeaders(PUT_PATH, authority);
    this.#watchHeaders = encodeCallHeaders(rpcs.watch.path, authority);
    this.#watchersPerKey = watchersPerKey;
    this.#pendingWatchers = keys * watchersPerKey;
    this.#watchedKeys = Array.from({ length: keys }, (_, i) => ({
      put: encode(PutRequest, { key: `watched-${i}`, value }),
      sentMs: 0,
      awaited: 0,
    }));
    for (const connection of connections) connection.onError = (error) => this.#roundTrips.fail(error);
  }

  run(ms: number): ReturnType<PreparedLoad['run']> {
    const writers = Math.min(WRITERS_MAX, this.#watchedKeys.length);
    return this.#roundTrips.run(ms, () => {
      for (let writer = 0; writer < writers; writer++) this.#write(writer);
    });
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  /** Watch IDs start at 1 and are assigned in key order, so a watcher's key can be derived from its ID. */
  #createWatchers(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onAllCreated = resolve;
      const fail = (status: number, text: string): void => {
        const error = new Error(`a watch stream ended with gRPC status ${status}: ${text}`);
        reject(error);
        this.#roundTrips.fail(error);
      };
      const watchers = this.#pendingWatchers;
      for (let first = 0; first < watchers; first += WATCHERS_PER_STREAM) {
        const connection = this.#connections[(first / WATCHERS_PER_STREAM) % this.#connections.length]!;
        const sink = new MessageSplitter((bytes, start, end) => this.#onWatchResponse(bytes, start, end), fail);
        const stream = connection.open(this.#watchHeaders, this.#encodeCreateRequest(first), sink);
        const end = Math.min(first + WATCHERS_PER_STREAM, watchers);
        for (let watcher = first + 1; watcher < end; watcher++)
          connection.send(stream, this.#encodeCreateRequest(watcher));
      }
    });
  }

  #encodeCreateRequest(watcher: number): Uint8Array {
    const key = `watched-${Math.floor(watcher / this.#watchersPerKey)}`;
    return encode(WatchRequest, {
      create_request: { ...createDefaultMessage(WatchCreateRequest), key, watch_id: BigInt(watcher + 1) },
    });
  }

  #onWatchResponse(bytes: Buffer, start: number, end: number): void {
    const response = scanWatchResponse(bytes, start, end);
    if (response.canceled) this.#roundTrips.fail(new Error(`watcher ${response.watchId} was cancelled by the server`));
    if (response.created && --this.#pendingWatchers === 0) this.#onAllCreated();
    const index = Math.floor((response.watchId - 1) / this.#watchersPerKey);
    for (let event = 0; event < response.events; event++) {
      const watchedKey = this.#watchedKeys[index];
      if (watchedKey === undefined) {
        this.#roundTrips.fail(new Error(`event for the unknown watcher ${response.watchId}`));
        return;
      }
      this.#roundTrips.record(performance.now() - watchedKey.sentMs);
      this.#onArrival(index, watchedKey);
    }
  }

  #write(index: number): void {
    if (!this.#roundTrips.tryStart()) return;
    const watchedKey = this.#watchedKeys[index]!;
    watchedKey.awaited = this.#watchersPerKey + 1;
    watchedKey.sentMs = performance.now();
    const connection = this.#connections[index % this.#connections.length]!;
    connection.callForResponseSize(this.#putHeaders, watchedKey.put, (status, _bytes, text) => {
      if (status === 0) this.#onArrival(index, watchedKey);
      else this.#roundTrips.fail(new Error(`Put answered gRPC status ${status}: ${text}`));
    });
  }

  /** Counts one event or put response. After the last one, the writer moves on to the next key in its own cycle. */
  #onArrival(index: number, watchedKey: WatchedKey): void {
    watchedKey.awaited--;
    if (watchedKey.awaited < 0) this.#roundTrips.fail(new Error('an event was delivered twice'));
    if (watchedKey.awaited !== 0) return;
    const next = index + WRITERS_MAX;
    this.#roundTrips.finish(() => this.#write(next < this.#watchedKeys.length ? next : index % WRITERS_MAX));
  }
}

function createComparisons(scale: Scale): Comparison[] {
  const fanOut = (keys: number, watchersPerKey: number): Comparison => ({
    what: createWorkload('watch fan-out', { keys, watchers: watchersPerKey, valueBytes: VALUE_BYTES }),
    prepare: (cluster) => FanOut.open(cluster, keys, watchersPerKey),
  });
  return [...scale.watchers.map((watchers) => fanOut(1, watchers)), fanOut(1000, 10)];
}

export const watchSection: BenchmarkSection = {
  name: 'watch',
  estimateSeconds: (scale) => estimateLoadSeconds(scale, scale.watchers.length + 1) + 2 * CREATE_SECONDS,
  run: (run) =>
    withAllClusters(run, 1, async (clusters) => {
      for (const comparison of createComparisons(run.scale)) await runComparison(run, clusters, comparison);
    }),
};
