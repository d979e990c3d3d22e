import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { maskFile } from '../../../confd/targets/masked-file.ts';

const mask = (onDisk: string, decrypted: string, encrypted: string) =>
  maskFile(Buffer.from(onDisk), Buffer.from(decrypted), Buffer.from(encrypted)).toString();

describe('a masked file', () => {
  it.each([
    ['an unchanged secret in encrypted form', 'ä\nold\np=1\n', 'ä\nnew\np=1\n', 'ä\nnew\np=S\n', 'ä\n(hidden)\np=S\n'],
    ['which of two secrets changed', 'p=1\nq=2', 'p=3\nq=2', 'p=S\nq=T', '(hidden)\nq=T'],
    ['a multiline secret as a single value', 'a\n1\n2\nb\n', 'a\n1\n2\nb\nc\n', 'a\nS\nb\nc\n', 'a\nS\nb\n'],
    ['a placeholder for a secret removed from the template', 'a\np=1\n', 'a\n', 'a\n', 'a\n(hidden)\n'],
  ])('shows %s', (_name, onDisk, decrypted, encrypted, expected) => {
    expect(mask(onDisk, decrypted, encrypted)).toBe(expected);
  });

  it('contains only lines from the encrypted output', async () => {
    const text = (...lines: string[]) => fc.array(fc.constantFrom(...lines)).map((all) => all.join('\n'));
    const secret = text('a', 'b', '', 'secret 1', 'secret 2');
    await fc.assert(
      fc.property(secret, secret, text('a', 'b', '', 'S'), (onDisk, decrypted, encrypted) => {
        expect(mask(onDisk, decrypted, encrypted)).not.toContain('secret');
      }),
    );
  });
});
