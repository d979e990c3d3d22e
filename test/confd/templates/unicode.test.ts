import { describe, expect, it } from 'vitest';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import { compileTemplate } from '../../../confd/templates/template-engine.ts';
import { bytesToText } from '../../../lib/text/byte-text.ts';

/**
 * Each case has a call (VALUE is the value of key /a), that value, and the output of Go 1.26. JavaScript's built-in
 * functions give a different result in every case.
 */
const cases: readonly (readonly [string, string, string])[] = [
  ['toUpper VALUE', 'straße ŉ ǆ ǰ ﬁ ᾳ ΐ ı ſ', 'STRAßE ŉ Ǆ ǰ ﬁ ᾼ ΐ I S'],
  ['toLower VALUE', 'İI ΣΑΣ ẞ Ǆ', 'ii σασ ß ǆ'],
  ['len VALUE', 'a\xff', '2'],
  ['len (split VALUE "")', '😀\xff', '2'],
  ['printf "%5s|%-3s|%.1s" VALUE VALUE VALUE', 'ßŉ', '   ßŉ|ßŉ |ß'],
  ['printf "%q" VALUE', 'ß\u00ad\u200b\x07', '"ß\\u00ad\\u200b\\a"'],
];

function render(engine: 'go' | 'handlebars', call: string, value: string): string {
  const tree = new KeyTree();
  // A trailing U+00FF represents the raw byte 0xff.
  const bytes = /^(.*?)(\xff)?$/su.exec(value)!;
  tree.set('/a', bytesToText(Buffer.concat([Buffer.from(bytes[1]!), Buffer.from(bytes[2] ?? '', 'latin1')])));
  const context = { names: { addresses: () => [], services: () => [] }, now: new Date(0) };
  const template = `{{${call.replaceAll('VALUE', '(getv "/a")')}}}`;
  return compileTemplate('t', Buffer.from(template), engine)
    .render(new TrackingReader(tree, '', ['']), context)
    .toString();
}

describe.each(['go', 'handlebars'] as const)('%s templates', (engine) => {
  it.each(cases)('print {{%s}} for %j as Go does', (call, value, printed) => {
    expect(render(engine, call, value)).toBe(printed);
  });
});

it('Handlebars trims the same whitespace characters as Go', () => {
  expect(render('handlebars', 'trim VALUE', '\u0085 \ufeffx\u00a0\n')).toBe('\ufeffx');
});
