import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DependencyIndex } from '../../../confd/keys/dependency-index.ts';
import { isCleanKey, KeyTree, type TreeChange } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import {
  findRangesForScope,
  inScope,
  mergeScopes,
  normalizePath,
  resolveEffectivePrefix,
} from '../../../confd/keys/scope.ts';
import { textToBytes } from '../../../lib/text/byte-text.ts';
import { compileGlob } from '../../../lib/text/glob.ts';
import { cleanPath, compareText, sortText } from '../../../lib/text/go-path.ts';
import { scaleRuns } from '../../support/tier.ts';

const segment = fc.constantFrom('a', 'b', 'ab', 'a-b', 'a.b', '__proto__', 'constructor', 'é');
const key = fc.array(segment, { minLength: 1, maxLength: 4 }).map((parts) => `/${parts.join('/')}`);
const scope = fc.oneof(
  fc.constant(''),
  fc.array(segment, { minLength: 1, maxLength: 2 }).map((parts) => `/${parts.join('/')}`),
);
const pattern = fc
  .array(fc.constantFrom('*', 'a*', '?', 'a', 'ab', '[a-b]', '*b', '__proto__'), { minLength: 1, maxLength: 4 })
  .map((parts) => `/${parts.join('/')}`);
const write = fc.record({ key, value: fc.option(fc.constantFrom('1', '2', ''), { nil: undefined }) });

/** Reference model that, like confd, scans a flat map for every query. */
function createNaiveReader(model: ReadonlyMap<string, string>, prefix: string, scopes: readonly string[]) {
  const all = [...model]
    .filter(
      ([name]) => scopes.some((candidate) => inScope(candidate, name)) && inScope(prefix, name) && name !== prefix,
    )
    .map(([name, value]) => ({ key: name.slice(prefix.length), value }))
    .sort((a, b) => compareText(a.key, b.key));
  const listUnder = (path: string) => all.filter((pair) => pair.key.startsWith(`${path}/`));
  const unique = (names: string[]) => [...new Set(names)].sort(compareText);
  return {
    value: (name: string) => all.find((pair) => pair.key === name)?.value,
    glob: (text: string) => all.filter((pair) => compileGlob(text).match(pair.key)),
    list: (path: string) =>
      unique([
        ...listUnder(path).map((pair) => pair.key.slice(path.length + 1).split('/')[0]!),
        ...(all.some((pair) => pair.key === path) ? [path.split('/').at(-1)!] : []),
      ]),
    listDirectories: (path: string) =>
      unique(
        listUnder(path)
          .map((pair) => pair.key.slice(path.length + 1).split('/'))
          .filter((parts) => parts.length > 1)
          .map((parts) => parts[0]!),
      ),
  };
}

/** Runs every query that a template can make and serializes the results. */
function runQueries(source: ReturnType<typeof createNaiveReader> | TrackingReader, name: string, text: string): string {
  return JSON.stringify([
    source.value(name),
    source.glob(text),
    source.list(name),
    source.list(''),
    source.listDirectories(name),
    source.listDirectories(''),
  ]);
}

function apply(
  tree: KeyTree,
  model: Map<string, string>,
  { key: name, value }: { key: string; value?: string | undefined },
) {
  if (value === undefined) {
    model.delete(name);
    return tree.delete(name);
  }
  model.set(name, value);
  return tree.set(name, value);
}

