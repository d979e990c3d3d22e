import { describe, expect, it } from 'vitest';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import { summarizeReads } from '../../../confd/keys/reads-summary.ts';

describe("the summary of a template's reads", () => {
  const tree = new KeyTree();
  for (const key of ['/config/a', '/config/b', '/services/geo/1', '/services/geo/2']) tree.set(key, 'x');
  const recordReads = (use: (reader: TrackingReader) => void) => {
    const reader = new TrackingReader(tree, '', ['']);
    use(reader);
    return reader.reads;
  };

  it('lists keys, and directories for list and glob queries', () => {
    const first = recordReads((reader) => {
      reader.value('/config/a');
      reader.value('/config/missing');
      for (const name of reader.list('/services/geo')) reader.value(`/services/geo/${name}`);
    });
    const second = recordReads((reader) => reader.glob('/services/web/*'));
    expect(summarizeReads([first, second], 9)).toEqual([
      '/config/a',
      '/config/missing',
      '/services/geo/',
      '/services/web/',
    ]);
    expect(summarizeReads([recordReads((reader) => reader.list('/')), first], 9)).toEqual(['/']);
    expect(summarizeReads([], 9)).toEqual([]);
  });

  it('collapses keys into directories, deepest first, if there are too many', () => {
    const many = recordReads((reader) => {
      reader.value('/config/a');
      for (let i = 0; i < 50_000; i++) reader.value(`/config/${i % 7}/${i}`);
    });
    expect(summarizeReads([many], 8)).toEqual(
      ['/config/0/', '/config/1/', '/config/2/', '/config/3/', '/config/4/'].concat([
        '/config/5/',
        '/config/6/',
        '/config/a',
      ]),
    );
    expect(summarizeReads([many], 3)).toEqual(['/config/']);
  });
});
