import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ITEMS_MAX, STEPS_MAX, TEXT_BYTES_MAX } from '../../../../lib/go-template/budget.ts';
import { GoTemplateError } from '../../../../lib/go-template/errors.ts';
import { TEMPLATE_DEPTH_MAX } from '../../../../lib/go-template/executor.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { render } from './render.ts';

const STEP_LIMIT_MESSAGE = `the template exceeded the limit of ${STEPS_MAX} steps`;
const STRING_LIMIT_MESSAGE = `a string of more than ${TEXT_BYTES_MAX} bytes`;
const LIST_LIMIT_MESSAGE = `a list of more than ${ITEMS_MAX} items`;

describe('Go template limits', () => {
  it.each([
    ['{{range 9223372036854775807}}{{end}}', STEP_LIMIT_MESSAGE],
    ['{{range 1000000}}{{range 1000000}}{{$x := .}}{{end}}{{end}}', STEP_LIMIT_MESSAGE],
    ['{{define "a"}}{{template "a"}}{{end}}{{template "a"}}', `more than ${TEMPLATE_DEPTH_MAX} nested template calls`],
    ['{{$s := "x"}}{{range 100}}{{$s = print $s $s}}{{end}}', STRING_LIMIT_MESSAGE],
    ['{{$s := "xy"}}{{range 100}}{{$s = replace $s "x" $s -1}}{{end}}', STRING_LIMIT_MESSAGE],
    [
      '{{$l := split "a" ","}}{{$s := "x"}}{{range 24}}{{$s = print $s $s}}{{end}}{{join (split $s "") $s}}',
      LIST_LIMIT_MESSAGE,
    ],
    [`{{range 1000}}{{printf "%1000000d" 1}}{{end}}`, STRING_LIMIT_MESSAGE],
    [`{{seq 1 ${ITEMS_MAX + 1}}}`, LIST_LIMIT_MESSAGE],
    ['{{$m := map}}{{range 100000}}{{$m = map "m" $m}}{{end}}{{$m}}', 'is nested too deeply'],
  ])('abort %s', (template, message) => {
    expect(() => render(template)).toThrow(
      expect.objectContaining({ constructor: GoTemplateError, message: expect.stringContaining(message) }),
    );
  });

  it('allow large lists and output', () => {
    expect(render(`{{len (seq 1 ${ITEMS_MAX})}}`)).toBe(String(ITEMS_MAX));
    expect(render('{{range seq 1 20000}}server {{.}} {{printf "10.0.0.%d" .}};\n{{end}}').split('\n').length).toBe(
      20_001,
    );
  });
});

const word = fc.constantFrom(
  ...'getv gets ls split join printf print index slice len eq lt and or not json seq map reverse replace atoi add'.split(
    ' ',
  ),
  '"/db/port"',
  '"/web/*"',
  '"a,b"',
  '","',
  '"%d %s"',
  '`r`',
  '""',
  '0',
  '1',
  '-1',
  '1.5',
  "'x'",
  'nil',
  'true',
  '.',
  '$',
  '$x',
  '.Key',
  '$x.a',
  '(',
  ')',
  '|',
  ',',
  ':=',
  '=',
);
const actionBody = fc.array(word, { maxLength: 7 }).map((words) => words.join(' '));
const fragment = fc.oneof(
  fc.string({ unit: 'binary', maxLength: 5 }).map((text) => Buffer.from(text).toString('latin1')),
  actionBody.map((text) => `{{${text}}}`),
  actionBody.map((text) => `{{$x := ${text}}}`),
  fc
    .tuple(
      fc.constantFrom('if', 'with', 'range', 'range $i, $x :=', 'else if', 'block "a"', 'template "a"'),
      actionBody,
    )
    .map(([lead, text]) => `{{${lead} ${text}}}`),
  fc.constantFrom(
    '{{end}}',
    '{{else}}',
    '{{break}}',
    '{{continue}}',
    '{{define "a"}}',
    '{{template "a"}}',
    '{{- ',
    ' -}}',
    '{{',
    '}}',
    '{{/*',
    '*/}}',
  ),
);

describe('a random template', () => {
  it('either renders or fails with a line and column number', async () => {
    await fc.assert(
      fc.property(fc.array(fragment, { maxLength: 12 }), (pieces) => {
        const template = pieces.join('');
        try {
          expect(typeof render(template)).toBe('string');
        } catch (error) {
          expect(error).toBeInstanceOf(GoTemplateError);
          expect((error as Error).message).toMatch(/^\/etc\/confd\/templates\/test\.tmpl:\d+:\d+: /);
        }
      }),
      { numRuns: scaleRuns(2_000) },
    );
  });
});
