/** Counts the rollout groups that need an operator. Reads no member records or other reports. */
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
import { type GroupProgress, summarizeRollouts } from '../../../model/rollouts/progress.ts';
import { parseRecordKey, SECTIONS } from '../../../model/rollouts/records.ts';

/** Number of keys to scan before yielding to other requests. */
const KEYS_PER_SLICE = 2_000;
/** Larger ranges are not compared, so their halt is counted until an instance removes the record. */
export const RANGE_KEYS_MAX = 10_000;
const RANGE_BYTES_MAX = 8 * 1024 * 1024;

type Store = Pick<MvccStore, 'keys' | 'range'>;

export interface RolloutCounts {
  halted: number;
  blocked: number;
  crashing: number;
}

/** A group can have a problem only if it has a key in one of these. */
const PROBLEM_SECTIONS = [SECTIONS.halts, SECTIONS.turns, SECTIONS.blocked, SECTIONS.crashes];

/** `getStore` is called for each read, because a snapshot can replace the store. */
export async function countRolloutProblems(getStore: () => Store): Promise<RolloutCounts> {
  const groups = await findTroubledGroups(getStore);
  const count = (field: 'halts' | 'blocked' | 'crashes'): number =>
    groups.filter((each) => each[field].length > 0).length;
  return { halted: count('halts'), blocked: count('blocked'), crashing: count('crashes') };
}

/** Returns the groups that may have a problem, without their members and their ended halts. */
export async function findTroubledGroups(getStore: () => Store): Promise<GroupProgress[]> {
  const source = createSource(getStore);
  const groups: GroupProgress[] = [];
  for (const directory of await findCandidates(getStore)) {
    // Read these synchronously, so that a rollout turn that ends between reads does not look abandoned.
    const records = [...PROBLEM_SECTIONS, SECTIONS.alive].map((name) => readRange(getStore(), directory + name));
    if (records.includes(undefined)) continue;
    for (const group of summarizeRollouts(records.flatMap((entries) => entries ?? [])))
      groups.push(await withoutEndedHalts(source, group));
    await nextTurn();
  }
  return groups;
}

/** Returns the groups' directories. */
async function findCandidates(getStore: () => Store): Promise<Set<ByteString>> {
  const directories = new Set<ByteString>();
  for (let from: ByteString | undefined = SUBSCRIBERS_PREFIX; from !== undefined; await nextTurn()) {
    const { keys, next } = getStore().keys(from, prefixEnd(SUBSCRIBERS_PREFIX), KEYS_PER_SLICE);
    for (const key of keys) {
      const parent = key.slice(0, key.lastIndexOf('/') + 1);
      const section = PROBLEM_SECTIONS.find((name) => parent.endsWith(`/${name}`));
      if (section !== undefined && parseRecordKey(byteStringToUtf8(key)) !== undefined)
        directories.add(parent.slice(0, -section.length));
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
