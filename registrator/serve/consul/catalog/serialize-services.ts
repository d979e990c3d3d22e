/** Encodes the tags of all services, recomputing only the services that have changed since the previous response. */
import type { Pacer } from '../../http/pacer.ts';
import type { EntrySelector } from '../filter/filter.ts';
import { type EncodedResponse, type IndexedTags, inBatches } from './serialize.ts';

/** The approximate memory that one summary takes, apart from its text. */
const SUMMARY_BYTES = 150;

export interface ServicesResult {
  readonly names: readonly string[];
  /** Must change whenever the service's rows may have. */
  readIndex(name: string): number;
  /** Returns the rows to which `?filter` applies. */
  readRows(name: string): Iterable<{ readonly ServiceTags: readonly string[] }>;
}

export async function serializeServices(
  { names, readIndex, readRows }: ServicesResult,
  select: EntrySelector,
  isPretty: boolean,
  pacer: Pacer,
  previous: EncodedResponse | undefined,
): Promise<EncodedResponse> {
  const summarize = async (name: string): Promise<IndexedTags> => {
    const index = readIndex(name);
    let tags: Set<string> | undefined;
    for (const batch of inBatches(readRows(name))) {
      if (pacer.isSliceExhausted) await pacer.waitForTurn();
      for (const { ServiceTags } of select(batch)) {
        tags ??= new Set();
        for (const tag of ServiceTags) tags.add(tag);
      }
    }
    return { index, tags: tags && [...tags] };
  };
  const summaries = new Map<string, IndexedTags>();
  for (const name of names.toSorted()) {
    const known = previous?.summaries?.get(name);
    summaries.set(name, known?.index === readIndex(name) ? known : await summarize(name));
  }
  // `JSON.stringify` omits the services without rows.
  const services = Object.fromEntries(Array.from(summaries, ([name, { tags }]) => [name, tags]));
  const body = Buffer.from(`${JSON.stringify(services, null, isPretty ? 4 : undefined)}\n`);
  return { body, byteLength: body.length + summaries.size * SUMMARY_BYTES, summaries };
}
