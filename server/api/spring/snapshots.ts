/**
 * Lets identical requests from the same user share a watch, an ETag and a rendered response while the keys are
 * unchanged. The store is read directly, so each request must check its own permissions before it joins and again
 * before it sends a body.
 */
import type { RpcContext } from '../rpc/context.ts';
import type { ConfigAddress } from './address.ts';
import { ChangeWatch } from './change-watch.ts';
import { type Queues, Rendering } from './rendering.ts';
import { type ConfigResponse, type RenderOptions, renderResponse } from './response.ts';
import { estimateBytes, listPrefixes, readSources } from './sources.ts';
import type { Work } from './work-queue.ts';

/** Everything that a response depends on besides the keys. */
interface Query {
  /** Undefined while authentication is disabled. */
  readonly user: string | undefined;
  readonly address: ConfigAddress;
  readonly options: RenderOptions;
}

/**
 * A configuration from its first read until its next change. Holds no values while all of its requests are
 * long-polling.
 */
class Snapshot {
  /** Number of requests that have joined. */
  requestCount = 0;
  /** Set when the first render starts reading. */
  watch: ChangeWatch | undefined;
  /** Set when the first render finishes. */
  etag: string | undefined;
  readonly #context: RpcContext;
  readonly #queues: Queues;
  readonly #query: Query;
  #rendering: Rendering | undefined;

  constructor(context: RpcContext, queues: Queues, query: Query) {
    this.#context = context;
    this.#queues = queues;
    this.#query = query;
  }

  get isCurrent(): boolean {
    return this.watch?.isUnchangedAt(this.#context.machine.store.revision) ?? true;
  }

  /**
   * Returns the rendering that other requests still retain, or starts a new one. The caller must call `retain` on it
   * immediately.
   */
  render(): Rendering {
    if (this.#rendering === undefined) {
      const prefixes = listPrefixes(this.#query.address);
      const estimate = () => estimateBytes(this.#context, prefixes);
      this.#rendering = new Rendering(this.#context.reads, this.#queues, estimate, this.#compute(prefixes));
      this.#rendering.onCancel(() => {
        this.#rendering = undefined;
      });
    }
    return this.#rendering;
  }

  *#compute(prefixes: readonly string[]): Work<ConfigResponse> {
    const { address, options } = this.#query;
    this.watch ??= new ChangeWatch(this.#context, prefixes);
    const response = yield* renderResponse(address, yield* readSources(this.#context, prefixes), options);
    this.etag = response.etag;
    return response;
  }
}

export class ConfigurationSnapshots {
  readonly #context: RpcContext;
  readonly #queues: Queues;
  readonly #latestSnapshots = new Map<string, Snapshot>();

  constructor(context: RpcContext, queues: Queues) {
    this.#context = context;
    this.#queues = queues;
    context.stopping?.addEventListener('abort', () => {
      for (const { watch } of this.#latestSnapshots.values()) watch?.wakeAll();
    });
  }

  /** Calls `use` with an up-to-date snapshot. */
  async join<T>(query: Query, use: (snapshot: Snapshot) => Promise<T>): Promise<T> {
    const key = JSON.stringify(query);
    let snapshot = this.#latestSnapshots.get(key);
    if (snapshot === undefined || !snapshot.isCurrent) {
      snapshot = new Snapshot(this.#context, this.#queues, query);
      this.#latestSnapshots.set(key, snapshot);
    }
    snapshot.requestCount++;
    try {
      return await use(snapshot);
    } finally {
      if (--snapshot.requestCount === 0) {
        snapshot.watch?.close();
        if (this.#latestSnapshots.get(key) === snapshot) this.#latestSnapshots.delete(key);
      }
    }
  }
}
