import { describe, expect, it } from 'vitest';
import { formatTrack } from '../../../model/rollouts/change.ts';
import {
  decideAction,
  decideBaseline,
  findPause,
  type Group,
  isNewlyConfirmed,
} from '../../../model/rollouts/decisions.ts';
import { createInstance, type InstanceEvent, transition, type ValueSet } from '../../../model/rollouts/instance.ts';
import { DEFAULT_POLICY, type RolloutPolicy } from '../../../model/rollouts/policy.ts';

const [WEB, SHARED] = ['/config/web/', '/config/shared/'];
const POLICY = { ...DEFAULT_POLICY, healthCheck: '--check-http /health' };
const GROUP: Group = {
  prefix: WEB,
  members: 1,
  unhealthy: 0,
  turnCount: 0,
  hasAbandonedTurns: false,
  halts: [],
  baselines: new Map(),
  pauses: [],
  waivers: [],
};

function createValues(id: string, web: number, { shared = 1, isCanary = false } = {}): ValueSet {
  const stamps = { [WEB]: [web, 1], [SHARED]: [shared, 1] } as const;
  return { id, change: { track: formatTrack([SHARED, WEB], isCanary), revision: web, stamps, releases: {} } };
}

const withBaseline = ({ change }: ValueSet): Group => ({
  ...GROUP,
  baselines: new Map([[change!.track, { change: change!, isTested: false }]]),
});

/** A number is a time to wait. */
type Step = InstanceEvent<ValueSet> | number;

const run = (first: ValueSet, ...steps: Step[]) => boot(first, first, [...START, POLICY.minHealthyMs, ...steps]);

function boot(wanted: ValueSet, target: ValueSet, steps: readonly Step[], policy: RolloutPolicy = POLICY) {
  let [state, nowMs] = [createInstance(wanted, target, 0), 0];
  for (const step of steps) {
    if (typeof step === 'number') nowMs += step;
    state = transition(state, typeof step === 'number' ? { kind: 'tick' } : step, policy, nowMs);
  }
  return state;
}

const START = [{ kind: 'started' }, { kind: 'health', isHealthy: true }] as const;
const takeTurn = (values: ValueSet) =>
  [{ kind: 'offer', values }, { kind: 'turn', isAlone: false, isHalted: false }, ...START] as const;
const completeTurn = (values: ValueSet) => [...takeTurn(values), POLICY.minHealthyMs];
const [a1, b2, a3, b4] = [createValues('a', 1), createValues('b', 2), createValues('a', 3), createValues('b', 4)];

it('shortens an undo only once another instance is healthy with its values', () => {
  const undo = [...completeTurn(b2), ...takeTurn(a3)];
  expect([b2, a3].map((values) => isNewlyConfirmed(run(a1, ...undo), withBaseline(values)))).toEqual([false, true]);
  expect(run(a1, ...undo, 3_000).phase.kind).toBe('restarting');
  expect(run(a1, ...undo, { kind: 'confirmed' }, 3_000).phase.kind).toBe('probation');
});

it('shortens neither an ordinary change nor the undo of an undo', () => {
  expect(isNewlyConfirmed(run(a1, ...takeTurn(b2)), withBaseline(b2))).toBe(false);
  expect(isNewlyConfirmed(run(a1, ...completeTurn(b2), ...completeTurn(a3), ...takeTurn(b4)), withBaseline(b4))).toBe(
    false,
  );
});

it.each([
  ['during its turn', 1_000, true, 'pending'],
  ['after its turn', POLICY.minHealthyMs, true, undefined],
  ['with an error after its turn', POLICY.minHealthyMs, false, 'pending'],
])('judges an instance that exits %s', (_name, waitMs, isClean, halt) => {
  const exit = { kind: 'exited', reason: 'exited', isClean, isRollingOut: true, isHalted: false } as const;
  expect(run(a1, ...takeTurn(b2), waitMs, exit).failure?.halt).toBe(halt);
});

