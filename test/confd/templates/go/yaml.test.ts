import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { Budget } from '../../../../lib/go-template/budget.ts';
import { parseAnyJson } from '../../../../lib/go-template/json.ts';
import { writeYaml } from '../../../../lib/go-template/yaml.ts';
import { render } from './render.ts';

it('lays out YAML as consul-template does', () => {
  expect(render('{{dict "z" (list 1 (dict "a" true)) "b" (dict) "c" 9007199254740993 "d" nil | toYAML}}')).toBe(
    'b: {}\nc: 9007199254740993\nd: null\nz:\n- 1\n- a: true',
  );
});

it('writes values that YAML 1.1 and 1.2 both read back unchanged', async () => {
  const tricky = fc.constantFrom(
    'no',
    'on',
    '1:30',
    '0o17',
    '017',
    '1e3',
    '~',
    '',
    '<<',
    'a\n',
    ' a\n b\n\n',
    '2001-01-01',
    'é',
  );
  const text = fc.oneof(tricky, fc.string());
  const value = fc.oneof(text, fc.integer(), fc.boolean(), fc.array(text));
  await fc.assert(
    fc.property(fc.dictionary(text, value), (data) => {
      const json = JSON.stringify(data);
      const budget = new Budget();
      const yaml = writeYaml(parseAnyJson(Buffer.from(json).toString('latin1'), budget), budget);
      for (const version of ['1.1', '1.2'] as const)
        expect(parse(Buffer.from(yaml, 'latin1').toString(), { version })).toEqual(JSON.parse(json));
    }),
  );
});

it('quotes `=`, which YAML 1.1 reserves', () => {
  expect(render('{{dict "a" "=" | toYAML}}')).toBe('a: "="');
});

it('rejects bytes that YAML cannot hold, and output beyond the budget', () => {
  expect(() => render('{{toYaml "\\xff"}}')).toThrow('not UTF-8');
  expect(() => render('{{$l := list 1}}{{range 40}}{{$l = list $l $l}}{{end}}{{toYaml $l}}')).toThrow('the template');
});
