import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import type { RecoveredLog } from '../../../../core/node/world.ts';
import {
  ConfChange,
  ConfChangeType,
  ConfTransition,
  confAfter,
  confStateOf,
} from '../../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../../core/raft/messages.ts';
import { decode, encode } from '../../../../core/wire/binary.ts';
import { type Entry, EntryType, MemberChange } from '../../../../core/wire/stored.ts';
import { forcedEntries } from '../../../../server/member/start/force-new-cluster.ts';

const { ADD_VOTER, ADD_LEARNER, REMOVE } = ConfChangeType.values;
const NOTHING = new Uint8Array(0);
const normal = (index: number, term: number): Entry => ({ type: EntryType.values.NORMAL, index, term, data: NOTHING });

function conf(index: number, term: number, changes: ConfChange['changes'], transition = 0): Entry {
  const change = { transition: transition as ConfChange['transition'], changes, context: NOTHING };
  return { type: EntryType.values.CONF_CHANGE, index, term, data: encode(ConfChange, change) };
}

function logOf(entries: readonly Entry[], commit: number): RecoveredLog {
  const first = entries[0]!;
  return { hardState: { term: 7, vote: 2n, commit }, prevIndex: first.index - 1, prevTerm: 3, entries };
}

/** Returns the forced entries and the configuration that results from applying all entries. */
function outcome(log: RecoveredLog, index: number, before: ConfState, self: bigint) {
  const forced = forcedEntries(log, { index, conf: before }, self);
  if (forced === undefined || forced instanceof RosterError) throw forced ?? new Error('nothing to force');
  const all = [...log.entries, ...forced.entries].filter((entry) => entry.index > index);
  const after = all.reduce(
    (now, entry) => (entry.type === EntryType.values.CONF_CHANGE ? confAfter(now, entry) : now),
    before,
  );
  return { forced, after };
}

describe('forcedEntries()', () => {
  it('removes all other members after the last log entry, and marks all entries as committed', () => {
    const log = logOf([normal(11, 5), normal(12, 6), normal(13, 7)], 11);
    const { forced, after } = outcome(log, 11, confStateOf([1n, 2n, 3n]), 2n);
    expect(after).toEqual(confStateOf([2n]));
    expect(forced.removed).toEqual([1n, 3n]);
    expect(forced.entries.map(({ index, term }) => [index, term])).toEqual([
      [14, 7],
      [15, 7],
    ]);
    expect(forced.hardState).toEqual({ term: 7, vote: 2n, commit: 15 });
    const contexts = forced.entries.map((entry) => decode(MemberChange, decode(ConfChange, entry.data).context));
    expect(contexts.map(({ remove }) => remove)).toEqual([1n, 3n]);
  });

  it('also removes members added by unapplied or uncommitted entries', () => {
    const log = logOf(
      [normal(1, 7), conf(2, 7, [{ type: ADD_VOTER, node: 4n }]), conf(3, 7, [{ type: ADD_LEARNER, node: 5n }])],
      1,
    );
    const { forced, after } = outcome(log, 1, confStateOf([1n, 2n]), 1n);
    expect(after).toEqual(confStateOf([1n]));
    expect(forced.removed).toEqual([2n, 4n, 5n]);
    // Entries that have already been applied are not counted again.
    const applied = outcome(log, 3, { ...confStateOf([1n, 2n, 4n]), learners: [5n] }, 1n);
    expect(applied.forced.removed).toEqual([2n, 4n, 5n]);
  });

  it('leaves a joint configuration first', () => {
    const changes = [
      { type: REMOVE, node: 2n },
      { type: ADD_VOTER, node: 4n },
    ];
    const log = logOf([conf(1, 7, changes, ConfTransition.values.JOINT)], 1);
    const { forced, after } = outcome(log, 0, confStateOf([1n, 2n, 3n]), 1n);
    expect(after).toEqual(confStateOf([1n]));
    expect(forced.removed).toEqual([3n, 4n]);
  });

  it('promotes a learner to voter', () => {
    const { after } = outcome(logOf([normal(1, 1)], 1), 1, { ...confStateOf([1n]), learners: [2n] }, 2n);
    expect(after).toEqual(confStateOf([2n]));
  });

  it('works for an initial member whose log is still empty', () => {
    const log: RecoveredLog = { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] };
    const { forced } = outcome(log, 0, confStateOf([1n, 2n]), 1n);
    expect({ term: forced.entries[0]!.term, hardState: forced.hardState }).toEqual({
      term: 1,
      hardState: { term: 1, vote: 0n, commit: 1 },
    });
  });

  it('returns nothing for a sole voter, so it is idempotent', () => {
    const log = logOf([normal(1, 7)], 1);
    expect(forcedEntries(log, { index: 1, conf: confStateOf([2n]) }, 2n)).toBeUndefined();
    const { forced } = outcome(log, 1, confStateOf([1n, 2n]), 2n);
    const again = { ...log, hardState: forced.hardState, entries: [...log.entries, ...forced.entries] };
    expect(forcedEntries(again, { index: 1, conf: confStateOf([1n, 2n]) }, 2n)).toBeUndefined();
  });

  it('fails for a node that is not a member', () => {
    const log = logOf([normal(1, 7)], 1);
    expect(forcedEntries(log, { index: 1, conf: confStateOf([1n, 3n]) }, 2n)).toBeInstanceOf(RosterError);
    expect(forcedEntries(log, { index: 1, conf: confStateOf([]) }, 2n)).toBeInstanceOf(RosterError);
  });
});
