/** Counts halted rollouts. Of the subscriber reports, reads only the halt and turn values. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { MvccStore } from '../../../core/mvcc/store.ts';
import {
  type ByteString,
  byteStringToUtf8,
  prefixEnd,
  toByteString,
  utf8ToByteString,
} from '../../../core/util/bytes.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import { SUBSCRIBERS_PREFIX } from '../../../model/releases/report.ts';
import type { Stamp } from '../../../model/rollouts/change.ts';
import { type HaltSource, withoutEndedHalts } from '../../../model/rollouts/ended-halts.ts';
import { summarizeRollouts } from '../../../model/rollouts/progress.ts';
import { parseRecordKey, SECTIONS } from '../../../model/rollouts/records.ts';

/** Number of keys to scan before yielding to other requests. */
const KEYS_PER_SLICE = 2_000;
/** Larger ranges are not compared, so their halt is counted until an instance removes the record. */
export const RANGE_KEYS_MAX = 10_000;
const RANGE_BYTES_MAX = 8 * 1024 * 1024;

type Store = Pick<MvccStore, 'keys' | 'range'>;

/** `getStore` is called for each read, because a snapshot can replace the store. */
export async function countHaltedRollouts(getStore: () => Store): Promise<number> {
  const source = createSource(getStore);
  let count = 0;
  for (const directory of await findCandidates(getStore)) {
    // Read these synchronously, so that a rollout turn that ends between reads does not look abandoned.
    const records = [SECTIONS.halts, SECTIONS.held, SECTIONS.alive].map((name) =>
      readRange(getStore(), directory + name),
    );
    if (records.includes(undefined)) continue;
    for (const group of summarizeRollouts(records.flatMap((entries) => entries ?? []))) {
      if ((await withoutEndedHalts(source, group)).halts.length > 0) count++;
    }
    await nextTurn();
  }
  return count;
}

/** Returns the directories of the groups that have a halt or a turn. */
async function findCandidates(getStore: () => Store): Promise<Set<ByteString>> {
  const directories = new Set<ByteString>();
  for (let from: ByteString | undefined = SUBSCRIBERS_PREFIX; from !== undefined; await nextTurn()) {
    const { keys, next } = getStore().keys(from, prefixEnd(SUBSCRIBERS_PREFIX), KEYS_PER_SLICE);
    for (const key of keys) {
      const at = Math.max(key.lastIndexOf(SECTIONS.halts), key.lastIndexOf(SECTIONS.held));
      if (at > 0 && parseRecordKey(byteStringToUtf8(key)) !== undefined) directories.add(key.slice(0, at));
    }
    from = next;
  }
  return directories;
}

function createSource(getStore: () => Store): HaltSource {
  return {
    readValue: async (key) => readRange(getStore(), key)?.[0]?.value,
    readRange: async (range, revision) => readRange(getStore(), utf8ToByteString(range), revision),
    async readStamps(ranges) {
      const stamps: [string, Stamp][] = [];
      for (const range of ranges) {
        const kvs = readKeyValues(getStore(), utf8ToByteString(range), 0);
        if (kvs) stamps.push([range, [kvs.reduce((max, pair) => Math.max(max, pair.mod_revision), 0), kvs.length]]);
        await nextTurn();
      }
      return Object.fromEntries(stamps);
    },
  };
}

function readRange(store: Store, range: ByteString, revision = 0) {
  return readKeyValues(store, range, revision)?.map(({ key, value, mod_revision: modRevision }) => ({
    key,
    value: toByteString(value),
    modRevision,
  }));
}

/** Returns undefined if the revision is unavailable or the range exceeds the limits. */
function readKeyValues(store: Store, range: ByteString, revision: number): KeyValue[] | undefined {
  const end = range.endsWith('/') ? prefixEnd(range) : '';
  if (end !== '' && store.keys(range, end, RANGE_KEYS_MAX).next !== undefined) return undefined;
  const found = store.range(range, end, { revision, bytesMax: RANGE_BYTES_MAX });
  return typeof found === 'string' || found.tooLarge ? undefined : found.kvs;
}
