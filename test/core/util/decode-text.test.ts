import { describe, expect, it } from 'vitest';
import { decodeText } from '../../../core/util/decode-text.ts';

const text = 'name: "größe"\r\n# end\n';
const utf16be = (value: string) => Buffer.from(value, 'utf16le').swap16();

describe('decodeText()', () => {
  it.each([
    ['UTF-8', Buffer.from(text)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\uFEFF${text}`)],
    ['UTF-16 as written by Windows', Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['UTF-16 without a byte-order mark', Buffer.from(text, 'utf16le')],
    ['big-endian UTF-16', utf16be(`\uFEFF${text}`)],
    ['big-endian UTF-16 without a byte-order mark', utf16be(text)],
  ])('reads %s', (_name, bytes) => {
    expect(decodeText(bytes)).toBe(text);
  });

  it('reads an empty file and lines that end with a bare carriage return', () => {
    expect(decodeText(new Uint8Array())).toBe('');
    expect(decodeText(Buffer.from('# a\rname: b\r'))).toBe('# a\nname: b\n');
  });

  it('rejects other encodings and reports the line number, but tolerates them in comments', () => {
    const latin1 = (value: string) => Buffer.from(value, 'latin1');
    expect(() => decodeText(latin1('a: 1\nname: größe # x\n'))).toThrow(
      'line 2 is not valid UTF-8: save the file as UTF-8',
    );
    expect(decodeText(latin1('# größe\na: 1 # für alle'))).toBe('# gr\uFFFD\uFFFDe\na: 1 # f\uFFFDr alle');
  });
});
