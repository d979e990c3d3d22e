/** Paginated listing of the keys under a prefix, at a single revision. */
import { conflictingOptionsError } from '../kv/call-options.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import type { PageOptions } from '../kv/pages.ts';
import type { Entry } from './entry.ts';
import { buildEntries, type EntryOptions, resolveRevisionAt } from './history.ts';

/** Options for `RosterClient.list`. */
export type ListOptions = Omit<PageOptions, 'keysOnly'> & EntryOptions;

/** The part of a listing that one request returned. */
export interface Page {
  /** The page's entries, in key order. */
  readonly entries: readonly Entry[];
  /** The store revision at which every page is read. A watch can resume after it. */
  readonly revision: number;
}

/** Iterating with `for await` fetches one page at a time and yields the entries in key order. */
export class Listing implements AsyncIterable<Entry> {
  readonly #client: KeyCalls;
  readonly #prefix: string;
  readonly #options: ListOptions;

  constructor(client: KeyCalls, prefix: string, options: ListOptions) {
    this.#client = client;
    this.#prefix = prefix;
    this.#options = options;
  }

  /**
   * Yields one page per request. Rejects with the code Compacted if the revision is compacted mid-listing. Restart the
   * listing in that case.
   */
  async *pages(): AsyncGenerator<Page, void, void> {
    const { at, authors = false, ...options } = this.#options;
    if (at !== undefined) {
      if (options.revision) throw conflictingOptionsError('at', 'revision');
      options.revision = await resolveRevisionAt(this.#client, at, options);
    }
    for await (const { kvs, revision } of this.#client.pages(this.#prefix, options)) {
      yield { entries: await buildEntries(authors, this.#client, kvs, options), revision };
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Entry, void, void> {
    for await (const { entries } of this.pages()) yield* entries;
  }

  /** Fetches all pages and returns their entries in key order. */
  async toArray(): Promise<Entry[]> {
    const all: Entry[] = [];
    for await (const { entries } of this.pages()) for (const entry of entries) all.push(entry);
    return all;
  }
}
