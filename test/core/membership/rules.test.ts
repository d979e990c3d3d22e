import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parsePeerUrls } from '../../../core/membership/peer-urls.ts';
import {
  checkMemberChange,
  type LeaderView,
  MEMBERSHIP_LIMITS,
  type MembershipLimits,
  type MembershipView,
} from '../../../core/membership/rules.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { MemberChange } from '../../../core/wire/stored.ts';
import { scaleRuns } from '../../support/tier.ts';

type Change = Omit<MemberChange, 'id'>;

/** `v` is a voter and `V` is a voter that has started; `l` and `L` are the same for learners. IDs start at 1. */
function buildMembers(kinds: string, removed: bigint[] = []): MembershipView {
  const list = [...kinds].map((kind, i) =>
    member(BigInt(i + 1), { learner: /l/i.test(kind), started: /[VL]/.test(kind) }),
  );
  return { members: list, isRemoved: (id) => removed.includes(id) };
}

function member(id: bigint, { learner = false, started = false } = {}): Member {
  const peerURLs = [`http://m${id}:2380`];
  return { ID: id, name: started ? `m${id}` : '', peerURLs, clientURLs: [], isLearner: learner };
}

/** All members are active except those in `down`. All have the full 100-entry log except those in `match`. */
function buildLeaderView(down: bigint[] = [], match: Record<string, number> = {}): LeaderView {
  return {
    lastIndex: 100,
    isActive: (id) => !down.includes(id),
    match: (id) => match[String(id)] ?? 100,
  };
}

function check(
  current: MembershipView,
  change: Change,
  leaderView = buildLeaderView(),
  limits: Partial<MembershipLimits> = {},
): string {
  const error = checkMemberChange(current, change, leaderView, { ...MEMBERSHIP_LIMITS, ...limits });
  return error?.code === 'Other' ? error.message : (error?.code ?? 'ok');
}

const add = (id: bigint, overrides: Partial<Member> = {}): Change => ({ add: { ...member(id), ...overrides } });
const LEARNER = { isLearner: true };
const NON_STRICT_LIMITS = { strictReconfigCheck: false };

describe('adding a member', () => {
  it.each([
    ['a voter to one', 'V', 'ok'],
    ['a voter to a cluster whose only voter has not started', 'v', 'MemberNotEnoughStarted'],
    ['a voter to two', 'VV', 'ok'],
    ['a voter to a two-voter cluster with one unstarted voter', 'Vv', 'MemberNotEnoughStarted'],
    ['a voter to three', 'VVV', 'ok'],
    ['a voter to a three-voter cluster with one unstarted voter', 'VVv', 'MemberNotEnoughStarted'],
    ['a voter to a four-voter cluster with one unstarted voter', 'VVVv', 'ok'],
    ['a voter to a cluster with a learner, which is not counted', 'VVL', 'ok'],
  ])('checks for enough started members when adding %s', (_what, kinds, expected) => {
    expect(check(buildMembers(kinds), add(9n))).toBe(expected);
    if (expected === 'ok') return;
    expect(check(buildMembers(kinds), add(9n), buildLeaderView(), NON_STRICT_LIMITS)).toBe('ok');
    expect(check(buildMembers(kinds), add(9n, LEARNER)), 'a learner does not change the quorum').toBe('ok');
  });

  it.each([
    ['VV', [2n], 'Unhealthy'],
    ['VVV', [3n], 'Unhealthy'],
    ['VVVV', [4n], 'ok'],
    ['VVVV', [3n, 4n], 'Unhealthy'],
    ['VVVVV', [5n], 'ok'],
    ['VVVVV', [4n, 5n], 'Unhealthy'],
  ])('counts the new member as down (cluster %s, down: %s)', (kinds, down, expected) => {
    expect(check(buildMembers(kinds), add(9n), buildLeaderView(down))).toBe(expected);
    expect(check(buildMembers(kinds), add(9n, LEARNER), buildLeaderView(down))).toBe(expected);
    expect(check(buildMembers(kinds), add(9n), buildLeaderView(down), NON_STRICT_LIMITS)).toBe('ok');
  });

  it('rejects IDs and URLs that are in use, and IDs of removed members', () => {
    const three = buildMembers('VVV', [7n]);
    expect(check(three, add(7n))).toBe('MemberNotFound');
    expect(check(three, add(2n))).toBe('MemberExist');
    expect(check(three, add(9n, { peerURLs: ['http://new:1', 'http://m3:2380'] }))).toBe('PeerURLExist');
    expect(check(three, add(9n, { peerURLs: ['http://new:1', 'http://new:1'] }))).toBe('PeerURLExist');
    expect(check(three, add(9n, { peerURLs: [] }))).toBe('MemberBadURLs');
    expect(check(three, add(9n, { peerURLs: ['http://new:1/path'] }))).toBe('MemberBadURLs');
  });

  it('accepts learners up to the limit', () => {
    expect(check(buildMembers('VVVL'), add(9n, LEARNER))).toBe('TooManyLearners');
    expect(check(buildMembers('VVVL'), add(9n))).toBe('ok');
    expect(check(buildMembers('VVVL'), add(9n, LEARNER), buildLeaderView(), { maxLearners: 2 })).toBe('ok');
    expect(check(buildMembers('VVVLl'), add(9n, LEARNER), buildLeaderView(), { maxLearners: 2 })).toBe(
      'TooManyLearners',
    );
    expect(
      check(buildMembers('V'), add(9n, LEARNER), buildLeaderView(), { maxLearners: 0, ...NON_STRICT_LIMITS }),
    ).toBe('TooManyLearners');
  });
});

