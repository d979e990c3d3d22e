/** Reads the stamps and values that tell whether a halt has ended, or an instance has the current values. */
import type { Stamp } from '../../model/rollouts/change.ts';
import type { HaltSource } from '../../model/rollouts/ended-halts.ts';
import { fromText } from '../store/bytes.ts';
import { readAll, readKey, readPrefix } from '../store/keys.ts';
import { mayRead, mayReadKey } from '../store/permissions.ts';
import { ResponseError } from '../store/session.ts';
import { PAGE_SIZE } from './records.ts';

const LATEST_KEY_QUERY = { limit: '1', keys_only: true, sort_target: 'MOD', sort_order: 'DESCEND' };

async function readKeyRange(range: string, revision: number) {
  const { pair } = await readKey(fromText(range), revision);
  return { pairs: pair === undefined ? [] : [pair], count: Number(pair !== undefined) };
}

const isPrefix = (range: string): boolean => range.endsWith('/');

export const haltSource: HaltSource = {
  readValue: async (key) => (mayReadKey(key) ? (await readKey(key)).pair?.value : undefined),
  async readStamps(ranges) {
    const stamps: [string, Stamp][] = [];
    for (const range of ranges.filter((each) => (isPrefix(each) ? mayRead : mayReadKey)(fromText(each)))) {
      const { pairs, count } = await (isPrefix(range)
        ? readPrefix(fromText(range), LATEST_KEY_QUERY)
        : readKeyRange(range, 0));
      stamps.push([range, [pairs[0]?.modRevision ?? 0, count]]);
    }
    return Object.fromEntries(stamps);
  },
  async readRange(range, at) {
    try {
      return (await (isPrefix(range) ? readAll(fromText(range), PAGE_SIZE, { at }) : readKeyRange(range, at))).pairs;
    } catch (error) {
      if (error instanceof ResponseError && /compacted|future revision/.test(error.message)) return undefined;
      throw error;
    }
  },
};
