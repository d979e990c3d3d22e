/** Lets identical queries share one serialized response until their index changes. */

export const CACHED_RESPONSES_MAX = 2_000;
export const CACHED_BYTES_MAX = 32 * 1024 * 1024;

interface CachedResponse {
  readonly index: number;
  readonly body: Promise<Buffer>;
  /** One disconnect check per client waiting for the body. Undefined once the body is built. */
  clients: (() => boolean)[] | undefined;
  bytes: number;
}

export class ResponseCache {
  /** Oldest first. */
  readonly #responses = new Map<string, CachedResponse>();
  #bytes = 0;

  has(key: string): boolean {
    return this.#responses.has(key);
  }

  /**
   * `build` may abort once `isAbandoned` reports that all waiting clients have disconnected. Failures are not cached.
   */
  get(
    key: string,
    index: number,
    isGone: () => boolean,
    build: (isAbandoned: () => boolean) => Promise<Buffer>,
  ): Promise<Buffer> {
    const cached = this.#responses.get(key);
    if (cached?.index === index) {
      cached.clients?.push(isGone);
      return cached.body;
    }
    const clients = [isGone];
    const body = build(() => clients.every((hasLeft) => hasLeft()));
    this.#add(key, { index, body, clients, bytes: 0 });
    return body;
  }

  #add(key: string, response: CachedResponse): void {
    this.#delete(key);
    this.#responses.set(key, response);
    this.#evict();
    const isCached = (): boolean => this.#responses.get(key) === response;
    const onBuilt = ({ length }: Buffer): void => {
      response.clients = undefined;
      if (!isCached()) return;
      response.bytes = key.length + length;
      this.#bytes += response.bytes;
      this.#evict();
    };
    response.body.then(onBuilt, () => isCached() && this.#delete(key));
  }

  #evict(): void {
    while (this.#responses.size > CACHED_RESPONSES_MAX || this.#bytes > CACHED_BYTES_MAX) {
      this.#delete(this.#responses.keys().next().value!);
    }
  }

  #delete(key: string): void {
    this.#bytes -= this.#responses.get(key)?.bytes ?? 0;
    this.#responses.delete(key);
  }
}
