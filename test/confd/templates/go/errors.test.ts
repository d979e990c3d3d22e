import { describe, expect, it } from 'vitest';
import { GoTemplateError } from '../../../../lib/go-template/errors.ts';
import { NESTING_MAX } from '../../../../lib/go-template/parser.ts';
import { render } from './render.ts';

/** Templates paired with the expected error position and message. Positions match Go's; columns are 1-based. */
const parseErrors: readonly (readonly [string, string])[] = [
  ['a\n{{end}}', ':2:6: {{end}} without an {{if}}'],
  ['{{if 1}}x', ':1:10: unexpected end of file: missing {{end}}'],
  ['{{if 1}}{{else}}{{else}}{{end}}', 'unexpected second {{else}}'],
  ['one {{getv "/db/port"\n', ':2:1: unclosed action: "}}" is missing'],
  ['{{"a}}', ':1:3: string without a closing "'],
  ['{{`a}}', 'unclosed raw string'],
  ['{{/* a }}', 'unclosed comment'],
  ['{{/* a */ }}', 'expected "}}" immediately after the comment'],
  ['{{(1}}', 'unclosed "("'],
  ['{{1)}}', 'unmatched ")"'],
  ['{{1a}}', 'invalid number'],
  ['{{99999999999999999999}}', 'too large for an integer'],
  ['{{"\\q"}}', 'invalid escape in a string'],
  ['{{$x}}', 'variable $x is not defined here'],
  ['{{if $x := 1}}{{end}}{{$x}}', ':1:24: variable $x is not defined here'],
  ['{{if false}}{{title "x"}}{{end}}', ':1:15: function "title" not defined'],
  ['{{cgetv "/secret"}}', 'function "cgetv" not defined: PGP-encrypted values are not supported'],
  ['{{"a" | "b"}}', 'part 2 of the pipeline is not a function'],
  ['{{break}}', '{{break}} outside {{range}}'],
  ['{{range 1}}{{block "b" 1}}{{break}}{{end}}{{end}}', '{{break}} outside {{range}}'],
  ['{{define "a"}}x{{end}}{{define "a"}}y{{end}}', 'template "a" is defined twice'],
  ['{{}}', 'missing value for an action'],
  ['{{#if}}', 'unexpected "#" in an action'],
  [`${'{{if 1}}'.repeat(NESTING_MAX + 1)}`, `more than ${NESTING_MAX} nested blocks`],
];

const executionErrors: readonly (readonly [string, string])[] = [
  ['a\n b {{getv "/none"}}', ':2:6: executing "test.tmpl" at <getv "/none">: getv: key does not exist: /none'],
  ['{{define "t"}}{{get "/none"}}{{end}}{{template "t"}}', 'executing "t" at <get "/none">: get: key does not exist'],
  ['{{split "a"}}', 'at <split>: wrong number of arguments for split: expected 2, got 1'],
  ['{{printf}}', 'at <printf>: wrong number of arguments for printf: expected at least 1, got 0'],
  ['{{toUpper 5}}', 'at <5>: expected string, but the value is of type int'],
  ['{{add "1" 2}}', 'at <"1">: expected int, but the value is of type string'],
  ['{{add 1.5 2}}', 'at <1.5>: expected an integer, not 1.5'],
  ['{{getv "/db/port" | add 1}}', 'at <add 1>: expected int, but the value is of type string'],
  ['{{toUpper (json "{}").a}}', 'expected string, but there is no value'],
  ['{{$p := getv "/db/port"}}{{$p.Name}}', 'at <$p.Name>: a value of type string has no field Name'],
  ['{{(get "/db/port").Port}}', 'a value of type memkv.KVPair has no field Port'],
  ['{{range $x := jsonArray "[null]"}}{{$x.a}}{{end}}', 'cannot read field a of nil'],
  ['{{gt (json (getv "/json")).port 30}}', 'gt: incompatible types for comparison: float64 and int'],
  ['{{lt true false}}', 'lt: values of type bool cannot be ordered'],
  ['{{eq (split "a" ",") (split "a" ",")}}', 'eq: values of type []string cannot be compared'],
  ['{{index (split "a" ",") 1}}', 'index: index out of range: 1'],
  ['{{div 1 0}}', 'div: division by zero'],
  ['{{json (getv "/array")}}', 'json: the JSON is an array, not an object'],
  ['{{json (getv "/html")}}', 'json: invalid JSON'],
  ['{{range "x"}}{{end}}', 'at <range "x">: cannot range over a value of type string'],
  ['{{gets "/["}}', 'gets: syntax error in pattern "/["'],
  ['{{template "none"}}', 'template "none" is not defined'],
  ['{{map "a"}}', 'map: names and values must come in pairs'],
  ['{{call 1}}', 'call: a value of type int is not a function'],
];

describe('Go template errors', () => {
  it.each([...parseErrors, ...executionErrors])('report the position and cause: %.60j', (template, message) => {
    expect(() => render(template)).toThrow(GoTemplateError);
    expect(() => render(template)).toThrow(message);
    expect(() => render(template)).toThrow(/^\/etc\/confd\/templates\/test\.tmpl:\d+:\d+: /);
  });

  it('never include a stored value', () => {
    for (const call of ['json', 'atoi', 'parseBool', 'base64Decode']) {
      expect(() => render(`{{${call} (getv "/html")}}`)).toThrow(/^(?!.*Tom)/s);
    }
  });
});