describe('the key tree', () => {
  it('returns the same result as a full scan for every query', async () => {
    await fc.assert(
      fc.property(
        fc.array(write, { maxLength: 25 }),
        scope,
        fc.array(scope, { maxLength: 3 }),
        key,
        pattern,
        (writes, prefix, subpaths, name, text) => {
          const tree = new KeyTree();
          const model = new Map<string, string>();
          for (const operation of writes) apply(tree, model, operation);
          const scopes = subpaths.map((part) => normalizePath(`${prefix}/${part}`));
          expect(tree.size).toBe(model.size);
          expect(runQueries(new TrackingReader(tree, prefix, scopes), name, text)).toBe(
            runQueries(createNaiveReader(model, prefix, scopes), name, text),
          );
        },
      ),
      { numRuns: scaleRuns(2_000) },
    );
  });

  it('finds every reader whose results are changed by a write', async () => {
    await fc.assert(
      fc.property(
        fc.array(write, { maxLength: 15 }),
        write,
        scope,
        fc.array(scope, { minLength: 1, maxLength: 2 }),
        key,
        pattern,
        (writes, last, prefix, subpaths, name, text) => {
          const tree = new KeyTree();
          const model = new Map<string, string>();
          for (const operation of writes) apply(tree, model, operation);
          const scopes = subpaths.map((part) => normalizePath(`${prefix}/${part}`));
          const reader = new TrackingReader(tree, prefix, scopes);
          const before = runQueries(reader, name, text);
          const index = new DependencyIndex<string>();
          index.set('it', reader.reads);
          const change = apply(tree, model, last);
          const after = runQueries(new TrackingReader(tree, prefix, scopes), name, text);
          const found = new Set<string>();
          if (change !== undefined) index.collectAffectedReaders(change, found);
          if (before !== after) expect(found).toContain('it');
        },
      ),
      { numRuns: scaleRuns(3_000) },
    );
  });

  it('does not report readers that a write does not affect', () => {
    const tree = new KeyTree();
    for (const name of ['/web/a', '/web/b/1', '/db/a']) tree.set(name, 'x');
    const reader = new TrackingReader(tree, '', ['']);
    reader.glob('/web/*');
    reader.list('/web');
    reader.value('/db/a');
    const index = new DependencyIndex<string>();
    index.set('it', reader.reads);
    const affectsReader = (change: TreeChange | undefined) => {
      const found = new Set<string>();
      if (change !== undefined) index.collectAffectedReaders(change, found);
      return found.size > 0;
    };
    expect(affectsReader(tree.set('/web/b/1', 'y'))).toBe(false);
    expect(affectsReader(tree.set('/web/b/2', 'y'))).toBe(false);
    expect(affectsReader(tree.set('/webber/x', 'y'))).toBe(false);
    expect(affectsReader(tree.set('/db/b', 'y'))).toBe(false);
    expect(affectsReader(tree.set('/web/a', 'x'))).toBe(false);
    expect(affectsReader(tree.set('/web/a', 'z'))).toBe(true);
    expect(affectsReader(tree.set('/web/c/1', 'z'))).toBe(true);
    expect(affectsReader(tree.delete('/db/a'))).toBe(true);
    index.delete('it');
    expect(affectsReader(tree.set('/web/a', 'zz'))).toBe(false);
  });

  it('accepts only keys that are clean paths', () => {
    for (const name of ['', '/', 'a', '/a/', '/a//b', '/a/./b', '/a/../b', '/..']) expect(isCleanKey(name)).toBe(false);
    for (const name of ['/a', '/a/b.c', '/...', '/__proto__/constructor']) expect(isCleanKey(name)).toBe(true);
  });

  it('preserves the bytes of non-UTF-8 values', () => {
    const tree = new KeyTree();
    expect(tree.set('/a', Uint8Array.of(0xff))).toBeDefined();
    expect(tree.set('/a', Uint8Array.of(0xff))).toBeUndefined();
    const value = new TrackingReader(tree, '', ['']).value('/a');
    expect(textToBytes(value!)).toEqual(Buffer.of(0xff));
  });
});

describe('scopes', () => {
  it('end at segment boundaries', () => {
    expect(inScope('/foo', '/foo')).toBe(true);
    expect(inScope('/foo', '/foo/x')).toBe(true);
    expect(inScope('/foo', '/foobar')).toBe(false);
    expect(inScope('/foo', '/foo-bar')).toBe(false);
    expect(inScope('', '/x')).toBe(true);
  });

  it('merge into ordered, disjoint ranges that cover all their keys', async () => {
    await fc.assert(
      fc.property(fc.array(scope, { maxLength: 6 }), key, (scopes, name) => {
        const ranges = mergeScopes(scopes);
        const raw = Buffer.from(name).toString('latin1');
        const containing = ranges.filter((range) => range.start <= raw && raw < range.end);
        expect(containing.length).toBeLessThanOrEqual(1);
        const expected = scopes.some((held) => inScope(held, name));
        expect(containing.some((range) => range.scopes.some((held) => inScope(held, name)))).toBe(expected);
        for (const [i, range] of ranges.slice(1).entries()) expect(ranges[i]!.end <= range.start).toBe(true);
      }),
      { numRuns: scaleRuns(1_000) },
    );
  });

  it('map to the ranges that contain their keys', async () => {
    await fc.assert(
      fc.property(fc.array(scope, { maxLength: 12 }), scope, (scopes, target) => {
        const ranges = mergeScopes(scopes);
        const isRelated = (held: string) => inScope(held, target) || inScope(target, held);
        expect(findRangesForScope(ranges, target)).toEqual(ranges.filter((range) => range.scopes.some(isRelated)));
        const outer = scopes.filter(
          (candidate) => !scopes.some((other) => other !== candidate && inScope(other, candidate)),
        );
        expect(ranges.flatMap((range) => range.scopes).sort()).toEqual([...new Set(outer)].sort());
      }),
      { numRuns: scaleRuns(1_000) },
    );
  });

  it('join or replace the prefix', () => {
    expect(resolveEffectivePrefix('', 'app', 'replace')).toBe('/app');
    expect(resolveEffectivePrefix('/production/', '/app', 'replace')).toBe('/production');
    expect(resolveEffectivePrefix('/production/', '/app', 'join')).toBe('/production/app');
    expect(resolveEffectivePrefix('', '/', 'join')).toBe('');
  });
});

describe('string ordering and paths', () => {
  it('orders strings by their UTF-8 bytes', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), fc.string({ unit: 'binary' }), (a, b) => {
        expect(sortText([a, b])).toEqual([a, b].sort(compareText));
        expect(Math.sign(compareText(a, b))).toBe(Math.sign(Buffer.compare(Buffer.from(a), Buffer.from(b))));
      }),
    );
  });

  it('cleans paths as Go does', () => {
    expect(['', 'a/', '//a//b/', '/..', 'a/../..', './a', '/'].map(cleanPath)).toEqual([
      '.',
      'a',
      '/a/b',
      '/',
      '..',
      'a',
      '/',
    ]);
  });
});

it('supports a directory with more keys than the function argument limit', () => {
  const tree = new KeyTree();
  for (let i = 0; i < 200_000; i++) tree.set(`/many/${i}`, 'x');
  let found = 0;
  for (const _key of tree.keysUnder('/many')) found++;
  expect(found).toBe(tree.size);
});
