import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import type { RecoveredLog } from '../../../../core/node/deps.ts';
import {
  applyConfEntry,
  ConfChange,
  ConfChangeType,
  ConfTransition,
  createConfState,
} from '../../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../../core/raft/messages.ts';
import { decode, encode } from '../../../../core/wire/binary.ts';
import { EntryType, type LogEntry, MemberChange } from '../../../../core/wire/stored.ts';
import { buildForcedEntries } from '../../../../server/member/start/force-new-cluster.ts';

const { ADD_VOTER, ADD_LEARNER, REMOVE } = ConfChangeType.values;
const EMPTY_BYTES = new Uint8Array(0);
const normalEntry = (index: number, term: number): LogEntry => ({
  type: EntryType.values.NORMAL,
  index,
  term,
  data: EMPTY_BYTES,
});

function confChangeEntry(index: number, term: number, changes: ConfChange['changes'], transition = 0): LogEntry {
  const change = { transition: transition as ConfChange['transition'], changes, context: EMPTY_BYTES };
  return { type: EntryType.values.CONF_CHANGE, index, term, data: encode(ConfChange, change) };
}

function createLog(entries: readonly LogEntry[], commit: number): RecoveredLog {
  const first = entries[0]!;
  return { hardState: { term: 7, vote: 2n, commit }, prevIndex: first.index - 1, prevTerm: 3, entries };
}

/** Returns the forced entries and the configuration that results from applying all entries. */
function applyForcedEntries(log: RecoveredLog, index: number, before: ConfState, self: bigint) {
  const forced = buildForcedEntries(log, { index, conf: before }, self);
  if (forced === undefined || forced instanceof RosterError) throw forced ?? new Error('nothing to force');
  const all = [...log.entries, ...forced.entries].filter((entry) => entry.index > index);
  const after = all.reduce(
    (current, entry) => (entry.type === EntryType.values.CONF_CHANGE ? applyConfEntry(current, entry) : current),
    before,
  );
  return { forced, after };
}

describe('buildForcedEntries()', () => {
  it('removes all other members after the last log entry, and marks all entries as committed', () => {
    const log = createLog([normalEntry(11, 5), normalEntry(12, 6), normalEntry(13, 7)], 11);
    const { forced, after } = applyForcedEntries(log, 11, createConfState([1n, 2n, 3n]), 2n);
    expect(after).toEqual(createConfState([2n]));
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
    const log = createLog(
      [
        normalEntry(1, 7),
        confChangeEntry(2, 7, [{ type: ADD_VOTER, node: 4n }]),
        confChangeEntry(3, 7, [{ type: ADD_LEARNER, node: 5n }]),
      ],
      1,
    );
    const { forced, after } = applyForcedEntries(log, 1, createConfState([1n, 2n]), 1n);
    expect(after).toEqual(createConfState([1n]));
    expect(forced.removed).toEqual([2n, 4n, 5n]);
    // Entries that have already been applied are not counted again.
    const applied = applyForcedEntries(log, 3, { ...createConfState([1n, 2n, 4n]), learners: [5n] }, 1n);
    expect(applied.forced.removed).toEqual([2n, 4n, 5n]);
  });

  it('leaves a joint configuration first', () => {
    const changes = [
      { type: REMOVE, node: 2n },
      { type: ADD_VOTER, node: 4n },
    ];
    const log = createLog([confChangeEntry(1, 7, changes, ConfTransition.values.JOINT)], 1);
    const { forced, after } = applyForcedEntries(log, 0, createConfState([1n, 2n, 3n]), 1n);
    expect(after).toEqual(createConfState([1n]));
    expect(forced.removed).toEqual([3n, 4n]);
  });

  it('promotes a learner to voter', () => {
    const { after } = applyForcedEntries(
      createLog([normalEntry(1, 1)], 1),
      1,
      { ...createConfState([1n]), learners: [2n] },
      2n,
    );
    expect(after).toEqual(createConfState([2n]));
  });

  it('works for an initial member whose log is still empty', () => {
    const log: RecoveredLog = { hardState: undefined, prevIndex: 0, prevTerm: 0, entries: [] };
    const { forced } = applyForcedEntries(log, 0, createConfState([1n, 2n]), 1n);
    expect({ term: forced.entries[0]!.term, hardState: forced.hardState }).toEqual({
      term: 1,
      hardState: { term: 1, vote: 0n, commit: 1 },
    });
  });

  it('returns nothing for a sole voter, so it is idempotent', () => {
    const log = createLog([normalEntry(1, 7)], 1);
    expect(buildForcedEntries(log, { index: 1, conf: createConfState([2n]) }, 2n)).toBeUndefined();
    const { forced } = applyForcedEntries(log, 1, createConfState([1n, 2n]), 2n);
    const again = { ...log, hardState: forced.hardState, entries: [...log.entries, ...forced.entries] };
    expect(buildForcedEntries(again, { index: 1, conf: createConfState([1n, 2n]) }, 2n)).toBeUndefined();
  });

  it('fails for a node that is not a member', () => {
    const log = createLog([normalEntry(1, 7)], 1);
    expect(buildForcedEntries(log, { index: 1, conf: createConfState([1n, 3n]) }, 2n)).toBeInstanceOf(RosterError);
    expect(buildForcedEntries(log, { index: 1, conf: createConfState([]) }, 2n)).toBeInstanceOf(RosterError);
  });
});
