/** Tracks which keys each service reads. Kept out of records.ts because the initial bundle does not need it. */
import { computed } from '@preact/signals';
import { isString, parseObjectOrEmpty } from '../../model/json.ts';
import { type Bytes, toText } from '../store/bytes.ts';
import { READS_ROOT, reads } from './records.ts';

/** Parses `<name>/<id>` under `root`: a service name, and the ID of an instance or application. */
function parseInstanceKey(root: Bytes, key: Bytes): { readonly name: string; readonly id: string } | undefined {
  const rest = toText(key.slice(root.length));
  const slash = rest?.lastIndexOf('/') ?? -1;
  return rest === undefined || slash <= 0 ? undefined : { name: rest.slice(0, slash), id: rest.slice(slash + 1) };
}

/**
 * The keys that each service's instances report reading, keyed by service name. A trailing slash means all keys under
 * that prefix.
 */
export const keysRead = computed(() => {
  const found = new Map<string, readonly string[]>();
  for (const pair of reads.pairs.value.values()) {
    const name = parseInstanceKey(READS_ROOT, pair.key)?.name;
    const { keys } = parseObjectOrEmpty(toText(pair.value) ?? '');
    if (name === undefined || !Array.isArray(keys)) continue;
    found.set(name, [...new Set([...(found.get(name) ?? []), ...keys.filter(isString)])]);
  }
  return found;
});
