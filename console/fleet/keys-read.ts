/** Tracks which keys each service reads. Kept out of records.ts because the initial bundle does not need it. */
import { computed } from '@preact/signals';
import { parseReads } from '../../model/services/reads.ts';
import { toText } from '../store/bytes.ts';
import { reads } from './records.ts';

/**
 * The keys that each service's instances report reading, keyed by service name. A trailing slash means all keys under
 * that prefix.
 */
export const keysRead = computed(() => {
  const found = new Map<string, readonly string[]>();
  for (const pair of reads.pairs.value.values()) {
    const record = parseReads(toText(pair.key) ?? '', toText(pair.value) ?? '');
    if (record === undefined) continue;
    found.set(record.service, [...new Set([...(found.get(record.service) ?? []), ...record.keys])]);
  }
  return found;
});
