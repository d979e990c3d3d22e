/** Determines which stored halts have ended. Instances delete ended halts, but there may be no instance running. */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { SUBSCRIBERS_PREFIX } from '../releases/prefixes.ts';
import { listEntries, type Store, type StoreEntry } from '../store.ts';
import { matchesStamps, type RolloutChange, type Stamps } from './change.ts';
import { formatResumeKey, parseResumption, type Resumption } from './controls.ts';
import { type GroupProgress, summarizeRollouts, withoutResumedHalts } from './progress.ts';
import type { Crash } from './records.ts';

export interface RangeSource {
  /** The current stamps. Omits the ranges that cannot be read. */
  readStamps(ranges: readonly string[]): Promise<Stamps>;
  /** Revision 0 means the current revision. Resolves with undefined if the store no longer has the revision. */
  readRange(range: string, revision: number): Promise<readonly Pick<StoreEntry, 'key' | 'value'>[] | undefined>;
}

export interface HaltSource extends RangeSource {
  /** Resolves with undefined if the key is missing or cannot be read. */
  readValue(key: ByteText): Promise<ByteText | undefined>;
}

/** Reads the groups that read keys under `prefix`, without their ended halts. */
export async function readRollouts(store: Store, source: HaltSource, prefix: ByteText): Promise<GroupProgress[]> {
  const groups: GroupProgress[] = [];
  for (const group of summarizeRollouts(await listEntries(store, SUBSCRIBERS_PREFIX + prefix)))
    groups.push({
      ...(await withoutEndedHalts(source, group)),
      restart: (await readResumption(source, group)).restart,
    });
  return groups;
}

const formatCrashId = ({ id, change }: Crash): string => `${id}@${change.revision}`;

/** Identifies the halts and crashes that can end, so that {@link keepOpenHalts} can apply the result of a check later. */
export const listHaltIds = (groups: readonly GroupProgress[]): string[] =>
  groups.flatMap(({ halts, crashes }) => [
    ...halts.flatMap(({ record }) => record?.id ?? []),
    ...crashes.map(formatCrashId),
  ]);

export const keepOpenHalts = (group: GroupProgress, open: ReadonlySet<string>): GroupProgress => ({
  ...group,
  halts: group.halts.filter(({ record }) => record === undefined || open.has(record.id)),
  crashes: group.crashes.filter((crash) => open.has(formatCrashId(crash))),
});

const readResumption = async (source: HaltSource, { prefix }: GroupProgress): Promise<Resumption> =>
  parseResumption((await source.readValue(encodeUtf8(formatResumeKey(prefix)))) ?? '');

/** Omits the halts that were resumed or whose values have been replaced, and the crashes that precede the last write. */
export async function withoutEndedHalts(source: HaltSource, group: GroupProgress): Promise<GroupProgress> {
  if (group.halts.length + group.crashes.length === 0) return group;
  const resumption = await readResumption(source, group);
  const halts = [];
  for (const halt of withoutResumedHalts(group, resumption.halts).halts) {
    if (halt.record === undefined || !(await hasNewerValues(source, halt.record.change))) halts.push(halt);
  }
  // Comparing values instead would let a rollback revive the report of an instance that has since recovered.
  const stamps = await source.readStamps([
    ...new Set(group.crashes.flatMap(({ change }) => Object.keys(change.stamps))),
  ]);
  const isCurrent = ({ change }: Crash): boolean => matchesStamps(change.stamps, stamps);
  const crashedEarlier = group.crashes.flatMap((crash) => (isCurrent(crash) ? [] : crash.instance));
  return { ...group, halts, crashes: group.crashes.filter(isCurrent), crashedEarlier };
}

/** Rewriting the same values does not count, unless the history needed to compare them is gone. */
async function hasNewerValues(source: RangeSource, { stamps, revision }: RolloutChange): Promise<boolean> {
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
