import { describe, expect, it } from 'vitest';
import { KeyTree } from '../../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../../confd/keys/reader.ts';
import { compileTemplate } from '../../../../confd/templates/template-engine.ts';

function render(engine: 'go' | 'handlebars', template: string, value: string): string {
  const tree = new KeyTree();
  tree.set('/a', value);
  const context = { names: { addresses: () => [], services: () => [] }, now: new Date(0) };
  return compileTemplate('t', Buffer.from(template), engine)
    .render(new TrackingReader(tree, '', ['']), context)
    .toString();
}

describe.each(['go', 'handlebars'] as const)('quoting functions in %s templates', (engine) => {
  const apply = (name: string, value: string) => render(engine, `{{${name} (getv "/a")}}`, value);

  it.each(['shellQuote', 'haproxyQuote', 'nginxQuote', 'systemdQuote', 'haproxyName'])(
    '%s leaves plain words unchanged',
    (name) => {
      for (const word of ['web-1', '10.0.0.7:80', 'a_b.c']) expect(apply(name, word)).toBe(word);
      expect(render(engine, `{{${name} 80}}`, '')).toBe('80');
    },
  );

  it.each([
    ['shellQuote', 'a $b `c` \\ "d" it\'s 5% é', '"a \\$b \\`c\\` \\\\ \\"d\\" it\'s 5% é"'],
    ['shellQuote', '', '""'],
    ['haproxyQuote', 'a\n#"b" $c', '"a\\n#\\"b\\" \\$c"'],
    ['haproxyQuote', '[::1]:80', '[::1]:80'],
    ['nginxQuote', 'a;b{}\n"\\', '"a;b{}\\n\\"\\\\"'],
    ['systemdQuote', 'a b 5%\n', '"a b 5%%\\n"'],
    ['haproxyName', 'my shop', 'my_shop-21e02318'],
    ['haproxyName', 'my  shop', 'my_shop-'],
    ['haproxyName', 'ü', '_-'],
  ])('%s escapes %j', (name, value, expected) => {
    expect(apply(name, value).slice(0, expected.length)).toBe(expected);
  });

  it.each([
    ['shellQuote', 'a\0', 'NUL byte'],
    ['nginxQuote', 'a$b', 'a dollar sign, which nginx treats as a variable'],
    ['systemdQuote', 'a$b', 'use shellQuote and an EnvironmentFile= instead'],
    ['haproxyName', '', 'the name is empty'],
  ])('%s rejects %j', (name, value, message) => {
    expect(() => apply(name, value)).toThrow(new RegExp(`${name}: .*${message}`));
  });
});
