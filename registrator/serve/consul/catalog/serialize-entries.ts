/**
 * Encodes a service's instances, copying unchanged rows from the previous response to the same query. Instances and
 * nodes are immutable, so a row is unchanged if both are the same objects.
 */
import type { ConsulEntry } from '../../../../model/fleet/consul-entries.ts';
import type { Pacer } from '../../http/pacer.ts';
import type { EntrySelector } from '../filter/filter.ts';
import { BATCH_ROWS, type EncodedResponse } from './serialize.ts';

/** The approximate memory that locating one row takes. */
const ROW_INDEX_BYTES = 56;
const NO_ROW = Buffer.alloc(0);
const [OPEN_BRACKET, COMMA] = Buffer.from('[,');

export interface EntryResult {
  readonly entries: readonly ConsulEntry[];
  /** Must depend only on the entry and the query's parameters. Returns undefined to omit the entry. */
  toRow(entry: ConsulEntry): object | undefined;
}

export async function serializeEntries(
  { entries, toRow }: EntryResult,
  select: EntrySelector,
  isPretty: boolean,
  pacer: Pacer,
  previous: EncodedResponse | undefined,
): Promise<EncodedResponse> {
  const [indent, end] = isPretty ? [4, '\n]'] : [undefined, ']'];
  const encode = (row: object): Buffer => Buffer.from(JSON.stringify([row], null, indent).slice(0, -end.length));
  const findEncoded = indexRows(previous);
  const encoded: Buffer[] = [];
  for (let start = 0; start < entries.length; start += BATCH_ROWS) {
    if (pacer.isSliceExhausted) await pacer.waitForTurn();
    const positions = new Map<object, number>();
    for (const entry of entries.slice(start, start + BATCH_ROWS)) {
      const known = findEncoded(entry);
      const row = known === undefined ? toRow(entry) : undefined;
      if (row !== undefined) positions.set(row, encoded.length);
      encoded.push(known ?? NO_ROW);
    }
    for (const row of select([...positions.keys()])) encoded[positions.get(row)!] = encode(row);
  }
  const { body, offsets } = joinRows(encoded, end);
  return { body, byteLength: body.length + entries.length * ROW_INDEX_BYTES, rows: { entries, offsets } };
}

function indexRows(response: EncodedResponse | undefined): (entry: ConsulEntry) => Buffer | undefined {
  if (response?.rows === undefined) return () => undefined;
  const { entries, offsets } = response.rows;
  const positions = new Map<ConsulEntry['instance'], number>();
  for (const [at, { instance }] of entries.entries()) positions.set(instance, at);
  return ({ instance, node }) => {
    const at = positions.get(instance);
    if (at === undefined || entries[at]!.node !== node) return undefined;
    return response.body.subarray(offsets[at], offsets[at + 1]);
  };
}

function joinRows(rows: readonly Buffer[], end: string): { body: Buffer; offsets: Uint32Array } {
  const offsets = new Uint32Array(rows.length + 1);
  for (const [at, { length }] of rows.entries()) offsets[at + 1] = offsets[at]! + length;
  const length = offsets.at(-1)!;
  const body = Buffer.concat([...rows, Buffer.from(length === 0 ? '[]\n' : `${end}\n`)]);
  for (const offset of offsets) if (offset < length) body[offset] = offset === 0 ? OPEN_BRACKET! : COMMA!;
  return { body, offsets };
}
