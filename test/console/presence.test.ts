import { expect, it } from 'vitest';
import { Presence } from '../../server/console/presence.ts';

function createPresence(voters: number, learners = 0) {
  const reached = new Set<bigint>();
  const state = { leader: 1n };
  const members = Array.from({ length: voters + learners }, (_, i) => ({
    ID: BigInt(i + 1),
    name: '',
    peerURLs: [],
    clientURLs: [],
    isLearner: i >= voters,
  }));
  for (const { ID } of members) reached.add(ID);
  const presence = new Presence({
    ownId: 1n,
    members: () => members,
    isReachable: (id) => reached.has(id),
    leader: () => state.leader,
    stopping: AbortSignal.abort(),
  });
  return { presence, reached, state };
}

it('accepts writes while a majority of voters is reachable, and records when quorum was lost', () => {
  const { presence, reached } = createPresence(3, 1);
  presence.poll(1000);
  expect(presence.quorum).toEqual({ accepts: true, voters: 3, answering: 3, needed: 2, since: null });
  const { version } = presence;
  reached.delete(2n);
  presence.poll(2000);
  expect(presence.quorum).toMatchObject({ accepts: true, answering: 2 });
  expect(presence.version).toBe(version + 1);
  reached.delete(3n);
  presence.poll(3000);
  presence.poll(4000);
  expect(presence.quorum).toEqual({ accepts: false, voters: 3, answering: 1, needed: 2, since: 3000 });
  expect([
    presence.getUnreachableSince(2n),
    presence.getUnreachableSince(3n),
    presence.getUnreachableSince(4n),
  ]).toEqual([2000, 3000, null]);
  expect(presence.version).toBe(version + 2);
  reached.add(3n);
  presence.poll(5000);
  expect(presence.quorum).toMatchObject({ accepts: true, since: null });
});

it('allows a grace period for leader election', () => {
  const { presence, state } = createPresence(3);
  state.leader = 0n;
  presence.poll(10_000);
  expect(presence.quorum.accepts).toBe(true);
  presence.poll(13_000);
  expect(presence.quorum).toMatchObject({ accepts: false, answering: 3, since: 10_000 });
});

it('shows no last-seen time for a member never reached', () => {
  const members = [1n, 2n].map((ID) => ({ ID, name: '', peerURLs: [], clientURLs: [], isLearner: false }));
  const presence = new Presence({ ownId: 1n, members: () => members, isReachable: () => false, leader: () => 0n });
  expect(presence.getUnreachableSince(2n)).toBeNull();
  expect(presence.quorum).toMatchObject({ accepts: false, answering: 1, needed: 2 });
});
