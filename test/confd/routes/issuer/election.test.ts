import { expect, it } from 'vitest';
import { LETS_ENCRYPT_STAGING as STAGING } from '../../../../confd/routes/certificates/settings.ts';
import { describeDisagreement, electIssuer, findIncumbent } from '../../../../confd/routes/issuer/election.ts';

const toMembers = (directories: (string | undefined)[]) =>
  directories.map((directory, at) => ({
    node: `lb${at}`,
    digest: '',
    ...(directory && { directory, domains: ['a.test'] }),
  }));

it.for<[string, (string | undefined)[], string | undefined, string | undefined]>([
  ['the oldest member', ['a', 'a'], 'a', 'lb0'],
  ['the oldest member of a new group', [STAGING, 'a'], undefined, 'lb0'],
  ['a member that keeps the CA', ['b', 'a'], 'a', 'lb1'],
  ['another CA once all members use it', ['b', 'b'], 'a', 'lb0'],
  ['the real CA after staging', ['a'], STAGING, 'lb0'],
  ['nobody rather than staging after a real CA', [STAGING], 'a', undefined],
  ['no member without --acme-email', [undefined, 'b'], undefined, 'lb1'],
])('elects %s', ([, directories, incumbent, node]) => {
  expect(electIssuer({ members: toMembers(directories), votes: [], incumbent })?.node).toBe(node);
});

it('prefers a member with a DNS hook, unless a member of version 0.5.0 would disagree', () => {
  const create = (...all: (string[] | undefined)[]) =>
    toMembers(all.map(() => 'a')).map((member, at) => ({ ...member, ...(all[at] && { dnsDomains: all[at] }) }));
  const elect = (members: ReturnType<typeof create>) => electIssuer({ members, votes: [], incumbent: 'a' })?.node;
  expect(elect(create([], ['a.test'], ['a.test']))).toBe('lb1');
  expect(elect(create([], []))).toBe('lb0');
  expect(elect(create([], undefined, ['a.test']))).toBe('lb0');
  expect(describeDisagreement(create([], undefined))).toBeUndefined();
  expect(describeDisagreement(create([], ['a.test']))).toContain('with a DNS hook for a.test on lb1');
});

it('keeps the CA while a node that uses it is down, unless that CA is staging', () => {
  const elect = (incumbent: string, ...votes: string[]) =>
    electIssuer({ members: toMembers(['b']), votes: toMembers(votes), incumbent })?.node;
  expect([elect('a', 'b', 'a'), elect('a', 'b', 'b'), elect(STAGING, 'b', STAGING)]).toEqual([undefined, 'lb0', 'lb0']);
});

it('takes the CA of the newest unexpired certificate for the incumbent', () => {
  const issue = (directory: string | undefined, validFromMs: number, validToMs = 9) => ({
    pem: '',
    names: [],
    validFromMs,
    validToMs,
    ...(directory && { directory }),
  });
  const all = [issue('a', 0), issue('a', 1), issue('b', 2), issue('expired', 3, 4), issue(undefined, 4)];
  expect([findIncumbent(all, 5), findIncumbent(all, 10)]).toEqual(['b', undefined]);
});

it('names the members whose flags differ', () => {
  expect(describeDisagreement(toMembers(['a', 'a']))).toBeUndefined();
  expect(describeDisagreement(toMembers(['a', undefined, 'a']))).toMatch(
    /: a for a.test on lb0, lb2; no --acme-email on lb1$/,
  );
});
