import { expect, it } from 'vitest';
import { blameLines } from '../../console/components/blame.ts';

it('attributes each line to the version that wrote it', () => {
  const versions = [
    '{\n a: 3\n b: 1\n c: 7\n}',
    '{\n a: 2\n b: 1\n c: 7\n}',
    '{\n a: 2\n b: 1\n}',
    '{\n a: 1\n b: 1\n}',
  ];
  expect(blameLines(versions, true)).toEqual([3, 0, 3, 1, 3]);
  expect(blameLines(versions, false)).toEqual([undefined, 0, undefined, 1, undefined]);
  // A line that was removed and later restored is attributed to the version that restored it.
  expect(blameLines(['a\nb', 'a', 'a\nb'], true)).toEqual([2, 0]);
  expect(blameLines(['x'], true)).toEqual([0]);
  expect(blameLines([], true)).toEqual([undefined]);
});
