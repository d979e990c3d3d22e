import { describe, expect, it } from 'vitest';
import { belongsToLayer, mergeLayers } from '../../../model/config/layers.ts';
import { type ConfigTree, toPlainObject } from '../../../model/config/tree.ts';

describe('configuration layers', () => {
  const merge = (...layers: Record<string, string>[]) =>
    toPlainObject(mergeLayers(layers.map((values) => ({ values })))) as ConfigTree;

  it('merge into one tree in which the last layer wins', () => {
    expect(merge({ 'db/host': 'a', 'db/port': '1', name: 'x' }, { 'db/host': 'b' }, { '/db//port': '2' })).toEqual({
      db: { host: 'b', port: '2' },
      name: 'x',
    });
  });

  it('allow a key to be a value in one layer and a directory in another', () => {
    expect({
      folderLater: merge({ db: 'url' }, { 'db/host': 'a' }),
      valueLater: merge({ 'db/host': 'a' }, { db: 'url' }),
      both: merge({ 'db/host': 'a', db: 'url' }),
    }).toEqual({ folderLater: { db: { host: 'a' } }, valueLater: { db: 'url' }, both: { db: { host: 'a' } } });
  });

  it('can be nested, with each key belonging to the innermost layer', () => {
    const prefixes = ['/common/', '/web/', '/web/prod/'];
    const findLayers = (key: string) =>
      prefixes.filter((prefix) => key.startsWith(prefix) && belongsToLayer(key, prefix, prefixes));
    expect(['/web/port', '/web/prod/port', '/web/production'].map(findLayers)).toEqual([
      ['/web/'],
      ['/web/prod/'],
      ['/web/'],
    ]);
  });

  it('treat special JavaScript property names as ordinary keys', () => {
    const tree = merge({ '__proto__/isAdmin': 'yes', constructor: 'c', '/': 'no name' });
    expect({ names: Object.keys(tree).sort(), isAdmin: (tree as { isAdmin?: string }).isAdmin }).toEqual({
      names: ['__proto__', 'constructor'],
      isAdmin: undefined,
    });
  });
});
