/** Which keys each service reads. The first screen does not need this, so it is kept out of records.ts. */
import { computed } from '@preact/signals';
import { isString, objectOf } from '../../model/json.ts';
import { type Bytes, toText } from '../store/bytes.ts';
import { READS, reads } from './records.ts';

/** The name of a service and of one of its instances, or of a program: `<name>/<id>` below `root`. */
function placeOf(root: Bytes, key: Bytes): { readonly name: string; readonly id: string } | undefined {
  const rest = toText(key.slice(root.length));
  const slash = rest?.lastIndexOf('/') ?? -1;
  return rest === undefined || slash <= 0 ? undefined : { name: rest.slice(0, slash), id: rest.slice(slash + 1) };
}

/** The keys that the instances of a service say they read, by the name of the service; with a slash at the end, all below. */
export const keysRead = computed(() => {
  const found = new Map<string, readonly string[]>();
  for (const pair of reads.pairs.value.values()) {
    const name = placeOf(READS, pair.key)?.name;
    const { keys } = objectOf(toText(pair.value) ?? '');
    if (name === undefined || !Array.isArray(keys)) continue;
    found.set(name, [...new Set([...(found.get(name) ?? []), ...keys.filter(isString)])]);
  }
  return found;
});
