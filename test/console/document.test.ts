import { describe, expect, it } from 'vitest';
import type { ValueFormat } from '../../console/components/format.ts';
import { parseSettings } from '../../console/components/parse-settings.ts';

const read = (text: string, format: ValueFormat) => {
  const found = parseSettings(text, format);
  return found === undefined ? undefined : Object.fromEntries(found);
};

describe("a document's settings", () => {
  it('preserve the source text of each value', () => {
    const text = '{"id": 9007199254740993, "rate": 1.10, "paths": {"/refund": 5}, "tags": ["a", "b"], "none": {}}';
    expect(read(text, 'json')).toEqual({
      id: '9007199254740993',
      rate: '1.10',
      'paths /refund': '5',
      tags: '["a", "b"]',
      none: '{}',
    });
  });

  it('are parsed the same way from YAML, TOML and properties', () => {
    const yaml =
      '# limits\nport: 80\npaths:\n  /refund: 5\n  "a b": "x"\nhosts:\n  - name: a\n    port: &p 1\n  - b\nlast:\n';
    expect(read(yaml, 'yaml')).toEqual({
      port: '80',
      'paths /refund': '5',
      'paths a b': '"x"',
      'hosts 1 name': 'a',
      'hosts 1 port': '&p 1',
      'hosts 2': 'b',
      last: '',
    });
    expect(read('port = 80\n[paths]\n"/refund" = 5\nat = 2026-01-31\n[[hosts]]\nname = "a"\n', 'toml')).toEqual({
      port: '80',
      'paths /refund': '5',
      'paths at': '2026-01-31',
      'hosts 1 name': '"a"',
    });
    expect(read('# x\nport=80\r\nname : a b \n[db]\nlong = a\\\n  b\n', 'properties')).toEqual({
      port: '80',
      name: 'a b',
      'db long': 'ab',
    });
  });

  it.each([
    ['{"a": }', 'json'],
    ['[1, 2', 'json'],
    ['7', 'json'],
    ['a: [1, 2\nb: c', 'yaml'],
    ['a: 1\n---\nb: 2\n', 'yaml'],
    ['a = ', 'toml'],
    ['no setting', 'properties'],
    ['a', 'text'],
    [`${'{"a":'.repeat(200)}1${'}'.repeat(200)}`, 'json'],
  ] as const)('are undefined for %j parsed as %s', (text, format) => {
    expect(read(text, format)).toBeUndefined();
  });
});
