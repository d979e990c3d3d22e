import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DependencyIndex } from '../../../confd/keys/dependency-index.ts';
import { type Change, isCleanKey, KeyTree } from '../../../confd/keys/key-tree.ts';
import { Reader } from '../../../confd/keys/reader.ts';
import { effectivePrefix, inScope, mergeScopes, normalPath, rangesWith } from '../../../confd/keys/scope.ts';
import { textToBytes } from '../../../lib/text/byte-text.ts';
import { compileGlob } from '../../../lib/text/glob.ts';
import { cleanPath, compareText, sortText } from '../../../lib/text/go-path.ts';
import { runs } from '../../support/tier.ts';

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
function naive(model: ReadonlyMap<string, string>, prefix: string, scopes: readonly string[]) {
  const all = [...model]
    .filter(([name]) => scopes.some((held) => inScope(held, name)) && inScope(prefix, name) && name !== prefix)
    .map(([name, value]) => ({ key: name.slice(prefix.length), value }))
    .sort((a, b) => compareText(a.key, b.key));
  const below = (path: string) => all.filter((pair) => pair.key.startsWith(`${path}/`));
  const unique = (names: string[]) => [...new Set(names)].sort(compareText);
  return {
    value: (name: string) => all.find((pair) => pair.key === name)?.value,
    glob: (text: string) => all.filter((pair) => compileGlob(text).match(pair.key)),
    list: (path: string) =>
      unique([
        ...below(path).map((pair) => pair.key.slice(path.length + 1).split('/')[0]!),
        ...(all.some((pair) => pair.key === path) ? [path.split('/').at(-1)!] : []),
      ]),
    listDirectories: (path: string) =>
      unique(
        below(path)
          .map((pair) => pair.key.slice(path.length + 1).split('/'))
          .filter((parts) => parts.length > 1)
          .map((parts) => parts[0]!),
      ),
  };
}

/** Runs every query that a template can make and serializes the results. */
function ask(source: ReturnType<typeof naive> | Reader, name: string, text: string): string {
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
  it('returns the same result as a full scan for every query', () => {
    fc.assert(
      fc.property(
        fc.array(write, { maxLength: 25 }),
        scope,
        fc.array(scope, { maxLength: 3 }),
        key,
        pattern,
        (writes, prefix, below, name, text) => {
          const tree = new KeyTree();
          const model = new Map<string, string>();
          for (const each of writes) apply(tree, model, each);
          const scopes = below.map((part) => normalPath(`${prefix}/${part}`));
          expect(tree.size).toBe(model.size);
          expect(ask(new Reader(tree, prefix, scopes), name, text)).toBe(ask(naive(model, prefix, scopes), name, text));
        },
      ),
      { numRuns: runs(2_000) },
    );
  });

  it('finds every reader whose results are changed by a write', () => {
    fc.assert(
      fc.property(
        fc.array(write, { maxLength: 15 }),
        write,
        scope,
        fc.array(scope, { minLength: 1, maxLength: 2 }),
        key,
        pattern,
        (writes, last, prefix, below, name, text) => {
          const tree = new KeyTree();
          const model = new Map<string, string>();
          for (const each of writes) apply(tree, model, each);
          const scopes = below.map((part) => normalPath(`${prefix}/${part}`));
          const reader = new Reader(tree, prefix, scopes);
          const before = ask(reader, name, text);
          const index = new DependencyIndex<string>();
          index.set('it', reader.reads);
          const change = apply(tree, model, last);
          const after = ask(new Reader(tree, prefix, scopes), name, text);
          const found = new Set<string>();
          if (change !== undefined) index.collect(change, found);
          if (before !== after) expect(found).toContain('it');
        },
      ),
      { numRuns: runs(3_000) },
    );
  });

  it('does not report readers that a write does not affect', () => {
    const tree = new KeyTree();
    for (const name of ['/web/a', '/web/b/1', '/db/a']) tree.set(name, 'x');
    const reader = new Reader(tree, '', ['']);
    reader.glob('/web/*');
    reader.list('/web');
    reader.value('/db/a');
    const index = new DependencyIndex<string>();
    index.set('it', reader.reads);
    const concerned = (change: Change | undefined) => {
      const found = new Set<string>();
      if (change !== undefined) index.collect(change, found);
      return found.size > 0;
    };
    expect(concerned(tree.set('/web/b/1', 'y'))).toBe(false);
    expect(concerned(tree.set('/web/b/2', 'y'))).toBe(false);
    expect(concerned(tree.set('/webber/x', 'y'))).toBe(false);
    expect(concerned(tree.set('/db/b', 'y'))).toBe(false);
    expect(concerned(tree.set('/web/a', 'x'))).toBe(false);
    expect(concerned(tree.set('/web/a', 'z'))).toBe(true);
    expect(concerned(tree.set('/web/c/1', 'z'))).toBe(true);
    expect(concerned(tree.delete('/db/a'))).toBe(true);
    index.delete('it');
    expect(concerned(tree.set('/web/a', 'zz'))).toBe(false);
  });

  it('accepts only keys that are clean paths', () => {
    for (const name of ['', '/', 'a', '/a/', '/a//b', '/a/./b', '/a/../b', '/..']) expect(isCleanKey(name)).toBe(false);
    for (const name of ['/a', '/a/b.c', '/...', '/__proto__/constructor']) expect(isCleanKey(name)).toBe(true);
  });

  it('preserves the bytes of non-UTF-8 values', () => {
    const tree = new KeyTree();
    expect(tree.set('/a', Uint8Array.of(0xff))).toBeDefined();
    expect(tree.set('/a', Uint8Array.of(0xff))).toBeUndefined();
    const value = new Reader(tree, '', ['']).value('/a');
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

  it('merge into ordered, disjoint ranges that cover all their keys', () => {
    fc.assert(
      fc.property(fc.array(scope, { maxLength: 6 }), key, (scopes, name) => {
        const ranges = mergeScopes(scopes);
        const raw = Buffer.from(name).toString('latin1');
        const holding = ranges.filter((range) => range.start <= raw && raw < range.end);
        expect(holding.length).toBeLessThanOrEqual(1);
        const wanted = scopes.some((held) => inScope(held, name));
        expect(holding.some((range) => range.scopes.some((held) => inScope(held, name)))).toBe(wanted);
        for (const [i, range] of ranges.slice(1).entries()) expect(ranges[i]!.end <= range.start).toBe(true);
      }),
      { numRuns: runs(1_000) },
    );
  });

  it('map to the ranges that contain their keys', () => {
    fc.assert(
      fc.property(fc.array(scope, { maxLength: 12 }), scope, (scopes, wanted) => {
        const ranges = mergeScopes(scopes);
        const isRelated = (held: string) => inScope(held, wanted) || inScope(wanted, held);
        expect(rangesWith(ranges, wanted)).toEqual(ranges.filter((range) => range.scopes.some(isRelated)));
        const outer = scopes.filter((one) => !scopes.some((other) => other !== one && inScope(other, one)));
        expect(ranges.flatMap((range) => range.scopes).sort()).toEqual([...new Set(outer)].sort());
      }),
      { numRuns: runs(1_000) },
    );
  });

  it('join or replace the prefix', () => {
    expect(effectivePrefix('', 'app', 'replace')).toBe('/app');
    expect(effectivePrefix('/production/', '/app', 'replace')).toBe('/production');
    expect(effectivePrefix('/production/', '/app', 'join')).toBe('/production/app');
    expect(effectivePrefix('', '/', 'join')).toBe('');
  });
});

describe('string ordering and paths', () => {
  it('orders strings by their UTF-8 bytes', () => {
    fc.assert(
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
