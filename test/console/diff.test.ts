import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { computeDiff, mergeThreeWay } from '../../console/components/diff.ts';

it('merge() handles very large changes', () => {
  const many = 'line\n'.repeat(200_000);
  expect(mergeThreeWay('a\nb\nc', `a\nb\n${many}c`, 'A\nb\nc') === `A\nb\n${many}c`).toBe(true);
});

const texts = fc
  .array(fc.constantFrom('a\n', 'b\n', 'c\n', '\n', 'a\r\n', 'same\n'.repeat(9)), { maxLength: 8 })
  .chain((lines) => fc.constantFrom('', 'a', 'end').map((end) => lines.join('') + end));
const splitLines = (text: string): string[] => text.match(/[^\n]*\n|[^\n]+$/g) ?? [];

it('difference() numbers lines correctly, even when unchanged lines are collapsed', async () => {
  await fc.assert(
    fc.property(texts, texts, (before, after) => {
      const { lines, added, removed } = computeDiff(before, after)!;
      const [oldLines, newLines] = [splitLines(before), splitLines(after)];
      let [left, right] = [0, 0];
      for (const { kind, n, parts } of lines) {
        if (kind === 'gap') {
          left += n;
          right += n;
          continue;
        }
        const text = (kind === 'del' ? oldLines[left++] : newLines[right++])!;
        if (kind === 'same') left++;
        expect(n).toBe(kind === 'del' ? left : right);
        expect(
          text.startsWith(
            parts
              .map((part) => part.text)
              .join('')
              .replace(/\r?\n$/, ''),
          ),
        ).toBe(true);
      }
      if (before !== after) expect([left, right]).toEqual([oldLines.length, newLines.length]);
      expect(newLines.length - oldLines.length).toBe(added - removed);
    }),
  );
});
