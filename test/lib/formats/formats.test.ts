import { describe, expect, it } from 'vitest';
import { DEPTH_MAX, TOO_DEEP_MESSAGE } from '../../../lib/formats/depth.ts';
import { detectFormat } from '../../../lib/formats/detect-format.ts';
import { FormatError } from '../../../lib/formats/format-error.ts';
import { parseJson } from '../../../lib/formats/json.ts';
import { parseToml } from '../../../lib/formats/toml.ts';
import { parseYaml } from '../../../lib/formats/yaml.ts';

const parsers = {
  toml: parseToml,
  yaml: (text: string) => [...parseYaml(text)],
  json: parseJson,
};

function captureParseError(format: keyof typeof parsers, text: string): FormatError {
  try {
    parsers[format](text);
  } catch (error) {
    if (error instanceof FormatError) return error;
  }
  throw new Error(`${format} accepts ${JSON.stringify(text)}`);
}

describe('parse errors', () => {
  it.each([
    ['toml', 'a = 1\nb = \n', 'Invalid TOML document: invalid value at line 2, column 5'],
    ['json', '{\n  "a": 1,\n  "b": }\n', "Unexpected token '}' at line 3, column 8"],
    [
      'json',
      '{\n  "a": 1,\n  "long enough": true,\n  "b": nan,\n  "c": "and more"\n}\n',
      "Unexpected token 'a' at line 4, column 9",
    ],
    ['json', '{"a": 1', "Expected ',' or '}' after property value in JSON at line 1, column 8"],
    ['json', '{"a": [1, 2}', "Expected ',' or ']' after array element in JSON at line 1, column 12"],
    ['json', '{"a": 1,}', 'JSON does not allow a trailing comma before } or ] at line 1, column 9'],
    ['yaml', 'a: 1\nb: c: d\n', 'at line 2, column 4'],
  ] as const)('report the position in %s %j', (format, text, message) => {
    expect(captureParseError(format, text).message).toContain(message);
  });

  it.each([
    ['toml', 'a = 1\nb =\u00a02\n', 'found a no-break space (U+00A0) at line 2, column 4'],
    ['toml', 'a = 1\n\u200bb = 2\n', 'found a zero-width space (U+200B) at line 2, column 1'],
    ['json', '{\n  "a":\u00a01\n}', 'found a no-break space (U+00A0) at line 2, column 7'],
    ['json', '{\u2028"a": 1}', 'found a line separator (U+2028) at line 1, column 2'],
    ['yaml', 'db:\n  host:\u00a0db1\n  port: 5432\n', 'found a no-break space (U+00A0) at line 2, column 8'],
    ['yaml', 'db:\n  host: db1\n\u00a0\u00a0port: 5432\n', 'found a no-break space (U+00A0) at line 3, column 1'],
    ['yaml', 'a: 1\n\u00a0b: 2\n', 'found a no-break space (U+00A0) at line 2, column 1'],
  ] as const)('name the invisible character in %s %j', (format, text, message) => {
    expect(captureParseError(format, text).message).toContain(message);
  });

  it.each([
    ['json', (levels: number) => '['.repeat(levels) + ']'.repeat(levels)],
    ['json', (levels: number) => `${'{"a": '.repeat(levels)}1${'}'.repeat(levels)}`],
    ['toml', (levels: number) => `${'a.'.repeat(levels - 1)}a = 1\n`],
    ['toml', (levels: number) => `a = ${'['.repeat(levels - 1)}${']'.repeat(levels - 1)}\n`],
  ] as const)('report %s nested more than 100 levels deep (case %#)', (format, text) => {
    parsers[format](text(DEPTH_MAX));
    expect(captureParseError(format, text(DEPTH_MAX + 1)).message).toBe(TOO_DEEP_MESSAGE);
    expect(captureParseError(format, text(100_000))).toBeInstanceOf(FormatError);
  });

  it.each(['toml', 'yaml', 'json'] as const)('point out Markdown code fences in %s', (format) => {
    expect(captureParseError(format, `\`\`\`${format}\na\n\`\`\`\n`).message).toContain(
      'remove the Markdown code fences (```)',
    );
  });

  it('do not mention an invisible character that is far from the error', () => {
    expect(captureParseError('toml', `a = "1\u00a0000"\n${'\n'.repeat(10)}b = \n`).message).not.toContain('U+00A0');
  });
});

it('file extensions are case-insensitive', () => {
  const names = ['a.toml', 'WEB.YAML', 'web.Yml', 'values.JSON', 'a.json.bak', 'yaml'];
  expect(names.map(detectFormat)).toEqual(['toml', 'yaml', 'yaml', 'json', undefined, undefined]);
});