it.each([
  ['for a moment before the change', 'before', 9_000, false, 'stay'],
  ['for a moment after the change', 'after', 9_000, true, 'stay'],
  ['since before the change', 'before', 10_000, false, 'cure'],
  ['since after an untested change', 'after', 10_000, false, 'queue'],
  ['since after a tested change', 'after', 10_000, true, 'cure'],
])('decides how to restart an instance that is unhealthy %s', (_name, order, unhealthyMs, isTested, expected) => {
  const [offer, failure] = [
    { kind: 'offer', values: b2 },
    { kind: 'health', isHealthy: false },
  ] as const;
  const state = run(a1, ...(order === 'before' ? [failure, 1, offer] : [offer, 1, failure]));
  const group = { ...GROUP, baselines: new Map([[b2.change!.track, { change: b2.change!, isTested }]]) };
  expect(decideAction(state, group, POLICY.minHealthyMs + 1 + unhealthyMs).kind).toBe(expected);
});

it('still takes a turn if another change replaces the pending one during an outage', () => {
  const offers = [b2, createValues('c', 3)].map((values) => ({ kind: 'offer', values }) as const);
  const state = run(a1, offers[0]!, 1, { kind: 'health', isHealthy: false }, 1, offers[1]!);
  expect(decideAction(state, GROUP, 60_000).kind).toBe('queue');
});

it('returns to the previous values if an untested change cures nothing, and ends on the new ones if neither do', () => {
  const cure = [{ kind: 'cure', isHalted: false }, { kind: 'started' }] as const;
  const first = [{ kind: 'health', isHealthy: false }, { kind: 'offer', values: b2 }, ...cure] as const;
  const deadline = POLICY.healthyDeadlineMs;
  const reverted = [...first, deadline, { kind: 'started' }] as const;
  const decide = (...steps: Step[]) => {
    const state = run(a1, ...steps);
    return [state.target.id, decideAction(state, GROUP, 10 * deadline).kind];
  };
  expect(decide(...first, { kind: 'confirmed' }, deadline)).toEqual(['b', 'stay']);
  expect(decide(...reverted)).toEqual(['a', 'stay']);
  expect(decide(...reverted, { kind: 'health', isHealthy: true })).toEqual(['a', 'stay']);
  expect(decide(...reverted, { kind: 'health', isHealthy: true }, POLICY.minHealthyMs)).toEqual(['a', 'queue']);
  expect(decide(...reverted, deadline)).toEqual(['a', 'cure']);
  const briefRecovery = [{ kind: 'health', isHealthy: true }, 5_000, { kind: 'health', isHealthy: false }] as const;
  expect(decide(...reverted, ...briefRecovery, deadline)).toEqual(['a', 'cure']);
  expect(decide(...reverted, deadline, ...briefRecovery)).toEqual(['a', 'cure']);
  const recovery = [briefRecovery[0], POLICY.minHealthyMs, briefRecovery[2]] as const;
  expect(decide(...reverted, deadline, ...recovery)).toEqual(['a', 'queue']);
  expect(decide(...reverted, deadline, ...cure, deadline)).toEqual(['b', 'stay']);
});

it('alternates between the previous and the new values while the application exits with both', () => {
  const exit = { kind: 'exited', reason: 'exited', isClean: false, isRollingOut: false, isHalted: false } as const;
  const started = { kind: 'started' } as const;
  const reverted = [{ kind: 'offer', values: b2 }, exit, started, exit, started] as const;
  const findTarget = (...steps: Step[]) => run(a1, ...reverted, ...steps).target.id;
  const failedReload = { ...exit, isInconclusive: true };
  expect(findTarget(failedReload, 30_000, failedReload)).toBe('a');
  expect(findTarget(exit, 29_999, exit)).toBe('a');
  expect(findTarget(exit, 20_000, exit, 10_000, exit)).toBe('b');
  expect(findTarget(exit, 30_000, { ...exit, isHalted: true })).toBe('a');
  const retried = [exit, 30_000, exit, started, exit, started, exit] as const;
  expect(findTarget(...retried, 29_999, exit)).toBe('a');
  expect(findTarget(...retried, 30_000, exit)).toBe('b');
  // An application that has stopped exiting may have recovered.
  const decide = (...steps: Step[]) => decideAction(run(a1, ...reverted, exit, ...steps), GROUP, 3_600_000).kind;
  expect(decide(60_000)).toBe('stay');
  expect(decide(29_999, { kind: 'health', isHealthy: false })).toBe('stay');
  expect(decide(30_000, { kind: 'health', isHealthy: false })).toBe('cure');
  const failedCheck = { kind: 'health', isHealthy: false } as const;
  const relapse = [30_000, exit, started, exit, ...START, failedCheck, POLICY.healthyDeadlineMs] as const;
  expect(decide(...relapse, failedCheck)).toBe('cure');
  // A probe that passed just before an exit can be reported after it.
  expect(decide(1, START[1], failedCheck, 30_000, failedCheck)).toBe('cure');
});

