import { expect } from 'vitest';

/** Compares command transcripts. Reports only the first difference, to keep the message short. */
export function expectSameCommands(actual: readonly string[], expected: readonly string[]): void {
  for (const [i, block] of expected.entries()) {
    expect(actual[i], `expected:\n${block}\ngot:\n${actual[i]}\n`).toBe(block);
  }
  expect(actual).toHaveLength(expected.length);
}
