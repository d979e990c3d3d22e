import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { JsonStreamSplitter } from '../../../../server/api/gateway/json-sequence.ts';

const bytes = (text: string) => Buffer.from(text, 'utf8');

describe('JsonStreamSplitter', () => {
  it('yields the same objects regardless of how the input is split', async () => {
    const object = fc.dictionary(fc.string(), fc.jsonValue());
    await fc.assert(
      fc.property(
        fc.array(object, { maxLength: 5 }),
        fc.constantFrom('', '\n', '  ', '\r\n\t'),
        fc.nat(7),
        (objects, gap, cut) => {
          const all = bytes(objects.map((value) => JSON.stringify(value)).join(gap));
          const sequence = new JsonStreamSplitter(1 << 20);
          const found: string[] = [];
          for (let at = 0; at < all.length; at += cut + 1) found.push(...sequence.push(all.subarray(at, at + cut + 1)));
          sequence.end();
          expect(found.map((text) => JSON.parse(text) as unknown)).toEqual(JSON.parse(JSON.stringify(objects)));
        },
      ),
    );
  });

  it('accepts an object at the size limit, and rejects a larger one', () => {
    const text = '{"a":"xxxx"}';
    expect([...new JsonStreamSplitter(text.length).push(bytes(text))]).toEqual([text]);
    expect(() => [...new JsonStreamSplitter(text.length - 1).push(bytes(text))]).toThrow(RosterError);
    const growing = new JsonStreamSplitter(8);
    expect([...growing.push(bytes('{"a":"'))]).toEqual([]);
    expect(() => [...growing.push(bytes('xxx'))]).toThrow('request body larger than max (9 vs. 8)');
  });

  it('rejects non-object values and incomplete input', () => {
    const broken = new JsonStreamSplitter(99).push(bytes('{} [1]'));
    expect(broken.next().value, 'what came before is there').toBe('{}');
    expect(() => broken.next()).toThrow('proto: syntax error (line 1:1): unexpected token [');
    const parseLazily = (text: string) => () => [...new JsonStreamSplitter(99).push(bytes(text))];
    expect(parseLazily('"a" {}')).toThrow('proto: syntax error (line 1:1): unexpected token "a"');
    expect(parseLazily('x')).toThrow("invalid character 'x' looking for beginning of value");
    expect(() => [...new JsonStreamSplitter(99).push(Uint8Array.of(0x7b, 0xff, 0x7d))]).toThrow('invalid UTF-8');
    const truncated = new JsonStreamSplitter(99);
    expect([...truncated.push(bytes('{"a":{'))]).toEqual([]);
    expect(() => truncated.end()).toThrow('unexpected EOF');
  });
});
