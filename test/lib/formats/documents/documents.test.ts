/** Tests converting configuration files to keys, without a store. */
import * as fc from 'fast-check';
import { stringify as toToml } from 'smol-toml';
import { describe, expect, it } from 'vitest';
import { stringify as toYaml } from 'yaml';
import { flattenLikeConfd, flattenLossless } from '../../../../ctl/commands/apply/flatten.ts';
import { importSpringRepository } from '../../../../ctl/commands/apply/spring-repository.ts';
import { createConflictPredicate } from '../../../../model/config/document.ts';
import {
  formatKey,
  formatPropertyName,
  parseKey,
  parsePropertyName,
  toStep,
} from '../../../../model/config/key-path.ts';

const flattenToKeys = (file: string, text: string | Buffer) =>
  Object.fromEntries(flattenLossless(file, Buffer.from(text as string), () => {}));
const names = fc.string({ unit: fc.constantFrom(...'a0/.[]{}()"%\né', '[null]', '%2F', '("', '")') });

describe('keys', () => {
  it('round-trip any path and marker', async () => {
    const path = fc.record({
      steps: fc.array(
        names.map((name) => toStep(name)),
        { minLength: 1 },
      ),
      marker: fc.constantFrom(undefined, 'list', 'map', 'null'),
    });
    await fc.assert(
      fc.property(path, (given) => {
        expect(parseKey(formatKey(given), true)).toEqual(given);
      }),
    );
  });

  it('round-trip any Spring property name', async () => {
    const roundTrip = (name: string) => parseKey(formatKey({ steps: parsePropertyName(name) }), true).steps;
    await fc.assert(
      fc.property(names, (name) => formatPropertyName(roundTrip(name)) === name),
      { numRuns: 2_000 },
    );
  });

  it('conflict with keys left over from a longer list or a different type', () => {
    const pair = (key: string) => ({ key, value: '' });
    const conflicts = createConflictPredicate(['l[]', 'l/0', 'n[null]', 'm/a', 'v'].map(pair));
    const leftovers = ['l/1', 'l/0/x', 'n', 'm{}', 'm', 'v[]', 'v/x', 'm/b', 'other'];
    expect(leftovers.filter((key) => !conflicts(pair(key)))).toEqual(['m/b', 'other']);
  });
});

describe('a lossless import', () => {
  it('produces the same keys for JSON, YAML and TOML', async () => {
    const { map } = fc.letrec((tie) => ({
      node: fc.oneof(
        { maxDepth: 3 },
        names,
        fc.integer(),
        fc.boolean(),
        fc.array(tie('node'), { maxLength: 3 }),
        tie('map'),
      ),
      map: fc.dictionary(names, tie('node'), { maxKeys: 3, noNullPrototype: true }),
    }));
    await fc.assert(
      fc.property(map, (data) => {
        const keys = flattenToKeys('a.json', JSON.stringify(data));
        expect(flattenToKeys('a.yaml', toYaml(data, { blockQuote: false }))).toEqual(keys);
        expect(flattenToKeys('a.toml', toToml(data))).toEqual(keys);
      }),
    );
  });

  it.each<[string, string | Buffer, object]>([
    [
      'a.yaml',
      'a: [e2, ., y, 1.10, 010]',
      { 'a[]': '', 'a/0': 'e2', 'a/1': '.', 'a/2': 'y', 'a/3': '1.10', 'a/4': '010' },
    ],
    ['a.yaml', 'a: []\nb:\nc: {}\nd: ""\ne: "null"', { 'a[]': '', 'b[null]': '', 'c{}': '', d: '', e: 'null' }],
    [
      'a.yaml',
      'a: &x {404: p, k.io/s: q}\nb: {<<: *x, 404: r}',
      { 'a/("404")': 'p', 'a/["k.io%2Fs"]': 'q', 'b/("404")': 'r', 'b/["k.io%2Fs"]': 'q' },
    ],
    ['a.yaml', '---\na: 1\n---\n---\na: 2', { '0/a': '1', '1/a': '2' }],
    ['a.json', '\ufeff// c\n{"a": 2.0, /* c */ "b": 12345678901234567890,}', { a: '2.0', b: '12345678901234567890' }],
    [
      'a.toml',
      'a = 1.10\nb = 2020-01-01T00:00:00.123456Z\n[c]',
      { a: '1.10', b: '2020-01-01T00:00:00.123456Z', 'c{}': '' },
    ],
    [
      'a.properties',
      'a.b=1\r\na.b.C : x\\\r\n  y\r\nl[0]=\\u00e9',
      { 'a/b': '1', 'a/("b.C")': 'xy', 'l[]': '', 'l/0': 'é' },
    ],
    ['.env', Buffer.from('\ufeffA=1\r\n', 'utf16le'), { A: '1' }],
    [
      '.env.prod',
      `export A=x#y # c\nB="1\\n2\n3" # c\nC='it'\\''s $X'\nD= # c`,
      { A: 'x#y', B: '1\n2\n3', C: "it's $X", D: '' },
    ],
    ['.env', `A='Let\\'s go'\nB: x\nC='dir\\' # the users'`, { A: "Let's go", B: 'x', C: 'dir\\' }],
  ])('reads %s: %s', (file, text, keys) => {
    expect(flattenToKeys(file, text)).toEqual(keys);
  });

  it.each([
    ['a.yaml', 'a: 1\nb: !Ref x'],
    ['a.yaml', 'a: 1\nb: {{ x }}'],
    ['a.yaml', 'a: 1\na: 2'],
    ['a.yaml', '---\nspring.config.activate.on-profile: dev'],
    ['a.json', '{"a": 1,\n"a": 2}'],
    ['a.json', '{\n"a": "\\ud800"}'],
    ['a.json', `\n${'['.repeat(101)}`],
    ['a.toml', 'a = 1\nb ='],
    ['a.properties', 'a=1\nb=C:\\users'],
    ['a.env', 'A=1\nB'],
    ['a.env', 'A=1\nB="x'],
    ['a.properties', Buffer.from('a=1\nb=café', 'latin1')],
  ])('rejects %s and reports the line number: %j', (file, text) => {
    expect(() => flattenToKeys(file, text)).toThrow(new RegExp(`^${file}.*line 2`));
  });
});

