/** Pauses and resumes rollouts, for rosterctl and the console. */
import { type ByteText, decodeUtf8, encodeUtf8 } from '../byte-text.ts';
import { groupBy } from '../grouping.ts';
import { formatPauseKey } from '../releases/key-layout.ts';
import { SUBSCRIBERS_PREFIX } from '../releases/prefixes.ts';
import { listEntries, type Store, type Write } from '../store.ts';
import {
  formatPause,
  formatResumeKey,
  formatResumption,
  type Pause,
  parsePause,
  parseResumption,
  type Waiver,
} from './controls.ts';
import { type GroupProgress, summarizeRollouts } from './progress.ts';

/** Per prefix. A waiver is needed only until its change has been rolled out. */
const WAIVERS_MAX = 16;

const toText = (bytes: ByteText | undefined): string => decodeUtf8(bytes ?? '') ?? '';

export async function readPause(store: Store, prefix: ByteText): Promise<Pause | undefined> {
  const [entry] = (await store.get([formatPauseKey(prefix)])).entries;
  return entry && parsePause(toText(prefix), toText(entry.value));
}

export async function pauseRollouts(store: Store, prefix: ByteText, by: string): Promise<void> {
  await store.commit({ conditions: [], writes: [{ key: formatPauseKey(prefix), value: encodeUtf8(formatPause(by)) }] });
}

/**
 * Ends the prefix's pause and lifts the halts of the groups that belong to it, in one transaction. A change that a
 * finding has halted is accepted, because it would otherwise halt again at every instance. With `force`, the blocked
 * groups also roll out their current change regardless of how many instances are serving.
 */
export async function resumeRollouts(store: Store, prefix: ByteText, { force = false } = {}): Promise<void> {
  // Previously lifted halts stay in the list for as long as their records exist.
  const groups = summarizeRollouts(await listEntries(store, SUBSCRIBERS_PREFIX + prefix));
  const writes: Write[] = [{ key: formatPauseKey(prefix), value: undefined }];
  for (const [groupPrefix, own] of groupBy(groups, (group) => group.prefix)) {
    const halts = own.flatMap((group) => group.halts.flatMap(({ record }) => record?.id ?? []));
    const added = force ? own.flatMap(listWaivers) : [];
    if (halts.length + added.length === 0) continue;
    const key = encodeUtf8(formatResumeKey(groupPrefix));
    const known = parseResumption(toText((await store.get([key])).entries[0]?.value));
    const waivers = [...known.waivers, ...added].slice(-WAIVERS_MAX);
    const accepted = [...known.accepted, ...own.flatMap(listAccepted)].slice(-WAIVERS_MAX);
    writes.push({ key, value: encodeUtf8(formatResumption({ halts, waivers, accepted })) });
  }
  await store.commit({ conditions: [], writes });
}

const listWaivers = ({ group, blocked }: GroupProgress) => blocked.map((change) => ({ group, change }));

const listAccepted = ({ group, halts }: GroupProgress): Waiver[] =>
  halts.flatMap(({ isFinding, record }) => (isFinding && record ? { group, change: record.change } : []));
