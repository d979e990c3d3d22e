import { expect, it } from 'vitest';
import { findFailedValues, isRollbackTarget } from '../../../model/releases/failed-values.ts';
import type { BadOutcome } from '../../../model/releases/outcomes.ts';

/** `x=1 y=2` as pairs. */
const parse = (text: string) => text.split(' ').map((pair) => pair.split('=') as [string, string]);

/** Each release is its values, after `!` if it failed and `?` if it is incomplete. */
function find(releases: readonly string[], candidate: string) {
  const marks: Record<string, BadOutcome> = { '!': 'failed', '?': 'incomplete' };
  const history = releases.map((text, on) => {
    const values = Object.fromEntries(parse(text.replace(/^[!?]/, '')));
    return { number: on + 1, record: { message: '', by: '', at: '', on, values } };
  });
  const outcomes = new Map(releases.flatMap((text, on) => (marks[text[0]!] ? [[on + 1, marks[text[0]!]!]] : [])));
  return findFailedValues('', new Map(parse(candidate)), history.reverse(), outcomes);
}

it.each<[string, string[], string, number, string[]]>([
  ['the same values', ['x=1', '!x=2', 'x=1'], 'x=2', 2, ['x']],
  ['an unrelated change on top', ['x=1 y=1', '!x=2 y=1', 'x=1 y=1'], 'x=2 y=2 z=1', 2, ['x']],
  ['a deletion', ['x=1 y=1', '!y=1', 'x=1 y=1'], 'y=2', 2, ['x']],
  ['an older failure', ['x=1', '!x=2', 'x=3', '!x=4', 'x=3'], 'x=2', 2, ['x']],
  ['the earliest of two failures', ['x=1 y=1', '!x=2 y=1', '!x=2 y=2'], 'x=2 y=2', 2, ['x']],
  ['a failed first release', ['!x=1 y=1', 'x=2 y=1'], 'x=1 y=1', 1, ['x', 'y']],
])('recognizes %s', (_, releases, candidate, release, keys) => {
  expect(find(releases, candidate)).toEqual({ release, keys });
});

it.each<[string, string[], string]>([
  ['a fix that keeps the harmless change', ['x=1 y=1', '!x=2 y=2', 'x=1 y=1'], 'x=3 y=2'],
  ['a revert that keeps the harmless change', ['x=1 y=1', '!x=2 y=2', 'x=1 y=1'], 'x=1 y=2'],
  ['a change that only inherited a failure', ['x=1 y=1', '!x=2 y=1', '!x=2 y=2'], 'x=3 y=2'],
  ['values that have worked since', ['x=1 y=1', '!x=2 y=1', 'x=2 y=2', 'x=1 y=2'], 'x=2 y=3'],
  ['the values of an incomplete release', ['x=1', '?x=2', 'x=1'], 'x=2'],
  ['anything after a failure that changed nothing', ['x=1', '!x=1'], 'x=1'],
])('accepts %s', (_, releases, candidate) => {
  expect(find(releases, candidate)).toBeUndefined();
});

it('does not roll back to an earlier release that has the failed values', () => {
  const history = ['50', '10', '50']
    .map((pool, on) => {
      return { number: on + 1, record: { message: '', by: '', at: '', on, values: { pool } } };
    })
    .reverse();
  const targets = history.filter((each) => isRollbackTarget('', each, 4, history, new Map([[3, 'failed']])));
  expect(targets.map(({ number }) => number)).toEqual([2]);
});
