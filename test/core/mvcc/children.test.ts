import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ChildrenReader, type ChildrenRequest } from '../../../core/apply/children-reader.ts';
import { RosterError } from '../../../core/errors.ts';
import type { Child } from '../../../core/mvcc/kv-store.ts';
import { MvccStore } from '../../../core/mvcc/store.ts';
import { EMPTY_BYTES } from '../../../core/util/bytes.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { LeaseMap } from './model.ts';

const runImmediately = (task: () => void) => task();

function newStore(): MvccStore {
  return new MvccStore({ backend: new MemoryBackend(runImmediately), leases: new LeaseMap() });
}

function put(store: MvccStore, ...keys: string[]): void {
  const writer = store.write();
  for (const key of keys) writer.put(key, EMPTY_BYTES, 0n);
  writer.end();
}

function remove(store: MvccStore, key: string): void {
  const writer = store.write();
  writer.deleteRange(key, '');
  writer.end();
}

/** Returns all children, read in batches of at most `batchSize`. */
function listChildren(store: MvccStore, request: Partial<ChildrenRequest>, batchSize = 100): Child[] {
  const source = { store: () => store, pin: () => () => {} };
  const reader = ChildrenReader.open(source, {
    prefix: '',
    delimiter: '/',
    from: '',
    revision: 0,
    limit: 0,
    ...request,
  });
  if (reader instanceof RosterError) throw reader;
  const all: Child[] = [];
  while (!reader.done) {
    const read = reader.step(batchSize);
    if (read instanceof RosterError) throw read;
    expect(read.length).toBeLessThanOrEqual(batchSize);
    all.push(...read);
  }
  reader.pinned.release();
  return all;
}

const toNames = (children: Child[]) => children.map(({ name }) => name);

