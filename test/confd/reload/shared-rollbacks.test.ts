import { expect, it } from 'vitest';
import { SharedRollbacks } from '../../../confd/reload/shared-rollbacks.ts';

const recovered = (names: string) => (name: string) => names.includes(name);

it('does not repeat a retry because a member that joined it has recovered', () => {
  const rollbacks = new SharedRollbacks<string>();
  rollbacks.record(['a', 'b', 'c']);
  expect(rollbacks.takeRetries(recovered('a'))).toEqual(['b', 'c']);
  expect(rollbacks.takeRetries(recovered('a'))).toEqual([]);
  rollbacks.record(['a', 'b', 'c']);
  expect(rollbacks.takeRetries(recovered('a'))).toEqual([]);
  expect(rollbacks.takeRetries(recovered('ab'))).toEqual(['c']);
});

it('starts over after a retry has succeeded', () => {
  const rollbacks = new SharedRollbacks<string>();
  for (let incident = 0; incident < 2; incident++) {
    rollbacks.record(['a', 'b']);
    expect(rollbacks.takeRetries(recovered('a'))).toEqual(['b']);
    expect(rollbacks.takeRetries(recovered('ab'))).toEqual([]);
  }
});
