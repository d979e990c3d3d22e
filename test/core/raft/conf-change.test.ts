import { describe, expect, it } from 'vitest';
import { ConfChange, computeNextConf, createConfState, decodeConfChange } from '../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { formatConf, parseConfChange } from './conf-text.ts';

function applyChanges(conf: ConfState, ...changes: string[]): string {
  let current = conf;
  for (const words of changes) {
    const next = computeNextConf(current, parseConfChange(words));
    if (next instanceof Error) return next.message;
    current = next;
  }
  return formatConf(current);
}

describe('configuration changes', () => {
  const three = createConfState([3n, 1n, 2n]);

  it.each([
    ['voter 4', 'voters 1 2 3 4'],
    ['learner 4', 'voters 1 2 3, learners 4'],
    ['learner 3', 'voters 1 2, learners 3'],
    ['remove 3', 'voters 1 2'],
    ['remove 9', 'voters 1 2 3'],
    ['voter 3', 'voters 1 2 3'],
    ['joint voter 4', 'voters 1 2 3 4 and 1 2 3'],
    ['voter 4 remove 1', 'voters 2 3 4 and 1 2 3'],
    ['explicit learner 3 learner 4', 'voters 1 2 and 1 2 3, learners 4, next learners 3'],
    ['remove 1 remove 2 remove 3', 'a configuration needs a voter'],
    ['voter 4 remove 4', 'a change of the configuration names a member twice'],
    ['voter 0', 'a change of the configuration names no member'],
    ['', 'the configuration is not joint'],
  ])('"%s" on voters 1 2 3 gives: %s', (change, text) => {
    expect(applyChanges(three, change)).toBe(text);
  });

  it('a joint configuration accepts only the change that leaves it', () => {
    expect(applyChanges(three, 'joint learner 3 voter 4', 'voter 5')).toMatch(/must be left/);
    expect(applyChanges(three, 'joint learner 3 voter 4', '')).toBe('voters 1 2 4, learners 3');
    expect(applyChanges(three, 'learner 4', 'voter 4')).toBe('voters 1 2 3 4');
  });

  it('only an explicit joint configuration requires a request to leave it', () => {
    const leavesAutomatically = (words: string) =>
      (computeNextConf(three, parseConfChange(words)) as ConfState).auto_leave;
    expect([
      leavesAutomatically('joint remove 1'),
      leavesAutomatically('remove 1 remove 2'),
      leavesAutomatically('explicit remove 1'),
    ]).toEqual([true, true, false]);
  });

  it('round-trips changes through encoding, and throws on corrupt changes and duplicate voters', () => {
    const change = parseConfChange('explicit voter 4 remove 1');
    const data = encode(ConfChange, change);
    expect(decode(ConfChange, data)).toEqual(change);
    expect(decodeConfChange({ term: 1, index: 1, type: 1, data })).toEqual(change);
    expect(() => decodeConfChange({ term: 1, index: 1, type: 1, data: data.subarray(1) })).toThrow();
    expect(() => createConfState([1n, 1n])).toThrow(/twice/);
  });
});
