/** Lets watchers of the same events share one encoding, so that each change is encoded and buffered only once. */

interface Entry<T> {
  readonly events: readonly object[];
  readonly result: T;
}

/** Caches results only until the current delivery, which is synchronous, completes. */
export class DeliveryCache<T> {
  readonly #byFirstEvent = new Map<object, Map<string, Entry<T>>>();

  /** `events` must not be empty. `variant` identifies everything else that the result depends on. */
  get(events: readonly object[], variant: string, compute: () => T): T {
    if (this.#byFirstEvent.size === 0) queueMicrotask(() => this.#byFirstEvent.clear());
    const variants = this.#byFirstEvent.get(events[0]!) ?? new Map<string, Entry<T>>();
    this.#byFirstEvent.set(events[0]!, variants);
    const key = `${events.length} ${variant}`;
    const cached = variants.get(key);
    if (cached !== undefined && (cached.events === events || cached.events.every((event, i) => event === events[i]))) {
      return cached.result;
    }
    const result = compute();
    variants.set(key, { events, result });
    return result;
  }
}
