import { expect, it } from 'vitest';
import { defaults } from '../../../../core/wire/binary.ts';
import { HashKVResponse } from '../../../../core/wire/messages.ts';
import { incomparable } from '../../../../ctl/etcdctl/v3/hash-notes.ts';

const hashed = (endpoint: string, answer: Partial<HashKVResponse>) => ({
  endpoint,
  answer: { ...defaults(HashKVResponse), hash: 1, hash_revision: 9, compact_revision: 5, ...answer },
});
const releases: Record<string, string> = { old: '3.7.1', new: 'Roster 0.2.0', newer: 'Roster 0.2.0' };
const releaseOf = async (endpoint: string) => releases[endpoint]!;

it.each([
  ['are equal', 'old', {}, undefined],
  ['differ in one release, which is an error of a member', 'newer', { hash: 2 }, undefined],
  ['are those of different revisions', 'newer', { hash: 2, hash_revision: 8 }, '--rev=8 to compare'],
  ['differ while a compaction is under way', 'newer', { hash: 2, compact_revision: 6 }, 'try again'],
  [
    'differ between releases',
    'old',
    { hash: 2 },
    'compare hashes only within each group: new (Roster 0.2.0); old (3.7.1)',
  ],
])('reports whether hashes are comparable when they %s', async (_what, endpoint, answer, text) => {
  const why = await incomparable([hashed('new', {}), hashed(endpoint, answer)], releaseOf);
  if (text === undefined) expect(why).toBeUndefined();
  else expect(why).toContain(text);
});

it('does not attribute a data mismatch to version differences', async () => {
  const hashes = [hashed('new', {}), hashed('old', { hash: 3 }), hashed('newer', { hash: 2 })];
  expect(await incomparable(hashes, releaseOf)).toContain(
    'the data differs between new, newer, which run the same version',
  );
});
