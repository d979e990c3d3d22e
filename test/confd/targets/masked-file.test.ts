import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { maskFile } from '../../../confd/targets/masked-file.ts';

const mask = (onDisk: string, decrypted: string, encrypted: string) =>
  maskFile(Buffer.from(onDisk), Buffer.from(decrypted), Buffer.from(encrypted)).toString();

describe('a masked file', () => {
  it.each([
    ['an unchanged secret as sealed', 'ä\nold\np=1\n', 'ä\nnew\np=1\n', 'ä\nnew\np=S\n', 'ä\n(hidden)\np=S\n'],
    ['which of two secrets changes', 'p=1\nq=2', 'p=3\nq=2', 'p=S\nq=T', '(hidden)\nq=T'],
    ['a secret of several lines as one', 'a\n1\n2\nb\n', 'a\n1\n2\nb\nc\n', 'a\nS\nb\nc\n', 'a\nS\nb\n'],
    ['no secret that the template has dropped', 'a\np=1\n', 'a\n', 'a\n', 'a\n(hidden)\n'],
  ])('shows %s', (_name, onDisk, decrypted, encrypted, expected) => {
    expect(mask(onDisk, decrypted, encrypted)).toBe(expected);
  });

  it('contains only lines from the encrypted output', () => {
    const text = (...lines: string[]) => fc.array(fc.constantFrom(...lines)).map((all) => all.join('\n'));
    const secret = text('a', 'b', '', 'secret 1', 'secret 2');
    fc.assert(
      fc.property(secret, secret, text('a', 'b', '', 'S'), (onDisk, decrypted, encrypted) => {
        expect(mask(onDisk, decrypted, encrypted)).not.toContain('secret');
      }),
    );
  });
});
