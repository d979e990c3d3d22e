/** Pauses, resumes and requests rollouts, for rosterctl and the console. */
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
  type Resumption,
  type Waiver,
} from './controls.ts';
import { type GroupProgress, listForcible, summarizeRollouts } from './progress.ts';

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
 * finding has halted is accepted, because it would otherwise halt again at every instance. With `force`, the groups
 * also roll out their current change regardless of how many instances are serving, or have passed with it.
 */
export async function resumeRollouts(store: Store, prefix: ByteText, { force = false } = {}): Promise<void> {
  // Previously lifted halts stay in the list for as long as their records exist.
  const groups = summarizeRollouts(await listEntries(store, SUBSCRIBERS_PREFIX + prefix));
  const writes: Write[] = [{ key: formatPauseKey(prefix), value: undefined }];
  for (const [groupPrefix, own] of groupBy(groups, (group) => group.prefix)) {
    const halts = own.flatMap((group) => group.halts.flatMap(({ record }) => record?.id ?? []));
    const added = force ? own.flatMap(listWaivers) : [];
    if (halts.length + added.length === 0) continue;
    const known = await readResumption(store, groupPrefix);
    const waivers = [...known.waivers, ...added].slice(-WAIVERS_MAX);
    const accepted = [...known.accepted, ...own.flatMap(listAccepted)].slice(-WAIVERS_MAX);
    writes.push(toResumptionWrite(groupPrefix, { ...known, halts, waivers, accepted }));
  }
  await store.commit({ conditions: [], writes });
}

/** Asks the groups that belong to the prefix, or to a part of it, to restart in turn. Resolves with those groups. */
export async function restartGroups(store: Store, prefix: ByteText): Promise<GroupProgress[]> {
  const groups = summarizeRollouts(await listEntries(store, SUBSCRIBERS_PREFIX + prefix)).filter(
    (group) => group.members.length > 0 && group.prefix.startsWith(toText(prefix)),
  );
  const [writes, restart]: [Write[], string] = [[], crypto.randomUUID()];
  for (const groupPrefix of new Set(groups.map((group) => group.prefix)))
    writes.push(toResumptionWrite(groupPrefix, { ...(await readResumption(store, groupPrefix)), restart }));
  if (writes.length > 0) await store.commit({ conditions: [], writes });
  return groups;
}

async function readResumption(store: Store, prefix: string): Promise<Resumption> {
  return parseResumption(toText((await store.get([encodeUtf8(formatResumeKey(prefix))])).entries[0]?.value));
}

const toResumptionWrite = (prefix: string, resumption: Resumption): Write => ({
  key: encodeUtf8(formatResumeKey(prefix)),
  value: encodeUtf8(formatResumption(resumption)),
});

const listWaivers = (progress: GroupProgress): Waiver[] =>
  listForcible(progress).map((change) => ({ group: progress.group, change }));

const listAccepted = ({ group, halts }: GroupProgress): Waiver[] =>
  halts.flatMap(({ isFinding, record }) => (isFinding && record ? { group, change: record.change } : []));
