import { describe, expect, it } from 'vitest';
import { VanishGuard } from '../../client/discovery/vanish-guard.ts';
import { isOption, mergeLayers } from '../../model/config/layers.ts';
import { type ConfigTree, toPlain } from '../../model/config/tree.ts';
import type { Instance } from '../../model/services/instance.ts';

describe('the layers of a configuration', () => {
  const merge = (...layers: Record<string, string>[]) =>
    toPlain(mergeLayers(layers.map((values) => ({ values })))) as ConfigTree;

  it('make one tree, in which the last layer wins', () => {
    expect(merge({ 'db/host': 'a', 'db/port': '1', name: 'x' }, { 'db/host': 'b' }, { '/db//port': '2' })).toEqual({
      db: { host: 'b', port: '2' },
      name: 'x',
    });
  });

  it('may have a key that is a value in one and a folder in another', () => {
    expect({
      folderLater: merge({ db: 'url' }, { 'db/host': 'a' }),
      valueLater: merge({ 'db/host': 'a' }, { db: 'url' }),
      both: merge({ 'db/host': 'a', db: 'url' }),
    }).toEqual({ folderLater: { db: { host: 'a' } }, valueLater: { db: 'url' }, both: { db: { host: 'a' } } });
  });

  it('can lie within each other, with each key in the innermost one', () => {
    const prefixes = ['/common/', '/web/', '/web/prod/'];
    const layersOf = (key: string) =>
      prefixes.filter((prefix) => key.startsWith(prefix) && isOption(key, prefix, prefixes));
    expect(['/web/port', '/web/prod/port', '/web/production'].map(layersOf)).toEqual([
      ['/web/'],
      ['/web/prod/'],
      ['/web/'],
    ]);
  });

  it('treat names of JavaScript like any other', () => {
    const tree = merge({ '__proto__/isAdmin': 'yes', constructor: 'c', '/': 'no name' });
    expect({ names: Object.keys(tree).sort(), isAdmin: (tree as { isAdmin?: string }).isAdmin }).toEqual({
      names: ['__proto__', 'constructor'],
      isAdmin: undefined,
    });
  });
});

describe('instances that disappear', () => {
  const instance = (id: string, state: Instance['state'] = 'up'): Instance => ({
    name: 'web',
    id,
    ip: '10.0.0.1',
    port: 80,
    protocol: 'tcp',
    weight: 1,
    tags: [],
    attrs: {},
    addresses: {},
    state,
  });
  const all = ['a', 'b', 'c', 'd'].map((id) => instance(id));
  const idsOf = (instances: { id: string; held?: true }[]) =>
    instances.map(({ id, held }) => (held ? `${id} held` : id)).join(' ');

  it('are given up at once if they are half of them or fewer', () => {
    const guard = new VanishGuard(1_000);
    guard.update(all, 0);
    expect([idsOf(guard.update(all.slice(1), 1)), idsOf(guard.update(all.slice(2), 2))]).toEqual(['b c d', 'c d']);
  });

  it('are kept if they are more, even one after the other, until their time is over or they are back', () => {
    const guard = new VanishGuard(1_000);
    guard.update(all, 0);
    guard.update(all.slice(2), 0);
    expect(idsOf(guard.update(all.slice(3), 500))).toBe('d a held b held c held');
    expect(idsOf(guard.update([all[0]!, all[3]!], 600))).toBe('a d');
    expect(idsOf(guard.update([], 700))).toBe('b held c held a held d held');
    expect({ next: guard.nextMs, held: idsOf(guard.update([], 1_000)) }).toEqual({
      next: 1_000,
      held: 'c held a held d held',
    });
    expect({ last: idsOf(guard.update([], 1_700)), next: guard.nextMs }).toEqual({ last: '', next: undefined });
  });

  it('are given up when others come, if they are only one or two', () => {
    const guard = new VanishGuard(1_000);
    guard.update(all.slice(0, 2), 0);
    const stopped = idsOf(guard.update([], 1));
    const restarted = idsOf(guard.update([instance('new')], 2));
    expect({ stopped, restarted }).toEqual({ stopped: 'a held b held', restarted: 'new' });
  });

  it('are not kept if they were draining', () => {
    const guard = new VanishGuard(1_000);
    guard.update(all, 0);
    guard.update(
      all.map(({ id }) => instance(id, 'draining')),
      1,
    );
    expect(idsOf(guard.update([], 2))).toBe('');
  });
});
