import { describe, expect, it } from 'vitest';
import { toByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import type { ReleaseRecord } from '../../model/releases/release.ts';
import { drifted, recordedValues, valuesByKey, wayTo } from '../../model/releases/released-values.ts';

const record = (values: ReleaseRecord['values']): ReleaseRecord => ({ message: '', by: '', at: '', on: 0, values });
const isSame = (a: string | undefined, b: string | undefined) => a === b;
const map = (values: Record<string, string>) => new Map(Object.entries(values));

describe('the values of a release', () => {
  it('come back as the same bytes', () => {
    const bytes = toByteString(Uint8Array.from({ length: 256 }, (_, i) => i));
    const pairs = ['port', 'größe', 'base64:x', '\ufeffmark', 'a\nb\0'].map((name) => ['/c/', utf8ToByteString(name)]);
    const all = [...pairs, ['/c/', bytes]].map(([prefix, name]) => [prefix! + name!, name!] as const);
    const values = recordedValues(all, '/c/');
    expect(Object.keys(values).slice(0, 3)).toEqual(['port', 'größe', 'base64:YmFzZTY0Ong=']);
    expect(values.größe).toBe('größe');
    expect([...valuesByKey(record(JSON.parse(JSON.stringify(values))), '/c/')].sort()).toEqual(
      all.map(([key, value]) => [key, value]).sort(),
    );
  });
});

describe('the way to another release', () => {
  const wanted = map({ port: '1', pool: '5' });
  const released = map({ port: '2', pool: '5', extra: 'x' });

  it('changes what differs between the releases', () => {
    const way = wayTo(wanted, released, map({ port: '2', pool: '5', extra: 'x' }), { force: false, isSame });
    expect(way).toEqual({ changes: ['extra', 'port'], conflicts: [] });
  });

  it('does not overwrite a value that was changed without a release, unless forced', () => {
    const present = map({ port: '3', pool: '6', extra: 'x' });
    expect(wayTo(wanted, released, present, { force: false, isSame })).toEqual({
      changes: ['extra'],
      conflicts: ['port'],
    });
    expect(wayTo(wanted, released, present, { force: true, isSame }).changes).toEqual(['extra', 'pool', 'port']);
    expect(drifted(released, present, isSame)).toEqual(['pool', 'port']);
  });
});
