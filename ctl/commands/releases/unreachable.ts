/** Finds the instances that a configuration's reports omit, because they have lost the store and stopped reporting. */
import { type ByteString, byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import { EVERY_SERVICE } from '../../../model/fleet/node-record.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import type { GroupProgress } from '../../../model/rollouts/progress.ts';
import { parseReads, READS_PREFIX } from '../../../model/services/reads.ts';
import { listEntries, readIfPermitted } from '../../../model/store.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { ReadableStore } from '../../queries/readable-store.ts';
import { formatNameList } from '../services/format.ts';
import { readFleet, readSources, warnPermissionDenied } from '../services/read-fleet.ts';

/** Instance IDs. */
export interface UnreachableInstances {
  /** A reader reports that it holds them, or a renderer that may hold them is unreachable too. */
  readonly held: readonly string[];
  readonly expired: readonly string[];
  /** Registered, but not reporting under their ID. They may report under another name. */
  readonly silent: readonly string[];
}

/** What is known about the instances that read keys under `prefixes`. */
export interface Readership {
  readonly prefixes: readonly ByteString[];
  readonly subscribers: readonly Subscriber[];
  readonly groups: readonly GroupProgress[];
}

export async function readUnreachable(context: Context, readership: Readership): Promise<UnreachableInstances> {
  const { subscribers, groups } = readership;
  const [held, expired, silent]: [string[], string[], string[]] = [[], [], []];
  const names = await findServices(context, readership);
  if (names.size === 0) return { held, expired, silent };
  const { services, nodes } = await readFleet(context, {
    services: [...names],
    required: [],
    optional: ['instances', 'markers', 'nodes'],
  });
  const members = groups.flatMap((group) => group.members.map(({ instance }) => instance));
  const reporting = new Set([...subscribers.map(({ name }) => name), ...members]);
  const unreachableUses = new Set(
    nodes.flatMap(({ processes }) => processes.flatMap(({ state, uses }) => (state === 'alive' ? [] : uses))),
  );
  for (const { name, id, state } of services.flatMap(({ instances }) => instances)) {
    if (reporting.has(id)) continue;
    const isUnknown = unreachableUses.has(name) || unreachableUses.has(EVERY_SERVICE);
    if (state === 'held' || (state === 'expired' && isUnknown)) held.push(id);
    else (state === 'expired' ? expired : silent).push(id);
  }
  return { held, expired, silent };
}

/** Only node records outlive a lost instance. The other sources cover applications and older agents. */
async function findServices(context: Context, { prefixes, subscribers, groups }: Readership): Promise<Set<string>> {
  const overlaps = (keys: readonly string[]): boolean =>
    keys
      .map(utf8ToByteString)
      .some((key) =>
        prefixes.some((prefix) => key.startsWith(prefix) || (key.endsWith('/') && prefix.startsWith(key))),
      );
  const { records, deniedPrefixes } = await readSources(context, { required: [], optional: ['nodes'] });
  if (deniedPrefixes.length > 0 && groups.length > 0) warnPermissionDenied(context, deniedPrefixes);
  const store = new ReadableStore(context);
  const declared = (await readIfPermitted(store, listEntries(store, READS_PREFIX))) ?? [];
  return new Set([
    ...records.flatMap((part) => {
      if (part.kind !== 'process' || part.record instanceof InvalidRecord) return [];
      return Object.entries(part.record.reads ?? {}).flatMap(([service, keys]) => (overlaps(keys) ? service : []));
    }),
    ...declared.flatMap(({ key, value }) => {
      const record = parseReads(byteStringToUtf8(key), byteStringToUtf8(value));
      return record !== undefined && overlaps(record.keys) ? record.service : [];
    }),
    ...subscribers.flatMap(({ reporters }) => reporters.flatMap(({ service }) => service ?? [])),
  ]);
}

const FORGET_HINT = '  If they are gone, an operator can run rosterctl service forget NAME ID.';

export function warnHeld(context: Context, held: readonly string[]): void {
  if (held.length === 0) return;
  const names = sanitizeForTerminal(formatNameList(held));
  context.warnOnce(
    `Warning: these instances are unreachable, but may be held and get traffic:\n  ${names}\n${FORGET_HINT}`,
  );
}

export function warnLost(context: Context, lost: readonly string[]): void {
  if (lost.length === 0) return;
  const names = sanitizeForTerminal(formatNameList(lost));
  context.warn(`Warning: these instances stopped reporting, and may run the previous values:\n  ${names}`);
}
