/**
 * Maintains a local cache of all objects of one kind by listing and then watching them. Only a complete list or a watch
 * event changes the cache, so a failure leaves the last known state in place.
 */
import { isDeepStrictEqual } from 'node:util';
import { Backoff, onAbort, sleep } from '../../../../lib/async/wait.ts';
import { ApiError, type KubernetesApi } from './client.ts';
import { type ApiObject, checkCount, formatObjectKey, type KubeResource, listAll } from './resources.ts';

export const RETRY_MS = { first: 100, longest: 5_000 } as const;
/** A watch that ends sooner than this was cut short and does not prove that the cache is current. */
const WATCH_MS_MIN = 1_000;
/** A list is considered stalled if no page arrives for this long. */
const PAGE_MS_MAX = 10_000;

export interface ReflectorEvents<T> {
  onChange(key: string, before: T | undefined, after: T | undefined): void;
  /** Called when a complete list or a cleanly ended watch confirms that the cache is current. */
  onConfirmed(): void;
  onFailure(error: unknown): void;
}

export class Reflector<T> {
  readonly #api: KubernetesApi;
  readonly #resource: KubeResource<T>;
  readonly #events: ReflectorEvents<T>;
  readonly #objects = new Map<string, T>();
  readonly #backoff = new Backoff(RETRY_MS.first, RETRY_MS.longest);
  /** Aborts the current list-and-watch cycle. */
  #cycleController = new AbortController();
  #isListed = false;
  /** The resource version that the cache reflects. The next watch resumes from it. */
  #version = '';
  #lastPageAtMs = Number.NEGATIVE_INFINITY;

  constructor(api: KubernetesApi, resource: KubeResource<T>, events: ReflectorEvents<T>) {
    this.#api = api;
    this.#resource = resource;
    this.#events = events;
  }

  get objects(): ReadonlyMap<string, T> {
    return this.#objects;
  }

  /** Whether a list has completed since startup or the last {@link relist}. */
  get isListed(): boolean {
    return this.#isListed;
  }

  /** Whether a list is incomplete but still making progress. */
  get isListing(): boolean {
    return !this.#isListed && performance.now() - this.#lastPageAtMs < PAGE_MS_MAX;
  }

  relist(): void {
    this.#isListed = false;
    this.#cycleController.abort();
  }

  /**
   * Lists and watches until `stop` aborts. Relists after any failure other than throttling, because an API server
   * restored from a backup may accept a resource version that it never issued.
   */
  async run(stop: AbortSignal): Promise<void> {
    onAbort(stop, () => this.#cycleController.abort());
    while (!stop.aborted) {
      this.#cycleController = new AbortController();
      const { signal } = this.#cycleController;
      try {
        await this.#list(signal);
        while (!signal.aborted)
          await this.#watch(signal).catch((error: unknown) => this.#waitIfThrottled(error, signal));
      } catch (error) {
        if (!signal.aborted) this.#events.onFailure(error);
        await sleep(this.#nextDelay(error), signal);
      }
    }
  }

  async #list(signal: AbortSignal): Promise<void> {
    const onPage = (): void => {
      this.#lastPageAtMs = performance.now();
    };
    const { objects, version } = await listAll(this.#api, this.#resource, signal, { onPage });
    signal.throwIfAborted();
    // Apply the list as a diff, so that listeners see the deletions missed while disconnected and nothing for unchanged
    // objects.
    for (const key of this.#objects.keys()) if (!objects.has(key)) this.#set(key, undefined);
    for (const [key, object] of objects) this.#set(key, object);
    this.#isListed = true;
    this.#version = version;
    this.#events.onConfirmed();
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const startedMs = performance.now();
    for await (const event of this.#api.watch(this.#resource.path, this.#version, signal)) {
      const object = event.object as ApiObject;
      if (!object.metadata?.resourceVersion) throw new ApiError(`${this.#resource.path} sent an invalid event`);
      this.#version = object.metadata.resourceVersion;
      if (event.type === 'DELETED') this.#set(formatObjectKey(object), undefined);
      else if (event.type !== 'BOOKMARK') this.#set(formatObjectKey(object), this.#resource.reduce(object));
      checkCount(this.#resource, this.#objects.size);
    }
    // Back off after a short watch so that a server that keeps closing the stream does not cause a busy loop.
    if (performance.now() - startedMs < WATCH_MS_MIN) await sleep(this.#backoff.next(), signal);
    else {
      this.#backoff.reset();
      this.#events.onConfirmed();
    }
  }

  /** Waits out a throttling error so that the watch can resume without a relist. Rethrows any other error. */
  async #waitIfThrottled(error: unknown, signal: AbortSignal): Promise<void> {
    if (!(error instanceof ApiError) || error.retryAfterMs === undefined) throw error;
    this.#events.onFailure(error);
    await sleep(this.#nextDelay(error), signal);
  }

  #nextDelay(error: unknown): number {
    return Math.max(this.#backoff.next(), (error instanceof ApiError && error.retryAfterMs) || 0);
  }

  #set(key: string, object: T | undefined): void {
    const before = this.#objects.get(key);
    // Objects are reduced to the fields in use, so updates to other fields stop here.
    if (isDeepStrictEqual(before, object)) return;
    if (object === undefined) this.#objects.delete(key);
    else this.#objects.set(key, object);
    this.#events.onChange(key, before, object);
  }
}
