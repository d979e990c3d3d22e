import { expect, it } from 'vitest';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { HashKVResponse } from '../../../../core/wire/messages.ts';
import { explainHashMismatch } from '../../../../ctl/etcdctl/v3/hash-mismatch.ts';

const buildHashResult = (endpoint: string, answer: Partial<HashKVResponse>) => ({
  endpoint,
  answer: { ...createDefaultMessage(HashKVResponse), hash: 1, hash_revision: 9, compact_revision: 5, ...answer },
});
const versionsByEndpoint: Record<string, string> = { old: '3.7.1', new: 'Roster 0.6.0', newer: 'Roster 0.6.0' };
const lookUpVersion = async (endpoint: string) => versionsByEndpoint[endpoint]!;

it.each([
  ['are equal', 'old', {}, undefined],
  ['differ within the same version, which indicates a faulty member', 'newer', { hash: 2 }, undefined],
  ['are for different revisions', 'newer', { hash: 2, hash_revision: 8 }, '--rev=8 to compare'],
  ['differ while a compaction is in progress', 'newer', { hash: 2, compact_revision: 6 }, 'try again'],
  [
    'differ between versions',
    'old',
    { hash: 2 },
    'compare hashes only within each group: new (Roster 0.6.0); old (3.7.1)',
  ],
])('reports whether hashes are comparable when they %s', async (_what, endpoint, answer, text) => {
  const reason = await explainHashMismatch(
    [buildHashResult('new', {}), buildHashResult(endpoint, answer)],
    lookUpVersion,
  );
  if (text === undefined) expect(reason).toBeUndefined();
  else expect(reason).toContain(text);
});

it('does not attribute a data mismatch to version differences', async () => {
  const hashes = [
    buildHashResult('new', {}),
    buildHashResult('old', { hash: 3 }),
    buildHashResult('newer', { hash: 2 }),
  ];
  expect(await explainHashMismatch(hashes, lookUpVersion)).toContain(
    'the data differs between new, newer, which run the same version',
  );
});