describe('children', () => {
  it('include keys and groups, in key order and without duplicates', () => {
    const store = newStore();
    put(store, 'app/db', 'app/db-x', 'app/db/1', 'app/db/2/3', 'app/', 'app//x', 'app/port', 'apq', 'a');
    expect(listChildren(store, { prefix: 'app/' })).toEqual([
      { name: 'app/', group: false, modRevision: 2, keys: 1 },
      { name: 'app//', group: true, modRevision: undefined, keys: 1 },
      { name: 'app/db', group: false, modRevision: 2, keys: 1 },
      { name: 'app/db-x', group: false, modRevision: 2, keys: 1 },
      { name: 'app/db/', group: true, modRevision: undefined, keys: 2 },
      { name: 'app/port', group: false, modRevision: 2, keys: 1 },
    ]);
    expect(toNames(listChildren(store, {}))).toEqual(['a', 'app/', 'apq']);
    expect(toNames(listChildren(store, { prefix: 'app/', delimiter: 'b' }))).toEqual([
      'app/',
      'app//x',
      'app/db',
      'app/port',
    ]);
    expect(listChildren(store, { prefix: 'none/' })).toEqual([]);
    expect(toNames(listChildren(store, { prefix: 'app/', from: 'app/db-', limit: 2 }))).toEqual([
      'app/db-x',
      'app/db/',
    ]);
  });

  it('can end with a group that extends to the end of the key space', () => {
    const store = newStore();
    put(store, '\xff\xff\xff1', '\xff\xff\xff2');
    expect(listChildren(store, { delimiter: '\xff\xff' })).toMatchObject([{ name: '\xff\xff', keys: 2 }]);
    expect(toNames(listChildren(store, { prefix: '\xff', delimiter: '\xff' }))).toEqual(['\xff\xff']);
  });

  it('can be read at an earlier revision', () => {
    const store = newStore();
    put(store, 'a/1', 'b/1');
    put(store, 'c/1');
    remove(store, 'a/1');
    put(store, 'a');
    expect(toNames(listChildren(store, { revision: 2 }))).toEqual(['a/', 'b/']);
    expect(listChildren(store, { revision: 3 })[0]).toMatchObject({ name: 'a/', keys: undefined });
    expect(toNames(listChildren(store, { revision: 4 }))).toEqual(['b/', 'c/']);
    expect(listChildren(store, { revision: 5 })[0]).toMatchObject({ name: 'a', modRevision: 5 });
    store.compact(4);
    const codeAt = (revision: number) => {
      try {
        return listChildren(store, { revision }).length;
      } catch (error) {
        return (error as RosterError).code;
      }
    };
    expect({ codeAt3: codeAt(3), codeAt4: codeAt(4), codeAt6: codeAt(6) }).toEqual({
      codeAt3: 'Compacted',
      codeAt4: 2,
      codeAt6: 'FutureRev',
    });
  });

  it("are read at the reader's starting revision, despite later writes", () => {
    const store = newStore();
    put(store, 'a/1', 'b/1', 'd');
    const reader = ChildrenReader.open(
      { store: () => store, pin: () => () => {} },
      { prefix: '', delimiter: '/', from: '', revision: 0, limit: 0 },
    ) as ChildrenReader;
    expect(reader.step(1)).toMatchObject([{ name: 'a/' }]);
    put(store, 'b/2', 'c/1', 'e');
    remove(store, 'd');
    expect(reader.step(10)).toMatchObject([
      { name: 'b/', keys: 1 },
      { name: 'd', modRevision: 2 },
    ]);
    expect({ done: reader.done, next: reader.next }).toEqual({ done: true, next: undefined });
  });

  it('cost one index search per child, not per key', () => {
    const store = newStore();
    const keys: string[] = [];
    for (let group = 0; group < 10; group++) for (let i = 0; i < 1000; i++) keys.push(`${group}/${i}`);
    put(store, ...keys);
    const query = { prefix: '', delimiter: '/', from: '', to: undefined, revision: store.revision, count: true };
    const slice = store.children(query, { children: 100, looks: 10 });
    expect(slice.children.map(({ keys: count }) => count)).toEqual(Array.from({ length: 10 }, () => 1000));
    // Nine searches find the groups '0/' to '8/'. The listing resumes at '80', the first key after them.
    expect(store.children(query, { children: 100, looks: 9 })).toMatchObject({ next: '80' });
    const nine = store.children(query, { children: 9, looks: 100 });
    expect({ childrenCount: nine.children.length, next: nine.next }).toEqual({ childrenCount: 9, next: '80' });
  });

  it('match the existing keys for any prefix, delimiter and revision', async () => {
    const part = fc.constantFrom('a', 'b', '/', '-', '\xff', '//');
    const name = fc.array(part, { minLength: 1, maxLength: 5 }).map((parts) => parts.join(''));
    const change = fc.record({ key: name, put: fc.boolean() });
    const queryArbitrary = fc.record({
      prefix: fc.constantFrom('', 'a', 'a/', '/', 'b/a', '\xff', '\xff/'),
      delimiter: fc.constantFrom('/', '//', '\xff', 'a'),
      back: fc.nat(6),
      most: fc.integer({ min: 1, max: 4 }),
    });
    await fc.assert(
      fc.property(
        fc.array(change, { maxLength: 40 }),
        fc.array(queryArbitrary, { minLength: 1, maxLength: 6 }),
        (changes, queries) => {
          const store = newStore();
          const history: string[][] = [[], []];
          const alive = new Set<string>();
          for (const { key, put: isPut } of changes) {
            if (!isPut && !alive.has(key)) continue;
            if (isPut) put(store, key);
            else remove(store, key);
            if (isPut) alive.add(key);
            else alive.delete(key);
            history.push([...alive].sort());
          }
          for (const { prefix, delimiter, back, most } of queries) {
            const revision = Math.max(1, store.revision - back);
            const expected = new Map<string, number>();
            for (const key of history[revision]!) {
              if (!key.startsWith(prefix)) continue;
              const cut = key.indexOf(delimiter, prefix.length);
              const child = cut < 0 ? key : key.slice(0, cut + delimiter.length);
              // A key and a group may have the same name: both are children.
              const id = `${cut < 0 ? 'key' : 'group'} ${child}`;
              expected.set(id, (expected.get(id) ?? 0) + 1);
            }
            const requestedRevision = back === 0 ? 0 : revision;
            const children = listChildren(store, { prefix, delimiter, revision: requestedRevision }, most);
            expect(children.map(({ name: child, group }) => `${group ? 'group' : 'key'} ${child}`)).toEqual([
              ...expected.keys(),
            ]);
            if (requestedRevision === 0) expect(children.map(({ keys }) => keys)).toEqual([...expected.values()]);
          }
        },
      ),
    );
  });
});