describe('promoting a learner', () => {
  it('rejects unknown members, voters, and lagging learners', () => {
    expect(check(buildMembers('VL'), { promote: 9n })).toBe('MemberNotFound');
    expect(check(buildMembers('VL'), { promote: 1n })).toBe('MemberNotLearner');
    expect(check(buildMembers('VL'), { promote: 2n }, buildLeaderView([], { 2: 89 }))).toBe('LearnerNotReady');
    expect(check(buildMembers('VL'), { promote: 2n }, buildLeaderView([], { 2: 89 }), NON_STRICT_LIMITS)).toBe(
      'LearnerNotReady',
    );
    expect(check(buildMembers('VL'), { promote: 2n }, buildLeaderView([], { 2: 90 }))).toBe('ok');
  });

  it('requires enough started members for the new quorum, counting the learner', () => {
    expect(check(buildMembers('VvL'), { promote: 3n })).toBe('ok');
    expect(check(buildMembers('vL'), { promote: 2n })).toBe('MemberNotEnoughStarted');
    expect(check(buildMembers('VvvL'), { promote: 4n })).toBe('MemberNotEnoughStarted');
    expect(check(buildMembers('VvvL'), { promote: 4n }, buildLeaderView(), NON_STRICT_LIMITS)).toBe('ok');
  });

  it('rejects a learner that is down if the new quorum depends on it', () => {
    expect(check(buildMembers('VL'), { promote: 2n }, buildLeaderView([2n]))).toBe('LearnerNotReady');
    expect(check(buildMembers('VVVL'), { promote: 4n }, buildLeaderView([3n, 4n]))).toBe('LearnerNotReady');
    expect(check(buildMembers('VVVL'), { promote: 4n }, buildLeaderView([3n]))).toBe('ok');
    expect(check(buildMembers('VVVL'), { promote: 4n }, buildLeaderView([4n]))).toBe('ok');
    expect(check(buildMembers('VL'), { promote: 2n }, buildLeaderView([2n]), NON_STRICT_LIMITS)).toBe('ok');
  });
});

