/** Decides what a publication changes, from the keys as they are and the release that everyone runs. */
import type { KeyValue } from '../../client/index.ts';
import { type ByteString, bytesEqual } from '../../core/util/bytes.ts';
import type { Configuration } from '../../model/releases/publication.ts';
import type { ReleaseRecord } from '../../model/releases/release.ts';
import { drifted, wayTo } from '../../model/releases/released-values.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { shownKey } from '../state/change-text.ts';
import { type Change, changeOf } from '../state/changes.ts';
import type { Conflict } from '../apply/conflicts.ts';
import type { Edits } from './edits.ts';
import { overlapping } from './publication.ts';
import { configurationOf, findRelease, lastStoredRelease, pairsIn, pairsOf, rebuildRecord } from './releases.ts';

export interface Situation {
  readonly configuration: Configuration;
  readonly pairs: ReadonlyMap<ByteString, KeyValue>;
  /** The release that everyone runs. Undefined if there is none yet, or its record is damaged or missing. */
  readonly current: ReleaseRecord | undefined;
  /** Whether a record is invalid or missing, which a new release repairs. */
  readonly isDamaged: boolean;
}

export interface ReleasePlan {
  readonly changes: readonly Change[];
  readonly conflicts: readonly Conflict[];
  /** Keys that were changed without a release, and become part of this one. */
  readonly drifted: readonly ByteString[];
}

export async function situationOf(context: Context, prefix: ByteString): Promise<Situation> {
  const read = await configurationOf(context, prefix);
  if (read.record === undefined) {
    const other = await overlapping(context, prefix);
    if (other !== undefined) throw overlap(prefix, other);
  }
  // A record that was deleted or set back would make the next release overwrite a stored one.
  const isBehind = (await lastStoredRelease(context, prefix, read.revision)) > (read.record?.last ?? 0);
  const record = isBehind ? await rebuildRecord(context, prefix, read.revision) : read.record;
  const configuration = { ...read, record };
  const pairs = await pairsIn(context, configuration);
  const current = record && (await findRelease(context, prefix, record.release));
  const isDamaged = read.isDamaged || isBehind || (record !== undefined && current === undefined);
  if (isDamaged) {
    const name = shownKey(prefix);
    context.warnOnce(`Warning: the release records of ${name} are damaged, so its state may be shown incorrectly`);
    context.warnOnce(`hint: a new release repairs them: rosterctl config publish ${name} -m WHY`);
  }
  return { configuration, pairs, current, isDamaged };
}

function overlap(prefix: ByteString, other: ByteString): CommandError {
  const failure = new CommandError(`${shownKey(other)} has releases: those of ${shownKey(prefix)} would change them`);
  failure.hint = `publish ${shownKey(other)}, or use prefixes beside each other`;
  return failure;
}

/** Changes some options, or none to release the keys as they are. */
export function edited({ configuration, pairs, current }: Situation, edits: Edits): ReleasePlan {
  const { prefix } = configuration;
  if (pairs.size + edits.size === 0) {
    throw new CommandError(`there are no keys below ${shownKey(prefix)}`, Exit.INVALID_INPUT);
  }
  const changes = Array.from(edits, ([key, value]) => {
    const before = pairs.get(key);
    if (value === undefined && before === undefined) {
      throw new CommandError(`${shownKey(key)} does not exist`, Exit.INVALID_INPUT);
    }
    return changeOf(before, value && { key, value, lease: undefined }) ?? [];
  }).flat();
  const drifted =
    current === undefined ? [] : driftOf({ configuration, pairs, current }).filter((key) => !edits.has(key));
  return { changes: sorted(changes), conflicts: [], drifted };
}

/**
 * Changes what differs between the current release and `target`. With `force`, also what was changed without a release;
 * otherwise that is a conflict.
 */
export function repeated(
  { configuration, pairs, current }: Situation,
  target: ReleaseRecord,
  force: boolean,
): ReleasePlan {
  const { prefix } = configuration;
  const wanted = new Map(pairsOf(target, prefix).map(({ key, value }) => [key, value]));
  const way = wayTo(wanted, releasedBy(current, prefix), presentIn(pairs), { force, isSame });
  const change = (key: ByteString): Change => {
    const value = wanted.get(key);
    return { key, before: pairs.get(key), after: value && { key, value, lease: undefined } };
  };
  return {
    changes: way.changes.map(change),
    conflicts: way.conflicts.map((key) => ({ change: change(key), why: 'was changed without a release' })),
    drifted: [],
  };
}

/** Keys whose value is not that of the current release. */
export function driftOf({ configuration, pairs, current }: Omit<Situation, 'isDamaged'>): ByteString[] {
  if (current === undefined) return [];
  return drifted(releasedBy(current, configuration.prefix), presentIn(pairs), isSame);
}

const releasedBy = (release: ReleaseRecord | undefined, prefix: ByteString): Map<ByteString, Uint8Array> =>
  new Map((release === undefined ? [] : pairsOf(release, prefix)).map(({ key, value }) => [key, value]));

const presentIn = (pairs: Situation['pairs']): Map<ByteString, Uint8Array> =>
  new Map(Array.from(pairs, ([key, { value }]) => [key, value]));

function isSame(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : bytesEqual(a, b);
}

const sorted = (changes: Change[]): Change[] => changes.sort((a, b) => (a.key < b.key ? -1 : 1));
