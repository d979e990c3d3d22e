import { expect, it } from 'vitest';
import { fromText, toText, truncateBytes } from '../../console/store/bytes.ts';

it('cuts an excerpt only between characters', () => {
  const excerpts = [1, 2, 3, 4, 7, 8, 9].map((length) => toText(truncateBytes(fromText('a東😀'), length)));
  expect(excerpts).toEqual(['a', 'a', 'a', 'a東', 'a東', 'a東😀', 'a東😀']);
});
