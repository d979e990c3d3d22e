import type { ByteString } from '../../../core/util/bytes.ts';
import { SUBSCRIBERS_PREFIX } from '../../../model/releases/report.ts';
import type { StoreEntry, StoreListOptions } from '../../../model/store.ts';
import { ReadableStore } from '../../queries/readable-store.ts';

/**
 * Caches the listing of the prefix that reports and rollout records share. This halves the load and ensures that both
 * come from the same revision.
 */
export class ListingCache extends ReadableStore {
  #lastListing: { readonly prefix: ByteString; readonly pages: StoreEntry[][] } | undefined;

  override async *list(prefix: ByteString, options?: StoreListOptions): AsyncGenerator<StoreEntry[], void> {
    if (options !== undefined || !prefix.startsWith(SUBSCRIBERS_PREFIX)) return yield* super.list(prefix, options);
    if (this.#lastListing?.prefix !== prefix) {
      const pages: StoreEntry[][] = [];
      for await (const page of super.list(prefix)) pages.push(page);
      this.#lastListing = { prefix, pages };
    }
    yield* this.#lastListing.pages;
  }
}
