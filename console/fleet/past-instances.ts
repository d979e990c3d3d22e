/** Reads a service as it was at an earlier revision. */
import { InvalidRecord } from '../../model/invalid-record.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { parseInstanceRecord } from '../../model/services/layout.ts';
import { fromText, toLossyText } from '../store/bytes.ts';
import { type Pair, readKey, readPrefix } from '../store/keys.ts';
import { roots } from './services.ts';

/** Returns the keys of the instances that received traffic at `revision`, optionally limited to the instance `id`. */
export async function readHealthyInstancesAt(name: string, revision: number, id?: string): Promise<Pair[]> {
  const pages = await Promise.all(
    roots.peek().map(async (root) => {
      const key = root + fromText(`${name}/${id ?? ''}`);
      const pairs =
        id === undefined
          ? (await readPrefix(key, { revision: String(revision) })).pairs
          : [(await readKey(key, revision)).pair ?? []].flat();
      return pairs.filter((pair) => {
        const record = parseInstanceRecord(toLossyText(pair.key.slice(root.length)), toLossyText(pair.value));
        return !(record instanceof InvalidRecord) && isUsable(record.instance);
      });
    }),
  );
  return pages.flat();
}
