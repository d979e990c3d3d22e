import { expect, it } from 'vitest';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import { createRow, type Row, type RowCause } from '../../../model/rollout-status/rows.ts';
import { RolloutWait, type WaitOptions } from '../../../model/rollout-status/wait.ts';
import { ABANDONED_REASON, type Turn } from '../../../model/rollouts/records.ts';

const createWait = (options: Partial<WaitOptions> = {}) =>
  new RolloutWait({ canary: undefined, isFirstRelease: false, requiresConfirmation: false, ...options });

function report(name: string, cause: RowCause, fields: object = {}): Row {
  const subscriber = { due: 2, rejection: { release: 2, why: 'invalid' }, reporters: [], ...fields };
  return { ...createRow(name, cause), subscriber: subscriber as unknown as Subscriber };
}

function halt(reason: string, track = 'stable'): Row {
  const halts = [{ instance: 'a', reason, revision: 1, record: { change: { track } } as Turn }];
  const group = {
    prefix: '/',
    group: 'web',
    members: [],
    records: [],
    blocked: [],
    unproven: [],
    crashes: [],
    turns: 0,
    halts,
  };
  return { ...createRow('a', 'halted'), group, halts };
}

const runAs = (process: string) => [report('a', 'confirmed', { reporters: [{ process, restartsAtOnce: true }] })];

/** Observes the same rows each second, and returns the verdict and how many seconds it took. */
function settle(wait: RolloutWait, rows: readonly Row[], fromSeconds = 0): [string, number] {
  for (let seconds = 0; seconds < 100; seconds++) {
    const { kind } = wait.observe(rows, (fromSeconds + seconds) * 1_000).verdict;
    if (kind !== 'pending') return [kind, seconds];
  }
  return ['pending', Number.POSITIVE_INFINITY];
}

it.each([
  ['complete', 0, [report('a', 'confirmed'), report('b', 'unconfirmed'), createRow('c', 'expired')], {}],
  ['complete', 5, [report('a', 'confirmed')], { isFirstRelease: true }],
  ['complete', 15, runAs('first'), {}],
  ['complete', 0, [report('a', 'confirmed'), report('b', 'behind', { due: 1 }), createRow('c', 'held')], { canary: 2 }],
  ['complete', 0, [halt('exited'), report('b', 'confirmed')], { canary: 2 }],
  ['unconfirmed', 0, [report('a', 'unconfirmed')], { requiresConfirmation: true }],
  ['halted', 0, [halt('exited'), report('b', 'rejected')], {}],
  ['halted', 0, [halt('exited', 'track-canary')], { canary: 2 }],
  ['halted', 10, [halt(ABANDONED_REASON)], {}],
  ['rejected', 5, [report('a', 'rejected'), report('b', 'behind')], {}],
  ['unhealthy', 5, [report('a', 'unhealthy'), report('b', 'drift')], {}],
  ['unconfirmable', 5, [report('a', 'confirmed'), report('b', 'drift')], {}],
  ['no-instances', 5, [createRow('a', 'silent')], {}],
  ['pending', Number.POSITIVE_INFINITY, [report('a', 'unhealthy'), report('b', 'restarting')], {}],
  ['pending', Number.POSITIVE_INFINITY, [report('a', 'confirmed'), createRow('b', 'held')], {}],
])('is %s after %d s (case %#)', (kind, seconds, rows, options) => {
  expect(settle(createWait(options), rows)).toEqual([kind, seconds]);
});

it('observes a first release and the instances without turns while the others are still updating', () => {
  const wait = createWait({ isFirstRelease: true });
  wait.observe([...runAs('first'), report('b', 'restarting')], 0);
  expect(settle(wait, [...runAs('first'), report('b', 'confirmed')], 12)).toEqual(['complete', 3]);
});

it('starts over if a verdict is retracted', () => {
  const wait = createWait();
  wait.observe([report('a', 'rejected')], 0);
  wait.observe([report('a', 'restarting')], 4_000);
  expect(settle(wait, [report('a', 'rejected')], 5)).toEqual(['rejected', 5]);
});

it('gives instances 10 s to report again, from the first observation after an outage', () => {
  const wait = createWait();
  wait.observe([report('a', 'behind')], 0);
  wait.noteOutage();
  expect(settle(wait, [report('a', 'confirmed')], 60)).toEqual(['complete', 10]);
});

it('fails if a process that restarts its command without a turn is replaced', () => {
  const wait = createWait();
  wait.observe(runAs('first'), 0);
  expect(settle(wait, runAs('second'), 14)).toEqual(['rejected', 5]);
});

it('names only the instances that disappear before they are updated', () => {
  const wait = createWait();
  wait.observe([report('a', 'behind'), report('b', 'behind'), report('c', 'confirmed')], 0);
  expect(wait.observe([report('a', 'confirmed')], 1_000)).toMatchObject({
    verdict: { kind: 'complete' },
    lost: [{ name: 'b', state: 'unreachable' }],
  });
});

it.each([
  ['held', createRow('b', 'held')],
  ['behind', report('b', 'behind')],
])('waits 30 s for the report of a registered instance that was %s', (_name, earlier) => {
  const wait = createWait();
  const rows = [report('a', 'confirmed'), createRow('b', 'silent'), createRow('never-seen', 'silent')];
  wait.observe([rows[0]!, earlier], 0);
  expect(wait.observe(rows, 100_000)).toMatchObject({ awaited: rows.slice(0, 2), lost: rows.slice(2) });
  expect(settle(wait, rows, 100)).toEqual(['complete', 30]);
  expect(wait.observe(rows, 130_000)).toMatchObject({ awaited: rows.slice(0, 1), lost: rows.slice(1) });
});

it.each([[[]], [[createRow('b', 'expired')]]])(
  'waits 30 s for an instance that was crashing (case %#)',
  (unreported) => {
    const [wait, rows] = [createWait(), [report('a', 'confirmed'), ...unreported]];
    const observe = (seconds: number) => wait.observe(rows, seconds * 1_000, ['a', 'b']);
    expect([0, 29].map((seconds) => observe(seconds).verdict.kind)).toEqual(['pending', 'pending']);
    expect(observe(30)).toMatchObject({
      verdict: { kind: 'complete' },
      awaited: [{ name: 'a' }],
      lost: [{ name: 'b' }],
    });
    expect(wait.observe([rows[0]!, report('b', 'confirmed')], 31_000, ['b'])).toMatchObject({
      verdict: { kind: 'complete' },
      lost: [],
    });
  },
);
