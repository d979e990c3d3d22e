/** Determines which stored halts have ended. Instances delete ended halts, but there may be no instance running. */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import type { Entry } from '../store.ts';
import { type Change, matchesStamps, type Stamps } from './change.ts';
import { type GroupProgress, withoutResumedHalts } from './progress.ts';
import { formatResumeKey, parseResumedHalts } from './records.ts';

export interface RangeSource {
  /** The current stamps. Omits the ranges that cannot be read. */
  readStamps(ranges: readonly string[]): Promise<Stamps>;
  /** Revision 0 means the current revision. Resolves with undefined if the store no longer has the revision. */
  readRange(range: string, revision: number): Promise<readonly Pick<Entry, 'key' | 'value'>[] | undefined>;
}

export interface HaltSource extends RangeSource {
  /** Resolves with undefined if the key is missing or cannot be read. */
  readValue(key: ByteText): Promise<ByteText | undefined>;
}

/** Omits the halts that were resumed or replaced by a newer change. */
export async function withoutEndedHalts(source: HaltSource, group: GroupProgress): Promise<GroupProgress> {
  if (group.halts.length === 0) return group;
  const resumed = parseResumedHalts((await source.readValue(encodeUtf8(formatResumeKey(group.prefix)))) ?? '');
  const halts = [];
  for (const halt of withoutResumedHalts(group, resumed).halts) {
    if (halt.record === undefined || !(await hasNewerValues(source, halt.record.change))) halts.push(halt);
  }
  return { ...group, halts };
}

/** Rewriting the same values does not count, unless the history needed to compare them is gone. */
export async function hasNewerValues(source: RangeSource, { stamps, revision }: Change): Promise<boolean> {
  for (const [range, stamp] of Object.entries(await source.readStamps(Object.keys(stamps)))) {
    if (matchesStamps({ [range]: stamp }, stamps)) continue;
    const previous = await source.readRange(range, revision);
    const current = previous && (await source.readRange(range, 0));
    if (previous === undefined || current?.length !== previous.length) return true;
    if (current.some(({ key, value }, index) => key !== previous[index]?.key || value !== previous[index]?.value))
      return true;
  }
  return false;
}
