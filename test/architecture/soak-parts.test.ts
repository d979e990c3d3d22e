import { describe, expect, it } from 'vitest';
import { findParts, selectPart } from '../support/runner/soak-parts.ts';
import { listTests } from '../support/runner/test-files.ts';

describe('soak parts', () => {
  const parts = { outer: ['test/a/', 'test/c/'], inner: ['test/a/b/'], empty: ['test/d/'] };
  const files = ['test/a/1.test.ts', 'test/a/b/2.test.ts', 'test/c/3.test.ts'];

  it('assign every test file to exactly one part', () => {
    expect(listTests().filter((file) => findParts(file).length !== 1)).toEqual([]);
  });

  it('detect a file with no part or with two', () => {
    expect(findParts('test/e/4.test.ts', parts)).toEqual([]);
    expect(findParts('test/c/3.test.ts', { ...parts, other: ['test/c/'] })).toEqual(['outer', 'other']);
  });

  it('select files by their longest matching prefix', () => {
    expect(selectPart(files, 'outer', parts)).toEqual(['test/a/1.test.ts', 'test/c/3.test.ts']);
    expect(selectPart(files, 'inner', parts)).toEqual(['test/a/b/2.test.ts']);
    expect(selectPart(files, undefined, parts)).toEqual(files);
  });

  it.each(['empty', 'unknown'])('reject the %s part instead of passing without tests', (part) => {
    expect(() => selectPart(files, part, parts)).toThrow(`soak part "${part}" has no test files`);
  });
});