describe('removing a member', () => {
  it('rejects unknown members, and never allows removing the last voter', () => {
    expect(check(buildMembers('VV', [7n]), { remove: 7n })).toBe('MemberNotFound');
    expect(check(buildMembers('VV'), { remove: 9n })).toBe('MemberNotFound');
    for (const limits of [{}, NON_STRICT_LIMITS]) {
      expect(check(buildMembers('V'), { remove: 1n }, buildLeaderView(), limits)).toBe('MemberNotEnoughStarted');
      expect(check(buildMembers('VL'), { remove: 1n }, buildLeaderView(), limits)).toBe('MemberNotEnoughStarted');
    }
  });

  it('allows removing a learner regardless of cluster health', () => {
    expect(check(buildMembers('VvvL'), { remove: 4n }, buildLeaderView([2n, 3n, 4n]))).toBe('ok');
  });

  it.each([
    ['VV', 2n, [], 'ok'],
    ['Vv', 2n, [], 'ok'],
    ['Vv', 1n, [], 'MemberNotEnoughStarted'],
    ['VVV', 3n, [], 'ok'],
    ['VVv', 1n, [], 'MemberNotEnoughStarted'],
    ['VVv', 3n, [], 'ok'],
    // Two of three members are active. Removing an active member would leave only one of two active.
    ['VVV', 2n, [3n], 'Unhealthy'],
    // The inactive member may be removed.
    ['VVV', 3n, [3n], 'ok'],
    ['VVVVV', 3n, [5n], 'ok'],
    ['VVVVV', 3n, [4n, 5n], 'Unhealthy'],
    ['VVVVV', 4n, [4n, 5n], 'ok'],
  ] as [string, bigint, bigint[], string][])(
    'checks for quorum (cluster %s, member %s, down: %s)',
    (kinds, id, down, expected) => {
      expect(check(buildMembers(kinds), { remove: id }, buildLeaderView(down))).toBe(expected);
      expect(check(buildMembers(kinds), { remove: id }, buildLeaderView(down), NON_STRICT_LIMITS)).toBe('ok');
    },
  );
});

it('rejects a membership change that names no member', () => {
  expect(check(buildMembers('V'), {})).toBe('a membership change must name a member');
});

it('strict checks never allow a change that leaves too few active members for a quorum', async () => {
  const kinds = fc.string({ unit: fc.constantFrom('V', 'V', 'v', 'L'), minLength: 1, maxLength: 7 });
  const change: fc.Arbitrary<Change> = fc.oneof<fc.Arbitrary<Change>[]>(
    fc.constant(add(99n)),
    fc.record({ remove: fc.bigInt(1n, 7n) }),
    fc.record({ promote: fc.bigInt(1n, 7n) }),
  );
  await fc.assert(
    fc.property(kinds, fc.uniqueArray(fc.bigInt(2n, 7n)), change, (memberKinds, down, request) => {
      const before = buildMembers(memberKinds);
      const voters = before.members.filter(({ isLearner }) => !isLearner).map(({ ID }) => ID);
      const countActive = (ids: bigint[]) => ids.filter((id) => !down.includes(id) && id !== 99n).length;
      // The leader is a voter, and could not be the leader without a quorum.
      fc.pre(voters.includes(1n) && countActive(voters) > voters.length / 2);
      if (check(before, request, buildLeaderView(down)) !== 'ok') return;
      let after = voters;
      if (request.add !== undefined) after = [...voters, 99n];
      else if (request.promote !== undefined) after = [...voters, request.promote];
      else if (request.remove !== undefined) after = voters.filter((id) => id !== request.remove);
      // A single-member cluster may grow to two, and a caught-up learner may have only just failed.
      if (voters.length === 1 || (request.promote !== undefined && down.includes(request.promote))) return;
      expect(countActive(after)).toBeGreaterThan(after.length / 2);
    }),
    { numRuns: scaleRuns(2_000) },
  );
});

describe('peer URLs', () => {
  it.each([
    [
      ['http://b:2', 'https://a:1'],
      ['http://b:2', 'https://a:1'],
    ],
    [
      [' http://b:2 ', 'http://a:1'],
      ['http://a:1', 'http://b:2'],
    ],
    [['HTTP://Host_1.example:65535'], ['http://Host_1.example:65535']],
    [['unix:///run/a.sock'], ['unix:///run/a.sock']],
    [
      ['http://[::1]:2380', 'http://127.0.0.1:1'],
      ['http://127.0.0.1:1', 'http://[::1]:2380'],
    ],
  ])('%s are parsed as %s', (given, parsed) => {
    expect(parsePeerUrls(given)).toEqual(parsed);
  });

  it.each([
    '',
    'a:1',
    'http://a',
    'http://a:',
    'http://:1',
    'http://a:1/',
    'http://a:1/x',
    'http://a:1?x',
    'http://u@a:1',
    'ftp://a:1',
    'unix://',
    'unix:a',
    'http://a:65536',
    'http://[::::]:1',
    'http://256.256.256.256:1',
    'http://a b:1',
    'http://a:1 http://b:1',
  ])('%j is invalid', (url) => {
    expect(parsePeerUrls([url])).toBeUndefined();
    expect(parsePeerUrls(['http://fine:1', url])).toBeUndefined();
  });

  it('an empty list is invalid', () => {
    expect(parsePeerUrls([])).toBeUndefined();
  });
});
