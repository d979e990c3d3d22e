/** What agents report beside the services (`model/`): node records, hold markers, failures, and the keys that services read. */

import { computed } from '@preact/signals';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import { isString, objectOf } from '../../model/json.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { MARKERS_PREFIX } from '../../model/services/hold-marker.ts';
import { READS_PREFIX } from '../../model/services/reads.ts';
import { type Bytes, fromText, toText } from '../store/bytes.ts';
import { Mirror } from '../store/mirror.ts';
import { shared } from '../store/shared.ts';

/** Pairs that one request reads. */
export const PAGE = 2000;
const FAILURES = fromText(FAILURES_PREFIX);
const READS = fromText(READS_PREFIX);

export const failures = new Mirror(PAGE);
export const markers = new Mirror(PAGE);
export const nodeRecords = new Mirror(PAGE);
export const reads = new Mirror(PAGE);

export const followRecords = shared(() => {
  const stops = [
    failures.followReadable([FAILURES]),
    markers.followReadable([MARKERS_PREFIX]),
    nodeRecords.follow([NODES_PREFIX]),
    reads.followReadable([READS]),
  ];
  return () => {
    for (const stop of stops) stop();
  };
});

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
