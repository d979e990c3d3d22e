/** Filters and encodes a query result in batches, yielding to the event loop between them. */
import type { ConsulEntry } from '../../../../model/fleet/consul-entries.ts';
import type { Pacer } from '../../http/pacer.ts';
import type { EntrySelector } from '../filter/filter.ts';

export const BATCH_ROWS = 500;

export interface CatalogResult<Row extends object = object> {
  /** The rows to which `?filter` applies. */
  readonly rows: Iterable<Row>;
  /** Builds the response from the selected rows. By default, the response is an array of the rows. */
  assemble?(rows: Row[]): unknown;
}

export interface IndexedTags {
  readonly index: number;
  /** Undefined if the query selects none of the service's instances. */
  readonly tags: readonly string[] | undefined;
}

/** A response, and what the next response to the same query can reuse. */
export interface EncodedResponse {
  readonly body: Buffer;
  /** Includes the memory of the other fields. */
  readonly byteLength: number;
  /** Each entry's row spans two consecutive offsets in the body, and starts with a separator unless it is empty. */
  readonly rows?: { readonly entries: readonly ConsulEntry[]; readonly offsets: Uint32Array };
  readonly summaries?: ReadonlyMap<string, IndexedTags>;
}

export async function serialize(
  result: CatalogResult,
  select: EntrySelector,
  isPretty: boolean,
  pacer: Pacer,
): Promise<Buffer> {
  const [indent, end] = isPretty ? [4, '\n]'] : [undefined, ']'];
  const selected: object[] = [];
  const chunks: Buffer[] = [];
  for (const batch of inBatches(result.rows)) {
    if (pacer.isSliceExhausted) await pacer.waitForTurn();
    const rows = select(batch);
    if (result.assemble) selected.push(...rows);
    else if (rows.length > 0) {
      const items = JSON.stringify(rows, null, indent).slice(1, -end.length);
      chunks.push(Buffer.from(`${chunks.length === 0 ? '[' : ','}${items}`));
    }
  }
  if (chunks.length > 0) return Buffer.concat([...chunks, Buffer.from(`${end}\n`)]);
  return Buffer.from(`${JSON.stringify(result.assemble ? result.assemble(selected) : [], null, indent)}\n`);
}

export function* inBatches<T>(items: Iterable<T>): Iterable<T[]> {
  const batch: T[] = [];
  for (const item of items) if (batch.push(item) === BATCH_ROWS) yield batch.splice(0);
  yield batch;
}
