/**
 * A watch that survives compactions and restores by relisting the keys and yielding the differences from its last known
 * state.
 */
import type { RosterError } from '../../core/errors.ts';
import { type ByteString, byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import { onAbort } from '../../lib/async/wait.ts';
import { fetchAuthors } from '../history/authors.ts';
import { checkCallOptions, createOptionNameCheck } from '../kv/call-options.ts';
import { keyBytes, resolveWatchRange } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { retryTransient } from '../kv/retry-transient.ts';
import { type Freshness, FreshnessTracker } from '../mirror/freshness.ts';
import { type MirrorUpdate, mirror } from '../mirror/mirror.ts';
import type { Author } from '../options/authorship.ts';
import { type DeleteChange, diffListing, type GapFlag, type ListedItemFormat } from '../options/key-changes.ts';
import { type Entry, toEntry } from './entry.ts';

/** Options for `RosterClient.watch`. */
export interface ChangesOptions {
  /** Treat the key as a prefix and watch all keys under it. */
  prefix?: boolean;
  /** Yield the existing keys first, as if they had just been written. */
  initial?: boolean;
  /**
   * The revision to start from, inclusive. By default, the watch yields only changes made after the call. To resume
   * after a restart, pass the revision of the last change seen, since one revision can contain several changes. Rejects
   * with the code Compacted if the revision has been compacted.
   */
  from?: number;
  /** Include each change's author, time and reason. */
  authors?: boolean;
  /** Stops the watch when aborted. */
  signal?: AbortSignal;
  /** Called with the error whenever no endpoint is reachable. The watch keeps retrying. */
  onUnreachable?: (error: RosterError) => void;
  /** Called when the watch becomes stale and when it recovers. */
  onFreshness?: (freshness: Freshness) => void;
}

const checkWatchOptions = createOptionNameCheck<ChangesOptions>({
  prefix: 'call',
  initial: 'call',
  from: 'call',
  authors: 'call',
  signal: 'call',
  onUnreachable: 'call',
  onFreshness: 'call',
});

/** A change to one key. Changes from the same transaction share a revision. */
export type Change = (Entry & GapFlag & { readonly type: 'put' }) | DeleteChange;

/** A running watch. Iterate over it with `for await`. Leaving the loop stops the watch. */
export class Changes implements AsyncIterableIterator<Change> {
  /** Resolves once the start revision is established. No later change will be missed. */
  readonly started: Promise<void>;
  readonly #stop = new AbortController();
  readonly #tracker: FreshnessTracker;
  readonly #changes: AsyncGenerator<Change, void, void>;

  constructor(client: KeyCalls, key: string, options: ChangesOptions = {}) {
    checkWatchOptions('watch', options);
    checkCallOptions(options);
    const { prefix = false, initial = false, from, authors = false, signal, onUnreachable, onFreshness } = options;
    // Defer the callback so that an exception in it cannot propagate into the client's stream.
    this.#tracker = new FreshnessTracker((freshness) => onFreshness && process.nextTick(onFreshness, freshness));
    onAbort(this.#stop.signal, () => this.#tracker.close());
    const updates = mirror(client, resolveWatchRange(key, { prefix }), {
      signal: this.#stop.signal,
      tracker: this.#tracker,
      isFatal: () => true,
      onError: onUnreachable,
      keysOnly: initial ? undefined : 'first',
      // Start from the state just before the first requested change.
      ...(from !== undefined && { revision: Math.max(from - 1, 1) }),
    });
    const stop = () => this.#stop.abort();
    const unsubscribers = [onAbort(signal, stop), onAbort(client.closed, stop)];
    // Start eagerly instead of on the first call to `next`.
    const first = updates.next();
    this.started = first.then(() => {});
    // The error surfaces through the iterator.
    this.started.catch(() => {});
    const changes = streamChanges(first, updates, initial, () => {
      for (const unsubscribe of unsubscribers) unsubscribe();
    });
    this.#changes = authors ? withAuthors(client, changes, this.#stop.signal, onUnreachable) : changes;
  }

  /** Whether the store has recently confirmed that the watch is up to date. */
  get freshness(): Freshness {
    return this.#tracker.freshness;
  }

  /** Waits for the next change. */
  next(): Promise<IteratorResult<Change, void>> {
    return this.#changes.next();
  }

  /** Stops the watch and ends the iteration. */
  return(): Promise<IteratorResult<Change, void>> {
    this.#stop.abort();
    return this.#changes.return();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

async function* withAuthors(
  client: KeyCalls,
  changes: AsyncIterable<Change>,
  signal: AbortSignal,
  onUnreachable: (error: RosterError) => void = () => {},
): AsyncGenerator<Change, void, void> {
  let last: { revision: number; author: Author } | undefined;
  try {
    for await (const change of changes) {
      const { key, revision, type, gap } = change;
      // After a gap, the deletion's revision is unknown, so look up the key's latest change instead.
      const mod_revision = gap && type === 'delete' ? 0 : revision;
      if (last?.revision !== revision || mod_revision === 0) {
        const pairs = [{ key: keyBytes(key), mod_revision }];
        const [author] = await retryTransient(signal, () => fetchAuthors(client, pairs, { signal }), onUnreachable);
        last = { revision, author: author! };
      }
      yield { ...change, author: last.author };
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

const KEY_VALUE_FORMAT: ListedItemFormat<KeyValue, Entry> = {
  getRevision: (kv) => kv.mod_revision,
  toEntry,
  decodeKey: byteStringToUtf8,
};

async function* streamChanges(
  first: Promise<IteratorResult<MirrorUpdate, void>>,
  updates: AsyncGenerator<MirrorUpdate, void, void>,
  initial: boolean,
  onEnd: () => void,
): AsyncGenerator<Change, void, void> {
  /** The last known revision of each key. */
  let known: Map<ByteString, number> | undefined;
  try {
    for (let step = await first; !step.done; step = await updates.next()) {
      const { value } = step;
      if (value.kind === 'progress') continue;
      if (value.kind === 'events') {
        for (const { type, kv } of value.events) yield applyEvent(known!, type === EventType.values.DELETE, kv);
      } else if (known === undefined) {
        known = new Map(value.kvs.map(({ key, mod_revision }) => [key, mod_revision]));
        if (initial) for (const kv of value.kvs) yield { type: 'put', gap: false, ...toEntry(kv) };
      } else {
        // After a restore or rebuild, the same revision can hold a different value.
        const listing = { items: value.kvs, revision: value.revision, isReset: value.cause === 'reset' };
        yield* diffListing(known, listing, KEY_VALUE_FORMAT);
      }
    }
  } finally {
    onEnd();
  }
}

function applyEvent(known: Map<ByteString, number>, deleted: boolean, kv: KeyValue): Change {
  if (deleted) known.delete(kv.key);
  else known.set(kv.key, kv.mod_revision);
  if (!deleted) return { type: 'put', gap: false, ...toEntry(kv) };
  return { type: 'delete', gap: false, key: byteStringToUtf8(kv.key), revision: kv.mod_revision };
}
