import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Permit } from '../../../core/auth/permit.ts';
import { RangeSet, toKeyRange } from '../../../core/auth/ranges.ts';
import { PermissionType, type Role } from '../../../core/wire/messages.ts';
import { scaleRuns } from '../../support/tier.ts';

const rangeSet = (...ranges: [string, string][]) =>
  new RangeSet(ranges.map(([key, end]) => toKeyRange(key, end)).filter((range) => range !== undefined));

describe('RangeSet', () => {
  it('merges adjacent and overlapping ranges', () => {
    expect(rangeSet(['a', 'c'], ['c', 'e']).size).toBe(1);
    expect(rangeSet(['a', 'c'], ['b', 'e'], ['x', 'z']).size).toBe(2);
    expect(rangeSet(['a', 'c'], ['c', 'e']).contains('a', 'e')).toBe(true);
    expect(rangeSet(['a', 'c'], ['d', 'e']).contains('a', 'e')).toBe(false);
    expect(rangeSet(['a', ''], ['a\0', 'b']).contains('a', 'b'), 'a key and the range after it').toBe(true);
    expect(rangeSet(['a', 'z'], ['b', 'c']).contains('y', ''), 'a range within another').toBe(true);
  });

  it('supports single keys, prefixes and open-ended ranges', () => {
    const point = rangeSet(['a', '']);
    expect([point.contains('a', ''), point.contains('a\0', ''), point.contains('a', 'b')]).toEqual([
      true,
      false,
      false,
    ]);
    expect(point.contains('a', 'a\0'), 'a range of that one key').toBe(true);
    expect(point.contains('a', '\0'), 'a single key is not an open-ended range').toBe(false);
    const prefix = rangeSet(['a/', 'a0']);
    expect([prefix.contains('a/', 'a0'), prefix.contains('a/', '\0'), prefix.contains('a0', '')]).toEqual([
      true,
      false,
      false,
    ]);
    const open = rangeSet(['b', '\0']);
    expect([open.contains('b', '\0'), open.contains('\xff\xff', ''), open.contains('c', 'z')]).toEqual([
      true,
      true,
      true,
    ]);
    expect([open.contains('a', '\0'), open.contains('a', 'z'), open.contains('\0', '\0')]).toEqual([
      false,
      false,
      false,
    ]);
    expect(rangeSet(['a', 'c'], ['c', '\0']).contains('a', '\0')).toBe(true);
    expect(rangeSet(['\0', '\0']).contains('\0', '\0')).toBe(true);
    expect(
      rangeSet(['a', '\0'], ['b', 'c']).contains('x', '\0'),
      'a range within an open-ended one does not shorten it',
    ).toBe(true);
  });

  it('ignores ranges that end at or before their start key', () => {
    expect(toKeyRange('b', 'b')).toBeUndefined();
    expect(toKeyRange('b', 'a')).toBeUndefined();
    expect(rangeSet().contains('a', '')).toBe(false);
  });

  it("contains an empty range if it contains that range's start key", () => {
    expect(rangeSet(['m', 'z']).contains('m', 'c')).toBe(true);
    expect(rangeSet(['m', '']).contains('m', 'm')).toBe(true);
    expect(rangeSet(['a', 'd']).contains('m', 'c')).toBe(false);
    expect(rangeSet(['n', 'z']).contains('m', 'm')).toBe(false);
  });
});

// All keys of up to two letters from a four-letter alphabet: few enough to check exhaustively.
const LETTERS = ['\0', 'a', 'b', '\xff'];
const KEYS = ['', ...LETTERS, ...LETTERS.flatMap((one) => LETTERS.map((two) => one + two))].sort();
const key = fc.constantFrom(...KEYS.slice(1));
const end = fc.oneof(fc.constantFrom('', '\0'), fc.constantFrom(...KEYS));
const isInRange = (candidate: string, from: string, to: string) =>
  to === '' ? candidate === from : candidate >= from && (to === '\0' || candidate < to);

/** `KEYS` plus samples of the keys that sort between them. */
const SAMPLE_KEYS = KEYS.flatMap((each) => [
  each,
  `${each}\0`,
  `${each}\0\0`,
  `${each}m`,
  `${each}\xff\xff\xff`,
]).sort();

describe('permissions from multiple roles', () => {
  it('allow a range if each of its keys is allowed by some role', async () => {
    const permission = fc.record({ permType: fc.constantFrom(0, 1, 2, 3), key, range_end: end });
    const role = fc.array(permission, { maxLength: 4 });
    await fc.assert(
      fc.property(fc.array(role, { maxLength: 3 }), key, end, (grants, from, to) => {
        const roles: Role[] = grants.map((keyPermission, i) => ({ name: `r${i}`, keyPermission }));
        const permit = new Permit(
          'u',
          roles.map(({ name }) => name),
          roles,
        );
        const requestedKeys = SAMPLE_KEYS.filter((each) => isInRange(each, from, to));
        const empty = to !== '' && to !== '\0' && to <= from;
        for (const [type, isAllowed] of [
          [PermissionType.values.READ, permit.mayRead(from, to)],
          [PermissionType.values.WRITE, permit.mayWrite(from, to)],
        ] as const) {
          const granted = grants.flat().filter((each) => each.permType === type || each.permType === 2);
          const all = requestedKeys.every((each) => granted.some((one) => isInRange(each, one.key, one.range_end)));
          // An open-ended range also covers keys that sort after every key in the model.
          const coversOpenEnd = to !== '\0' || granted.some((one) => one.range_end === '\0');
          if (empty) expect(isAllowed).toBe(granted.some((one) => isInRange(from, one.key, one.range_end)));
          else expect(isAllowed).toBe(all && coversOpenEnd);
        }
      }),
      { numRuns: scaleRuns(3000) },
    );
  });

  it('allow everything for the root role, even if that role does not exist', () => {
    const permit = new Permit('u', ['root'], []);
    expect({ mayRead: permit.mayRead('\0', '\0'), mayWrite: permit.mayWrite('x', ''), isRoot: permit.isRoot }).toEqual({
      mayRead: true,
      mayWrite: true,
      isRoot: true,
    });
    const none = new Permit('u', ['other'], []);
    expect({
      mayRead: none.mayRead('x', ''),
      mayWrite: none.mayWrite('x', ''),
      isRoot: none.isRoot,
      other: none.hasRole('other'),
    }).toEqual({ mayRead: false, mayWrite: false, isRoot: false, other: true });
  });
});