describe('an instance that starts behind its group', () => {
  const started = { kind: 'started' } as const;
  const exit = { kind: 'exited', reason: 'exited', isClean: false, isRollingOut: false, isHalted: true } as const;
  const halt = { id: 'halt', instance: 'web-2', reason: 'exited', change: b2.change!, revision: 3 };
  const failures: [string, Step][] = [
    ['exits', exit],
    ['fails its reload', { ...exit, isInconclusive: true }],
    ['misses the deadline', POLICY.healthyDeadlineMs],
  ];

  it.each(failures)('stays on the previous values during a halt if it %s with both', (_name, failure) => {
    const failTimes = (count: number, policy?: RolloutPolicy) =>
      boot(b2, a1, Array.from({ length: count }, () => [started, failure]).flat(), policy);
    expect([1, 2, 3].map((count) => failTimes(count).target.id)).toEqual(['b', 'a', 'a']);
    expect(failTimes(3).failure?.halt).toBe('none');
    expect(decideAction(failTimes(3), { ...GROUP, halts: [halt] }, 3_600_000).kind).toBe('stay');
    expect(failTimes(2, { ...POLICY, minAvailable: 0 }).target.id).toBe('a');
  });

  const onDisk = { id: 'disk', change: undefined };
  it.each([
    ['files on disk, and the group runs the change', onDisk, b2, 30_000, 'cure'],
    ['files on disk, for less than 30 s', onDisk, b2, 29_999, 'stay'],
    ['files on disk, and the change is untested', onDisk, a1, 200_000, 'stay'],
    ["the group's previous values", a1, b2, 200_000, 'stay'],
  ])('decides how to restart if it is not healthy with %s', (_name, target, baseline, nowMs, expected) => {
    expect(decideAction(boot(b2, target, [started]), withBaseline(baseline), nowMs).kind).toBe(expected);
  });
});

it('names the check that has failed', () => {
  expect(run(a1, ...takeTurn(b2), { kind: 'health', isHealthy: false }).failure?.reason).toBe(
    'became unhealthy (--check-http /health) and returned to its previous values',
  );
});

it('does not let a drained instance confirm a change', () => {
  const state = run(a1, { kind: 'drain', isDrained: true }, ...completeTurn(b2));
  expect(decideBaseline(state, withBaseline(a1))).toBeUndefined();
});

it.each([
  ['its own change', WEB, a1, b2, true],
  ['a shared change', WEB, a1, createValues('b', 1, { shared: 2 }), true],
  ['a shared change', SHARED, a1, createValues('b', 1, { shared: 2 }), true],
  ['its own change', SHARED, a1, b2, false],
  ['the same values', WEB, a1, a3, false],
  ['a canary', WEB, a1, createValues('b', 1, { isCanary: true }), true],
  ['the end of a canary', WEB, createValues('b', 1, { isCanary: true }), a1, false],
])('knows whether to hold back %s during a pause of %s', (_name, prefix, from, values, expected) => {
  const pause = findPause(run(from, { kind: 'offer', values }), { ...GROUP, pauses: [{ prefix, by: 'ann' }] });
  expect(pause !== undefined).toBe(expected);
});
