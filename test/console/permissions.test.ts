import { beforeEach, expect, it } from 'vitest';
import {
  isRoot,
  mayRead,
  mayReadKey,
  mayWriteKey,
  readableRanges,
  writableRanges,
} from '../../console/store/permissions.ts';
import { type Session, session, type WireKeyRange } from '../../console/store/session.ts';

const range = (from: string, to: string | null): WireKeyRange => [btoa(from), to === null ? null : btoa(to)];

function setPermissions(reads: readonly WireKeyRange[], writes = reads, overrides: Partial<Session> = {}): void {
  session.value = { root: false, reads, writes, readOnly: null, ...overrides } as Session;
}
beforeEach(() => setPermissions([]));

it('allows nothing without a session', () => {
  session.value = undefined;
  expect([readableRanges.value, writableRanges.value, mayRead(''), isRoot()]).toEqual([[], [], false, false]);
});

it('reports which prefixes and keys a user can read', () => {
  setPermissions([range('/one', '/one\0'), range('/team/', '/team0')]);
  expect(readableRanges.value.map(({ prefix }) => prefix)).toEqual([undefined, '/team/']);
  expect([mayRead('/team/'), mayRead('/team/a/'), mayReadKey('/team/a'), mayReadKey('/one')]).toEqual(
    Array(4).fill(true),
  );
  expect([mayRead(''), mayRead('/team'), mayRead('/one'), mayReadKey('/team'), mayReadKey('/ones')]).toEqual(
    Array(5).fill(false),
  );
});

it('treats both encodings of "all keys" as the empty prefix', () => {
  for (const first of ['', '\0']) {
    setPermissions([range(first, null)]);
    expect([readableRanges.value[0]!.prefix, mayRead(''), mayRead('\xff'), mayReadKey('/x')]).toEqual([
      '',
      true,
      true,
      true,
    ]);
  }
  setPermissions([range('b', null)]);
  expect([readableRanges.value[0]!.prefix, mayRead(''), mayRead('c')]).toEqual([undefined, false, true]);
});

it('allows no writes while the console is read-only', () => {
  const all = [range('', null)];
  setPermissions(all, all, { readOnly: 'remote' });
  expect([mayWriteKey('a'), mayReadKey('a')]).toEqual([false, true]);
  setPermissions(all);
  expect(mayWriteKey('a')).toBe(true);
});
