/** A live copy of all objects of one kind. Only a complete list or an event changes it; a failure never does. */
import { isDeepStrictEqual } from 'node:util';
import { Backoff, onAbort, sleep } from '../../../../lib/host/wait.ts';
import { ApiError, type KubernetesApi } from './client.ts';
import { type ApiObject, checkCount, keyOf, listAll, type Resource } from './resources.ts';

export const RETRY_MS = { first: 100, longest: 5_000 } as const;
/** A watch that ends sooner has been cut short, and confirms nothing. */
const WATCH_MS_MIN = 1_000;
/** A list counts as stalled after this time without a page. */
const PAGE_MS_MAX = 10_000;

export interface ReflectorEvents<T> {
  onChange(key: string, before: T | undefined, after: T | undefined): void;
  /** The copy is current. */
  onConfirmed(): void;
  onFailure(error: unknown): void;
}

export class Reflector<T> {
  readonly #api: KubernetesApi;
  readonly #resource: Resource<T>;
  readonly #events: ReflectorEvents<T>;
  readonly #objects = new Map<string, T>();
  readonly #backoff = new Backoff(RETRY_MS.first, RETRY_MS.longest);
  #round = new AbortController();
  #isListed = false;
  /** The resource version of the copy. */
  #version = '';
  #pageAtMs = Number.NEGATIVE_INFINITY;

  constructor(api: KubernetesApi, resource: Resource<T>, events: ReflectorEvents<T>) {
    this.#api = api;
    this.#resource = resource;
    this.#events = events;
  }

  get objects(): ReadonlyMap<string, T> {
    return this.#objects;
  }

  /** Whether a list has been read since the start or the last {@link relist}. */
  get isListed(): boolean {
    return this.#isListed;
  }

  /** Whether that list is still arriving. */
  get isListing(): boolean {
    return !this.#isListed && performance.now() - this.#pageAtMs < PAGE_MS_MAX;
  }

  relist(): void {
    this.#isListed = false;
    this.#round.abort();
  }

  /** Lists again after any failure but throttling, because a restored API server may accept a resource version that it never had. */
  async run(stop: AbortSignal): Promise<void> {
    onAbort(stop, () => this.#round.abort());
    while (!stop.aborted) {
      this.#round = new AbortController();
      const { signal } = this.#round;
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
      this.#pageAtMs = performance.now();
    };
    const { objects, version } = await listAll(this.#api, this.#resource, signal, { onPage });
    signal.throwIfAborted();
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
      if (event.type === 'DELETED') this.#set(keyOf(object), undefined);
      else if (event.type !== 'BOOKMARK') this.#set(keyOf(object), this.#resource.reduce(object));
      checkCount(this.#resource, this.#objects.size);
    }
    if (performance.now() - startedMs < WATCH_MS_MIN) await sleep(this.#backoff.next(), signal);
    else {
      this.#backoff.reset();
      this.#events.onConfirmed();
    }
  }

  /** Rethrows any other error. */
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
    if (isDeepStrictEqual(before, object)) return;
    if (object === undefined) this.#objects.delete(key);
    else this.#objects.set(key, object);
    this.#events.onChange(key, before, object);
  }
}
