/** Lets the watchers of the same events share their encoding, so that a change costs one encoding and one buffer. */

interface Entry<T> {
  readonly events: readonly object[];
  readonly result: T;
}

/** Keeps results only until the current delivery, which is synchronous, has ended. */
export class PerDelivery<T> {
  readonly #byFirstEvent = new Map<object, Map<string, Entry<T>>>();

  /** `events` is not empty. `variant` names everything else that the result depends on. */
  get(events: readonly object[], variant: string, compute: () => T): T {
    if (this.#byFirstEvent.size === 0) queueMicrotask(() => this.#byFirstEvent.clear());
    const variants = this.#byFirstEvent.get(events[0]!) ?? new Map<string, Entry<T>>();
    this.#byFirstEvent.set(events[0]!, variants);
    const key = `${events.length} ${variant}`;
    const known = variants.get(key);
    if (known !== undefined && (known.events === events || known.events.every((event, i) => event === events[i]))) {
      return known.result;
    }
    const result = compute();
    variants.set(key, { events, result });
    return result;
  }
}
