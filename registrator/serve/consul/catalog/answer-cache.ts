/** Lets identical queries share one serialized response until their index changes. */

export const CACHED_ANSWERS_MAX = 2_000;
export const CACHED_BYTES_MAX = 32 * 1024 * 1024;

interface Answer {
  readonly index: number;
  readonly body: Promise<Buffer>;
  /** One disconnect check per client waiting for the body. Undefined once the body is built. */
  clients: (() => boolean)[] | undefined;
  bytes: number;
}

export class AnswerCache {
  /** Oldest first. */
  readonly #answers = new Map<string, Answer>();
  #bytes = 0;

  has(key: string): boolean {
    return this.#answers.has(key);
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
    const known = this.#answers.get(key);
    if (known?.index === index) {
      known.clients?.push(isGone);
      return known.body;
    }
    const clients = [isGone];
    const body = build(() => clients.every((hasLeft) => hasLeft()));
    this.#add(key, { index, body, clients, bytes: 0 });
    return body;
  }

  #add(key: string, answer: Answer): void {
    this.#delete(key);
    this.#answers.set(key, answer);
    this.#evict();
    const isCached = (): boolean => this.#answers.get(key) === answer;
    const onBuilt = ({ length }: Buffer): void => {
      answer.clients = undefined;
      if (!isCached()) return;
      answer.bytes = key.length + length;
      this.#bytes += answer.bytes;
      this.#evict();
    };
    answer.body.then(onBuilt, () => isCached() && this.#delete(key));
  }

  #evict(): void {
    while (this.#answers.size > CACHED_ANSWERS_MAX || this.#bytes > CACHED_BYTES_MAX) {
      this.#delete(this.#answers.keys().next().value!);
    }
  }

  #delete(key: string): void {
    this.#bytes -= this.#answers.get(key)?.bytes ?? 0;
    this.#answers.delete(key);
  }
}
