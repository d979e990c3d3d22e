import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DEPTH_MAX, TOO_DEEP_MESSAGE } from '../../../lib/formats/depth.ts';
import { FormatError } from '../../../lib/formats/format-error.ts';
import { parseHcl } from '../../../lib/formats/hcl.ts';

describe('parseHcl', () => {
  it.each<[string, unknown]>([
    ['', {}],
    ['# a\n// b\n/* c\n*/ a = 1 # d', { a: 1 }],
    ['a = true, "b c" = false d.e-f = "#",', { a: true, 'b c': false, 'd.e-f': '#' }],
    ['a = [0x1F, 010, -3, 1.5, 1e3, .5,]', { a: [31, 8, -3, 1.5, 1000, 0.5] }],
    ['a = "\\"\\\\\\n\\u00e9\\xc3\\xa9\\101\\U0001F600$"', { a: '"\\\nééA😀$' }],
    [`a = "\${f("\\n", {})} b"`, { a: `\${f("\\n", {})} b` }],
    ['a = <<EOF\r\n "x\\n"\r\nEOF\r\nb = 1', { a: ' "x\\n"\n', b: 1 }],
    ['a = <<-EOF\n   x\n  y\n  EOF\n', { a: ' x\ny\n' }],
    ['a = <<-EOF\n   x\ny\n  EOF\n', { a: '   x\ny\n' }],
    ['service { check = { ttl = "1s" } }', { service: { check: { ttl: '1s' } } }],
    ['a "b" c { d = 1 }', { a: { b: { c: { d: 1 } } } }],
    ['a { n = 1 } a = { n = 2 } a = [{ n = 3 }]', { a: [{ n: 1 }, { n: 2 }, { n: 3 }] }],
    ['a = 1 a = 2 b = ["x"] b = ["y"]', { a: 2, b: ['x', 'y'] }],
    [' {"a": {"b": 1}}', { a: { b: 1 } }],
  ])('parses %j', (text, expected) => {
    expect(parseHcl(text)).toEqual(expected);
  });

  it.each([
    ['a = web', 'expected a value (strings need double quotes)'],
    ['a =', 'expected a value'],
    ['a {', 'expected a key or "}"'],
    ['a b = 1', 'expected "{" after the block label'],
    ['a = [1 2]', 'expected "," or "]"'],
    ['a: 1', 'unexpected ":"'],
    ['a = "x\n"', 'unterminated string'],
    ['a = "${x"', 'unterminated string'],
    ['a = "\\q"', 'invalid escape sequence'],
    ['a = "\\U00110000"', 'invalid escape sequence'],
    ['a = 08', 'invalid number 08'],
    ['a = <<EOF\nx\n', 'unterminated heredoc EOF'],
    ['/* a', 'unterminated comment'],
    ['a = 1 a {}', '"a" is repeated with a different type'],
  ])('rejects %j and reports the line number', (text, reason) => {
    expect(() => parseHcl(`first = 1\r\n${text}`)).toThrow(`${reason} at line 2,`);
  });

  it('treats __proto__ as an ordinary key and label', () => {
    expect(JSON.stringify(parseHcl('__proto__ __proto__ { a = 1 }'))).toBe('{"__proto__":{"__proto__":{"a":1}}}');
  });

  it('limits nesting depth', () => {
    expect(() => parseHcl(`${'a '.repeat(DEPTH_MAX - 1)}{}`)).not.toThrow();
    const repeated = 'a {} a {'.repeat(DEPTH_MAX / 2) + '}'.repeat(DEPTH_MAX / 2);
    for (const text of ['a {'.repeat(1e5), 'a '.repeat(1e5), `a = ${'['.repeat(1e5)}`, repeated]) {
      expect(() => parseHcl(text)).toThrow(TOO_DEEP_MESSAGE);
    }
  });

  it('throws only FormatError', async () => {
    const unit = fc.constantFrom(...'a ={}[],"\\\n#1-'.split(''), 'a = ', '${', '<<a\n', '/*', '*/');
    await fc.assert(
      fc.property(fc.string({ unit }), (text) => {
        try {
          parseHcl(text);
        } catch (error) {
          expect(error).toBeInstanceOf(FormatError);
        }
      }),
    );
  });
});
