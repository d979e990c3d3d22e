import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  ANSWER_MS,
  countRequired,
  decideRollCall,
  isDrainedByName,
  type Peer,
} from '../../../model/rollouts/availability.ts';
import { createInstance, type InstanceEvent, transition, type ValueSet } from '../../../model/rollouts/instance.ts';
import { DEFAULT_POLICY } from '../../../model/rollouts/policy.ts';
import type { RolloutMember } from '../../../model/rollouts/records.ts';
import { createOutlook } from './outlook.ts';

const MEMBER: Omit<RolloutMember, 'availability'> = {
  prefix: '/config/web/',
  group: 'web',
  instance: 'a',
  state: 'current',
  stamps: {},
};
const NOW_MS = 100_000;

const peers = fc.array(
  fc.record({
    availability: fc.constantFrom('serving', 'serving', 'drained', 'restarting', 'starting', 'unhealthy'),
    call: fc.option(
      fc.record({ sentMs: fc.integer({ min: NOW_MS - 2 * ANSWER_MS, max: NOW_MS }), isAnswered: fc.boolean() }),
      { nil: undefined },
    ),
  }),
);

it('permits a turn only on recent answers, and reaches a decision if the called members answer', async () => {
  await fc.assert(
    fc.property(peers, fc.nat(5), (fields, required) => {
      let all = fields.map(({ availability, call }, index): Peer => {
        const member = { ...MEMBER, instance: `${index}`, availability };
        return { keyName: `${index}`, member, call };
      });
      const first = decideRollCall(all, required, NOW_MS);
      const witnesses = all.filter(
        ({ member, call }) => member.availability === 'serving' && call?.isAnswered && call.sentMs > NOW_MS - ANSWER_MS,
      );
      expect(first.kind === 'confirmed').toBe(witnesses.length >= required);
      if (first.kind === 'blocked' || first.kind === 'confirmed') return;
      const isAsked = (peer: Peer) =>
        (first.kind === 'call' && first.peers.includes(peer)) || (peer.call?.sentMs ?? 0) > NOW_MS - ANSWER_MS;
      all = all.map((peer) => (isAsked(peer) ? { ...peer, call: { sentMs: NOW_MS, isAnswered: true } } : peer));
      expect(decideRollCall(all, required, NOW_MS).kind).toBe('confirmed');
    }),
  );
});

it('names the members that are missing from a shortage', () => {
  const createPeer = (instance: string, availability: RolloutMember['availability'], call?: Peer['call']): Peer => {
    return { keyName: instance, member: { ...MEMBER, instance, availability }, call };
  };
  const all = [
    createPeer('a', 'serving'),
    createPeer('b', 'drained'),
    createPeer('c', 'serving', { sentMs: 0, isAnswered: false }),
  ];
  const unavailable = [
    { instance: 'b', cause: 'drained' },
    { instance: 'c', cause: 'unresponsive' },
  ];
  expect(decideRollCall(all, 2, NOW_MS)).toEqual({
    kind: 'blocked',
    shortage: { required: 2, serving: 1, unavailable },
  });
});

it.each([
  ['a lone instance', { members: 0 }, 0],
  ['an instance with a peer', {}, 1],
  ['a lone instance with an explicit minimum', { members: 0, minAvailable: 2 }, 2],
  ['an instance with a minimum of 0', { minAvailable: 0 }, 0],
  ['a drained instance', { minAvailable: 2, isDrained: true }, 0],
  ['an instance whose change was forced', { minAvailable: 2, isForced: true }, 0],
])('%s needs other serving instances', (_name, options, expected) => {
  const { members = 1, minAvailable, isDrained, isForced } = options as Record<string, number | undefined>;
  const values = { id: 'old', change: undefined };
  const events: InstanceEvent<ValueSet>[] = [
    { kind: 'health', isHealthy: true },
    { kind: 'drain', isDrained: Boolean(isDrained) },
    { kind: 'read', outlook: createOutlook(values, values, { isForced: Boolean(isForced) }) },
  ];
  const initial = createInstance<ValueSet>(values, values, true, 0);
  const state = events.reduce((each, event) => transition(each, event, DEFAULT_POLICY, 0), initial);
  expect(countRequired(state, members, { ...DEFAULT_POLICY, minAvailable })).toBe(expected);
});

it.each([
  ['h1', '{"state":"draining"}', true],
  ['h1:web:80', '{"state":"maintenance"}', true],
  ['h1:web:80', '{"weight":0}', true],
  ['h1:web:80', '{"weight":5}', false],
  ['h10:web:80', '{"state":"draining"}', false],
  ['h1', 'damaged', false],
])('matches the member h1 with the override of %s, %s', (id, text, expected) => {
  expect(isDrainedByName('h1', new Map([[id, text]]))).toBe(expected);
});
