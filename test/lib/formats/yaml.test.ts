import { describe, expect, it } from 'vitest';
import { DEPTH_MAX } from '../../../lib/formats/depth.ts';
import { FormatError } from '../../../lib/formats/format-error.ts';
import { ALIAS_EXPANSION_MAX, parseYaml, type YamlOptions } from '../../../lib/formats/yaml.ts';

const read = (text: string, options?: YamlOptions): unknown[] => [...parseYaml(text, options)].map(({ data }) => data);

/** Generators for documents nested `levels` deep, one for each form of nesting in YAML. */
const nestingForms: [string, (levels: number) => string][] = [
  ['flow lists', (levels) => '['.repeat(levels) + ']'.repeat(levels)],
  ['unterminated flow lists', (levels) => '['.repeat(levels)],
  ['flow maps', (levels) => '{a: '.repeat(levels) + '}'.repeat(levels)],
  ['flow maps without values', (levels) => '{? '.repeat(levels) + '}'.repeat(levels)],
  ['pairs in flow lists', (levels) => '[a: '.repeat(levels / 2) + ']'.repeat(levels / 2) + (levels % 2 ? '[' : '')],
  ['indented maps', (levels) => Array.from({ length: levels }, (_, i) => `${' '.repeat(i)}a:\n`).join('')],
  ['indented lists', (levels) => Array.from({ length: levels }, (_, i) => `${' '.repeat(i)}-\n`).join('')],
  ['lists on one line', (levels) => '- '.repeat(levels)],
  ['maps as keys', (levels) => '? '.repeat(levels)],
  [
    'aliases',
    (levels) =>
      `a0: &a0 {}\n${Array.from({ length: levels - 2 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}]\n`).join('')}`,
  ],
];

describe('YAML', () => {
  describe.each(nestingForms)('with nested %s', (_name, text) => {
    it(`rejects more than ${DEPTH_MAX} levels`, () => {
      const message = `more than ${DEPTH_MAX} levels of nested maps and lists at line `;
      for (const levels of [DEPTH_MAX + 2, 2_000]) {
        expect(() => read(text(levels))).toThrow(message);
        expect(() => read(text(levels), { schema: 'failsafe' })).toThrow(message);
      }
    });

    it('allows nesting up to the limit', () => {
      let message = '';
      try {
        read(text(DEPTH_MAX));
      } catch (error) {
        ({ message } = error as Error);
      }
      expect(message).not.toContain('levels');
    });
  });

  it.each([
    ['a: 1\nb: c: d\n', 2, 'Nested mappings are not allowed in compact mappings at line 2, column 4'],
    ['a: 1\nb: 2\na: 3\n', 3, 'duplicate key "a" at line 3, column 1'],
    ['a: 1\nb: *c\n', 2, '*c must come after the complete definition of the anchor &c at line 2, column 4'],
    ['a: &a [1, *a]\n', 1, '*a must come after the complete definition of the anchor &a'],
    ['a: 1\n---\n- b\n- {<<: 5}\n', 3, 'Merge sources must be maps or map aliases'],
  ])('rejects %j and reports the line number', (text, line, message) => {
    let caught: unknown;
    try {
      read(text, { merge: true });
    } catch (error) {
      caught = error;
    }
    expect(caught).toBeInstanceOf(FormatError);
    expect(caught).toMatchObject({ line, message: expect.stringContaining(message) });
  });

  it('limits the expanded size of aliases, not how often they are used', () => {
    const uses = 1_000;
    expect(read(`a: &a {b: 1}\nc: [${'*a, '.repeat(uses)}]\n`)).toEqual([
      { a: { b: 1 }, c: Array(uses).fill({ b: 1 }) },
    ]);
    const bomb = Array.from({ length: 9 }, (_, i) => `a${i + 1}: &a${i + 1} [${`*a${i}, `.repeat(9)}]\n`).join('');
    expect(() => read(`a0: &a0 [${'x, '.repeat(9)}]\n${bomb}`)).toThrow(
      `aliases expand to more than ${ALIAS_EXPANSION_MAX} values at line 6`,
    );
  });

  it('resolves an alias to the most recent anchor with that name', () => {
    expect(read('a: &x 1\nb: *x\nc: &x {d: 2}\ne: {<<: *x, f: *x}\n', { merge: true })).toEqual([
      { a: 1, b: 1, c: { d: 2 }, e: { d: 2, f: { d: 2 } } },
    ]);
  });

  it('preserves map keys as written', () => {
    const text = 'on: 1\n010: 2\n~: 3\n';
    expect(read(text, { version: '1.1' })).toEqual([{ on: 1, '010': 2, '~': 3 }]);
  });

  it('reports the line number of each key', () => {
    const [document] = parseYaml('a: 1\n\nb:\n  a: 2\n');
    expect([['a'], ['b'], ['b', 'a'], ['c']].map((path) => document!.findKeyLine(path))).toEqual([1, 3, 4, 1]);
  });

  it('parses documents lazily', () => {
    const [first] = parseYaml('a: 1\n---\nb: [\n');
    expect(first?.data).toEqual({ a: 1 });
  });
});
