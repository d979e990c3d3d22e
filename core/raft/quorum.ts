/** Quorum arithmetic (paper 5.2 and 5.3). */
import { assert } from '../util/assert.ts';

export type VoteResult = 'won' | 'lost' | 'pending';

/** The number of voters in a majority. Any two majorities share a member. */
export function majority(voters: number): number {
  return (voters >> 1) + 1;
}

/** The largest value that a majority has reached, given one value per voter. Sorts `values` in place. */
export function computeQuorumValue(values: number[]): number {
  assert(values.length > 0, 'quorum: a configuration has at least one voter');
  // Descending insertion sort: there are only a few values, and this runs on every acknowledgment.
  for (let i = 1; i < values.length; i++) {
    const value = values[i]!;
    let j = i;
    for (; j > 0 && values[j - 1]! < value; j--) values[j] = values[j - 1]!;
    values[j] = value;
  }
  return values[majority(values.length) - 1]!;
}

/** The result of an election among `voters`, given the votes so far. */
export function tallyVotes(voters: number, granted: number, rejected: number): VoteResult {
  if (granted >= majority(voters)) return 'won';
  return voters - rejected < majority(voters) ? 'lost' : 'pending';
}
