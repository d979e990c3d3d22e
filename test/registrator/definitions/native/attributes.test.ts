import { expect, it } from 'vitest';
import { parseDefinitionsWithSchema } from '../../../packaging/docgen/fields/schemas.ts';

const buildToml = (attrs: string): string => `[[service]]\nname = "web"\nport = 80\nattrs = { ${attrs} }\n`;
const buildHcl = (meta: string): string => `service {\n name = "web"\n port = 80\n meta { ${meta} }\n}\n`;

it.each([
  ['a.toml', buildToml],
  ['a.hcl', buildHcl],
])('warns about an invalid hold attribute in %s', (file, define) => {
  const warn = (attribute: string) => parseDefinitionsWithSchema(file, define(attribute)).warnings;
  expect(['hold = "1d"', 'hold = "1h30m"', 'hold = false', 'hold = true', 'a = 1'].flatMap(warn)).toEqual([]);
  expect(warn('Hold = "1 day"')).toEqual([expect.stringContaining('hold = "1 day" turns off outage protection')]);
});

const NUMBERS = 'version = 1.10, major = 2.0, commit = 1234e56, count = 3, note = "x = 1.10 y"';
it.each([
  ['a.toml', buildToml(NUMBERS)],
  ['a.hcl', buildHcl(NUMBERS)],
  ['a.json', `{"name":"web","port":80.0,"attrs":{${NUMBERS.replace(/(\w\w+) =/g, '"$1":')}}}`],
])('preserves unquoted numbers in attributes verbatim in %s', (file, text) => {
  const { services, consul } = parseDefinitionsWithSchema(file, text);
  const expected = { version: '1.10', major: '2.0', commit: '1234e56', count: '3', note: 'x = 1.10 y' };
  expect(consul?.services ?? services).toMatchObject([{ port: 80, [consul ? 'meta' : 'attrs']: expected }]);
});
