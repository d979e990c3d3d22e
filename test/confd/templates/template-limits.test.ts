import { describe, expect, it } from 'vitest';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import { chooseEngine } from '../../../confd/templates/engine-choice.ts';
import { Template, TemplateError } from '../../../confd/templates/handlebars.ts';
import { ITEMS_MAX, STEPS_MAX, TEXT_BYTES_MAX } from '../../../lib/go-template/budget.ts';
import { TIER } from '../../support/tier.ts';

function render(text: string, servers = 0): string {
  const tree = new KeyTree();
  tree.set('/a', 'a');
  for (let i = 0; i < servers; i++) tree.set(`/web/${i}`, '10.0.0.1');
  const context = { names: { addresses: () => [], services: () => [] }, now: new Date(0) };
  return new Template('t', text, { again: '{{> again}}{{> again}}' }).render(
    new TrackingReader(tree, '', ['']),
    context,
  );
}

const STEP_LIMIT_ERROR = `the template exceeded the limit of ${STEPS_MAX} steps`;
const STRING_LIMIT_ERROR = `a string of more than ${TEXT_BYTES_MAX} bytes`;
const LIST_LIMIT_ERROR = `a list of more than ${ITEMS_MAX} items`;
/** Builds a template that doubles the variable `s` 40 times. */
const buildDoublingTemplate = (expression: string) =>
  `{{set "s" "xy"}}{{#each (seq 1 40)}}{{set "s" (${expression})}}{{/each}}`;

describe('Handlebars template limits', () => {
  it.each([
    ['{{#each (seq 1 3000)}}{{#each (seq 1 3000)}}{{#each (seq 1 3000)}}{{/each}}{{/each}}{{/each}}', STEP_LIMIT_ERROR],
    ...(TIER === 'quick'
      ? []
      : [['{{#seq 1 100000}}{{#seq 1 100000}}{{#if (eq this 0)}}x{{/if}}{{/seq}}{{/seq}}', STEP_LIMIT_ERROR]]),
    ['{{#each (seq 1 100000)}}{{#with (reverse (seq 1 100000))}}{{/with}}{{/each}}', STEP_LIMIT_ERROR],
    ['{{#each (seq 1 100000)}}{{#each (gets "/*")}}{{#each (seq 1 99)}}{{/each}}{{/each}}{{/each}}', STEP_LIMIT_ERROR],
    [
      `{{set "l" (list 1)}}{{#each (seq 1 40)}}{{set "l" (list (var "l") (var "l"))}}{{/each}}{{var "l"}}`,
      STEP_LIMIT_ERROR,
    ],
    [
      `{{set "l" (list 1)}}{{#each (seq 1 40)}}{{set "l" (list (var "l") (var "l"))}}{{/each}}{{toJson (var "l")}}`,
      STEP_LIMIT_ERROR,
    ],
    [
      `{{set "l" (list 1)}}{{#each (seq 1 40)}}{{set "l" (list (var "l") (var "l"))}}{{/each}}{{printf "%v" (var "l")}}`,
      STEP_LIMIT_ERROR,
    ],
    [`{{#each (seq 1 100000)}}${'text '.repeat(100)}{{/each}}`, STRING_LIMIT_ERROR],
    [`{{set "s" (printf "%1000000d" 1)}}{{#each (seq 1 100)}}{{var "s"}}{{/each}}`, STRING_LIMIT_ERROR],
    [buildDoublingTemplate('printf "%s%s" (var "s") (var "s")'), STRING_LIMIT_ERROR],
    [buildDoublingTemplate('join (list (var "s") (var "s")) ""'), STRING_LIMIT_ERROR],
    [buildDoublingTemplate('replace (var "s") "x" (var "s") -1'), STRING_LIMIT_ERROR],
    [buildDoublingTemplate('toJson (list (var "s") (var "s"))'), STRING_LIMIT_ERROR],
    [`{{set "s" (join (seq 1 100000) "\n")}}{{indent 1000 (var "s")}}`, STRING_LIMIT_ERROR],
    [`{{set "s" (printf "%1000000d" 1)}}{{len (split (var "s") "")}}`, LIST_LIMIT_ERROR],
  ])('stop %s', (template, message) => {
    expect(() => render(template)).toThrow(
      expect.objectContaining({ name: TemplateError.name, message: expect.stringContaining(message) }),
    );
  });

  it('stop infinitely recursive partials', () => {
    expect(() => render('{{> again}}')).toThrow(TemplateError);
  });

  it.each([
    ['blocks', '{{#if a}}'.repeat(20_000) + '{{/if}}'.repeat(20_000)],
    ['else if', `{{#if a}}${'{{else if a}}'.repeat(20_000)}{{/if}}`],
    ['inverse blocks', '{{^a}}'.repeat(20_000) + '{{/a}}'.repeat(20_000)],
    ['parentheses', `\n{{not ${'(not '.repeat(20_000)}a${')'.repeat(20_000)}}}`],
  ])('reject deeply nested %s before the parser recurses', (_, template) => {
    expect(() => new Template('t', template, {})).toThrow(
      /^t: line [12]: blocks or parentheses are nested more than 500 levels deep$/,
    );
    chooseEngine(template, false);
  });

  it('allow any number of sibling blocks', () => {
    const blocks = '{{#if (not (not 1))}}{{else if 1}}{{/if}}{{#if 0}}{{^}}y{{/if}}{{!-- {{#if}} --}}';
    // One more than the nesting limit.
    expect(render(blocks.repeat(501))).toHaveLength(501);
  });

  it('allow large output and apply to each render separately', () => {
    const lines = '{{#each (seq 1 20000)}}server {{this}} {{printf "10.0.0.%d" this}};\n{{/each}}';
    for (let i = 0; i < 5; i++) expect(render(lines).split('\n')).toHaveLength(20_001);
  });

  if (TIER === 'quick') return;

  it('allow as many keys as the renderer reads from a backend', () => {
    const lines = '{{#gets "/web/*"}}server {{base key}} {{value}};\n{{/gets}}';
    expect(render(lines, 499_999).split('\n')).toHaveLength(500_000);
  });
});
