import { isDenial } from '../../client/kv/denial.ts';
import { ClientStore } from '../../client/kv/model-store.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import type { StoreEntry, StoreListOptions } from '../../model/store.ts';
import type { Context } from '../context/context.ts';
import { listReadablePrefixes } from './own-permissions.ts';

/** Lists the readable part of a prefix. Fails only if no part is readable. */
export class ReadableStore extends ClientStore {
  /** Prefixes that were only partially listed. */
  readonly partialPrefixes = new Set<ByteString>();
  readonly #context: Context;

  constructor(context: Context) {
    super(context.client, context.call);
    this.#context = context;
  }

  override async *list(prefix: ByteString, options?: StoreListOptions): AsyncGenerator<StoreEntry[], void> {
    try {
      yield* super.list(prefix, options);
    } catch (error) {
      const parts = isDenial(error) ? await listReadablePrefixes(this.#context, prefix) : [];
      if (parts.length === 0) throw error;
      this.partialPrefixes.add(prefix);
      for (const part of parts) yield* super.list(part, options);
    }
  }
}
