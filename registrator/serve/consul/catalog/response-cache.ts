/** Lets identical queries share one serialized response until their index changes. */

export const CACHED_RESPONSES_MAX = 2_000;
export const CACHED_BYTES_MAX = 32 * 1024 * 1024;

interface CachedResponse<Body> {
  readonly index: number;
  readonly body: Promise<Body>;
  /** One disconnect check per client waiting for the body. Undefined once the body is built. */
  clients: (() => boolean)[] | undefined;
  bytes: number;
}

export class ResponseCache<Body extends { readonly byteLength: number }> {
  /** Oldest first. */
  readonly #responses = new Map<string, CachedResponse<Body>>();
  #bytes = 0;

  has(key: string): boolean {
    return this.#responses.has(key);
  }

  /**
   * `build` may abort once `isAbandoned` reports that all waiting clients have disconnected. Failures are not cached.
   * `previous` is the body that the new one replaces, if it is still cached.
   */
  get(
    key: string,
    index: number,
    isGone: () => boolean,
    build: (isAbandoned: () => boolean, previous: Promise<Body> | undefined) => Promise<Body>,
  ): Promise<Body> {
    const cached = this.#responses.get(key);
    if (cached?.index === index) {
      cached.clients?.push(isGone);
      return cached.body;
    }
    const clients = [isGone];
    const body = build(() => clients.every((hasLeft) => hasLeft()), cached?.body);
    this.#add(key, { index, body, clients, bytes: 0 });
    return body;
  }

  #add(key: string, response: CachedResponse<Body>): void {
    this.#delete(key);
    this.#responses.set(key, response);
    this.#evict();
    const isCached = (): boolean => this.#responses.get(key) === response;
    const onBuilt = ({ byteLength }: Body): void => {
      response.clients = undefined;
      if (!isCached()) return;
      response.bytes = key.length + byteLength;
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
