import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import { isFinished, listRows } from '../../../model/rollout-status/rows.ts';
import type { GroupProgress, MemberRecord } from '../../../model/rollouts/progress.ts';
import { MEMBER_STATES } from '../../../model/rollouts/records.ts';

const GROUP = { prefix: '/config/web/', group: 'web' };
const [OLD, NEW] = [{ [GROUP.prefix]: [1, 1] }, { [GROUP.prefix]: [2, 1] }] as const;
const TARGET = { stamps: NEW, hasDrift: false };
const REJECTION = { release: 2, why: 'invalid' };

const createSubscriber = (fields: Partial<Subscriber>): Subscriber => {
  const entry = { key: 'key', modRevision: 1 };
  return { name: 'a', labels: {}, runs: 2, due: 2, rejection: undefined, entry, reporters: [], ...fields };
};
const createMember = (fields: Partial<MemberRecord>): MemberRecord => {
  return {
    ...GROUP,
    instance: 'a',
    processKey: 'a',
    state: 'current',
    availability: 'serving',
    stamps: NEW,
    ...fields,
  };
};
const createGroup = (members: MemberRecord[], fields: Partial<GroupProgress> = {}): GroupProgress => {
  return {
    ...GROUP,
    members,
    records: members,
    turns: 0,
    blocked: [],
    unproven: [],
    crashes: [],
    halts: [],
    ...fields,
  };
};

it.each([
  ['updated', {}, false],
  ['unconfirmed', { isUnconfirmed: true }, false],
  ['waiting', { runs: 1 }, false],
  ['waiting', { runs: 1, isUnconfirmed: true }, true],
  ['failed', { runs: 1, rejection: REJECTION }, false],
  ['failed', { rejection: REJECTION }, true],
  ['unknown', {}, true],
])('an instance without turns is %s with the report %j (drift: %s)', (state, fields, hasDrift) => {
  const reports = { subscribers: [createSubscriber(fields)], groups: [] };
  expect(listRows({ ...TARGET, hasDrift }, reports)).toMatchObject([{ name: 'a', state }]);
});

it.each([
  ['updated', {}, {}],
  ['unconfirmed', {}, { isUnconfirmed: true }],
  ['waiting', { stamps: OLD }, {}],
  ['waiting', { release: 1 }, {}],
  ['waiting', {}, { runs: 1 }],
  ['waiting', { state: 'unhealthy', stamps: OLD }, {}],
  ['updating', { state: 'restarting' }, { rejection: REJECTION }],
  ['failed', { state: 'unhealthy' }, {}],
  ['failed', { stamps: OLD }, { rejection: REJECTION }],
] as const)('a member is %s with the record %j and the report %j', (state, member, subscriber) => {
  const reports = { subscribers: [createSubscriber(subscriber)], groups: [createGroup([createMember(member)])] };
  expect(listRows(TARGET, reports)).toMatchObject([{ name: 'a', state }]);
});

it('has one row per process, and calls none of them updated unless all of its records are current', async () => {
  const record = fc.record({ state: fc.constantFrom(...MEMBER_STATES), stamps: fc.constantFrom(OLD, NEW) });
  const process = fc.record({
    instance: fc.constantFrom('a', 'b'),
    own: fc.array(record, { minLength: 1, maxLength: 2 }),
  });
  await fc.assert(
    fc.property(fc.array(process, { maxLength: 4 }), (processes) => {
      const records = processes.map(({ instance, own }, index) =>
        own.map((fields) => createMember({ ...fields, instance, processKey: String(index) })),
      );
      const group = createGroup(
        records.map(([first]) => first!),
        { records: records.flat() },
      );
      expect(listRows(TARGET, { subscribers: [], groups: [group] }).map(isFinished)).toEqual(
        records.map((own) => own.every(({ state, stamps }) => state === 'current' && stamps === NEW)),
      );
    }),
  );
});

it('keeps one row for an instance that has halted its group and disappeared, while its report remains', () => {
  const halt = { instance: 'a', reason: 'disappeared', revision: 1, record: undefined };
  const groups = [createGroup([createMember({ instance: 'b', processKey: 'b', state: 'halted' })], { halts: [halt] })];
  expect(listRows(TARGET, { subscribers: [createSubscriber({})], groups })).toMatchObject([
    { name: 'b', state: 'waiting' },
    { name: 'a', state: 'failed', halts: [halt] },
  ]);
});

it.each([
  ['halted', 'failed'],
  ['current', 'updated'],
] as const)('the instance that has caused a halt and is now %s has %s', (memberState, state) => {
  const halts = [{ instance: 'a', reason: 'exited', revision: 1, record: undefined }];
  const groups = [createGroup([createMember({ state: memberState })], { halts })];
  expect(listRows(TARGET, { subscribers: [], groups })).toMatchObject([{ state, halts }]);
});