it('--flatten produces the same keys as confd, never stores NaN, and warns about every lossy conversion', () => {
  const warnings: string[] = [];
  const text = 'a: [., e2, 12e4567, 1e3]\nb: []\nc:\nd/e: x\n---\nf: 1';
  const keys = flattenLikeConfd('a.yml', Buffer.from(text), (warning) => warnings.push(warning));
  expect(Object.fromEntries(keys)).toEqual({ 'a/0': '.', 'a/1': 'e2', 'a/2': '12e4567', 'a/3': '1000', 'd/e': 'x' });
  expect(warnings).toEqual([
    'a.yml: the document at line 6 is dropped',
    'a.yml: a/3 is not stored as it is written',
    'a.yml: b is dropped, because it is an empty list',
    'a.yml: c is dropped, because it is null',
    'a.yml: the name "d/e" is read as a path',
  ]);
});

describe('a Spring repository', () => {
  const profileDocument = (profiles: string) => `\n---\nspring.config.activate.on-profile: "${profiles}"\n`;
  const importFiles = (files: Record<string, string>, profiles?: string[]) =>
    Object.fromEntries(
      importSpringRepository(
        new Map(Object.entries(files).map(([name, text]) => [name, Buffer.from(text)])),
        profiles,
        () => {},
      ),
    );

  it("preserves Spring's precedence and values", () => {
    const files = {
      'application.yml': `port: 1\non: off${profileDocument('eu | us')}port: 2`,
      'my-shop.yml': 'port: 3\nl: [a, b]\nm: {"[/api/**]": 1.10}',
      'my-shop.properties': 'l[0]=c',
      'my-shop-eu.yml': 'port: 010',
    };
    expect(importFiles(files)).toEqual({
      'application/port': '1',
      'application/on': 'false',
      'application,eu/port': '2',
      'application,us/port': '2',
      'my-shop/port': '3',
      'my-shop/l[]': '',
      'my-shop/l/0': 'c',
      'my-shop/m/["%2Fapi%2F**"]': '1.1',
      'my-shop,eu/port': '8',
      'my-shop,us/port': '3',
    });
  });

  it('imports both interpretations of an ambiguous file name unless profiles are specified', () => {
    const files = { 'api.yml': '', 'api-edge.yml': 'a: 1' };
    const keys = [undefined, ['edge'], ['prod']].map((profiles) => Object.keys(importFiles(files, profiles)));
    expect(keys).toEqual([['api-edge/a', 'api,edge/a'], ['api,edge/a'], ['api-edge/a']]);
  });

  it.each(['!dev', 'a & b'])('rejects the profile expression %s', (expression) => {
    expect(() => importFiles({ 'a.yml': `a: 1${profileDocument(expression)}` })).toThrow(
      'a.yml, line 3: the profile expression',
    );
  });
});
