/** Caches asynchronous reads for synchronous callers, such as components and computed signals. */
import { type Signal, signal, untracked } from '@preact/signals';

const CACHE_SIZE_MAX = 2000;

/** The returned function starts `read` once per name, and returns undefined until it has finished. */
export function createLookup<T>(): (name: string, read: () => Promise<T>) => T | undefined {
  const results = new Map<string, Signal<T | undefined>>();
  return (name, read) => {
    const known = results.get(name);
    if (known !== undefined) return known.value;
    const result = signal<T | undefined>(undefined);
    results.set(name, result);
    if (results.size > CACHE_SIZE_MAX) results.delete(results.keys().next().value!);
    untracked(read).then(
      (value) => {
        result.value = value;
      },
      // On failure (compaction, permission denied or no quorum), the next call retries.
      () => results.delete(name),
    );
    return result.value;
  };
}
