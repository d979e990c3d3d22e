import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { maskedFile } from '../../../confd/targets/masked-file.ts';

const masked = (onDisk: string, opened: string, sealed: string) =>
  maskedFile(Buffer.from(onDisk), Buffer.from(opened), Buffer.from(sealed)).toString();

describe('a masked file', () => {
  it.each([
    ['an unchanged secret as sealed', 'ä\nold\np=1\n', 'ä\nnew\np=1\n', 'ä\nnew\np=S\n', 'ä\n(hidden)\np=S\n'],
    ['which of two secrets changes', 'p=1\nq=2', 'p=3\nq=2', 'p=S\nq=T', '(hidden)\nq=T'],
    ['a secret of several lines as one', 'a\n1\n2\nb\n', 'a\n1\n2\nb\nc\n', 'a\nS\nb\nc\n', 'a\nS\nb\n'],
    ['no secret that the template has dropped', 'a\np=1\n', 'a\n', 'a\n', 'a\n(hidden)\n'],
  ])('shows %s', (_name, onDisk, opened, sealed, shown) => {
    expect(masked(onDisk, opened, sealed)).toBe(shown);
  });

  it('contains only lines from the encrypted output', () => {
    const text = (...lines: string[]) => fc.array(fc.constantFrom(...lines)).map((all) => all.join('\n'));
    const secret = text('a', 'b', '', 'secret 1', 'secret 2');
    fc.assert(
      fc.property(secret, secret, text('a', 'b', '', 'S'), (onDisk, opened, sealed) => {
        expect(masked(onDisk, opened, sealed)).not.toContain('secret');
      }),
    );
  });
});
