import { describe, expect, it } from 'vitest';
import { decodeText, FileDecoder } from '../../../lib/files/decode-text.ts';

const text = 'name: "größe"\r\n# end\n';
const utf16be = (value: string) => Buffer.from(value, 'utf16le').swap16();

describe('decodeText()', () => {
  it.each([
    ['UTF-8', Buffer.from(text)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\uFEFF${text}`)],
    ['UTF-16 as written by Windows', Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['big-endian UTF-16', utf16be(`\uFEFF${text}`)],
  ])('reads %s', (_name, bytes) => {
    expect(decodeText(bytes)).toBe(text);
  });

  it('reads an empty file and lines that end with a bare carriage return', () => {
    expect(decodeText(new Uint8Array())).toBe('');
    expect(decodeText(Buffer.from('# a\rname: b\r'))).toBe('# a\nname: b\n');
  });

  it.each([
    ['Latin-1', Buffer.from('a: 1\nname: größe\n', 'latin1'), 'line 2 is not valid UTF-8'],
    ['Latin-1 in a comment', Buffer.from('a: 1\n\n# für alle\n', 'latin1'), 'line 3 is not valid UTF-8'],
    ['truncated UTF-8', Buffer.from('a: 1\nb: ü').subarray(0, -1), 'line 2 is not valid UTF-8'],
    ['truncated UTF-16', Buffer.from('\uFEFFa\nb', 'utf16le').subarray(0, -1), 'line 2 is not valid UTF-16LE'],
    ['UTF-16 without a byte-order mark', Buffer.from('a: 1\n', 'utf16le'), 'line 1 contains a NUL byte'],
    ['big-endian UTF-16 without a byte-order mark', utf16be('a: 1\n'), 'line 1 contains a NUL byte'],
    ['UTF-32', Buffer.from('fffe000061000000', 'hex'), 'line 1 contains a NUL byte'],
  ])('rejects %s and reports the line', (_name, bytes, message) => {
    expect(() => decodeText(bytes)).toThrow(message);
  });
});

describe('FileDecoder', () => {
  it.each(['utf8', 'utf16le'] as const)('joins %s characters that span two chunks', (encoding) => {
    const bytes = Buffer.from('\uFEFFa😀é\uFFFD', encoding);
    for (let at = 2; at <= bytes.length; at++) {
      const decoder = new FileDecoder();
      const head = decoder.decode(bytes.subarray(0, at), { stream: true });
      expect(head + decoder.decode(bytes.subarray(at))).toBe('a😀é\uFFFD');
    }
  });

  it('reports the line of an invalid byte in a chunk that starts inside a character', () => {
    const bytes = Buffer.concat([Buffer.from('a\n😀\n'), Buffer.of(0xfc, 0x0a)]);
    const decoder = new FileDecoder();
    decoder.decode(bytes.subarray(0, 3), { stream: true });
    expect(() => decoder.decode(bytes.subarray(3), { stream: true, firstLine: 2 })).toThrow('line 3 is not valid');
  });
});
