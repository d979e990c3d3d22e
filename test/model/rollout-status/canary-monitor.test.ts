import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import { APPLY_WINDOW_MS } from '../../../model/rollout-status/canary-interruptions.ts';
import { CanaryMonitor } from '../../../model/rollout-status/canary-monitor.ts';
import { createRow, listRows, type Row, type RowCause } from '../../../model/rollout-status/rows.ts';
import type { RolloutMember } from '../../../model/rollouts/records.ts';
import { scaleRuns } from '../../support/tier.ts';

/**
 * A state is `-` for a missing report. Otherwise it is a process ID, its release number, and `!` if the process is
 * unhealthy.
 */
function toSubscribers(name: string, [process = '', release]: string): Subscriber[] {
  const entry = { key: name, modRevision: 1 };
  const reporters = [{ key: name, process, leaseId: 1n }];
  return process === '-'
    ? []
    : [{ name, labels: {}, runs: Number(release), due: 2, rejection: undefined, entry, reporters }];
}

/**
 * Observes one state per step, alongside a canary that is always healthy. Returns the first failure or the last
 * verdict.
 */
function evaluateStates(states: string, stepMs = 1_000, periodMs = 5_000): string {
  const monitor = new CanaryMonitor(2, [...toSubscribers('x', 'a1'), ...toSubscribers('y', 'a1')], periodMs);
  let result = '';
  for (const [index, state] of states.split(' ').entries()) {
    const subscribers = [...toSubscribers('x', state), ...toSubscribers('y', 'a2')];
    const rows = listRows({ stamps: undefined, hasDrift: false }, { subscribers, groups: [] });
    const verdict = monitor.observe(rows, new Set(state.endsWith('!') ? ['x'] : []), index * stepMs);
    if (verdict.kind === 'failed') return verdict.fault.kind;
    result = verdict.kind === 'healthy' ? `healthy since ${verdict.sinceMs / stepMs}` : 'waiting';
  }
  return result;
}

it.each([
  ['a1 a2 a2', 'healthy since 1'],
  ['a2 - b2 b2', 'healthy since 3'],
  ['a1 b2 b2! b2', 'healthy since 3'],
  ['a2 b2 c2', 'restarted'],
  ['a2 - b2 -', 'vanished'],
  ['a2 a2! a2 a2!', 'unhealthy'],
  [`a2${' a2!'.repeat(12)}`, 'unhealthy'],
  [`a2${' -'.repeat(12)}`, 'vanished'],
  [`a1${' a1'.repeat(11)}`, 'not-applied'],
])('evaluates %s as %s', (states, verdict) => {
  expect(evaluateStates(states)).toBe(verdict);
});

/** Observes a canary that takes turns, once an hour. A step is its row's cause, a process ID and its release number. */
function evaluateTurns(steps: string): string {
  const monitor = new CanaryMonitor(2, toSubscribers('x', 'a1'), 5_000);
  let result = '';
  for (const [index, step] of steps.split(' ').entries()) {
    const [cause, state = '-'] = step.split(':') as [RowCause, string?];
    const halt = cause === 'halted' ? { instance: 'x', reason: 'exited', revision: 1 } : undefined;
    const member = { release: state.endsWith('?') ? 1 : 2, halt } as RolloutMember;
    const rows = toSubscribers('x', state).map((subscriber): Row => ({ ...createRow('x', cause), subscriber, member }));
    const verdict = monitor.observe(rows, new Set(state.endsWith('!') ? ['x'] : []), index * 3_600_000);
    if (verdict.kind === 'failed') return verdict.fault.kind;
    result = verdict.kind === 'healthy' ? `healthy since ${verdict.sinceMs / 3_600_000}` : verdict.kind;
  }
  return result;
}

it.each([
  ['behind:a1 blocked:a1 restarting:a1! restarting:a1! confirmed:a2', 'healthy since 4'],
  ['halted:a1? unhealthy:a1? restarting:a1 confirmed:a2', 'healthy since 3'],
  ['confirmed:a2 restarting:a2 confirmed:a2', 'healthy since 2'],
  ['confirmed:a2 restarting:a2', 'waiting'],
  ['restarting:a1 halted:a1', 'halted'],
  ['confirmed:a2 confirmed:a2 halted:a2', 'halted'],
  ['confirmed:a2 unhealthy:a2', 'unhealthy'],
  ['confirmed:a2 confirmed:a2!', 'unhealthy'],
  ['behind:a1 confirmed:b2', 'restarted'],
  ['behind:a1 gone', 'vanished'],
])('evaluates the turns %s as %s, without a deadline', (steps, verdict) => {
  expect(evaluateTurns(steps)).toBe(verdict);
});

it.each([
  [[true, true], 'unchanged'],
  [[true, false], 'healthy'],
])('judges canaries whose outputs are unchanged (%j) as %s', (flags, kind) => {
  const subscribers = flags.map((isUnchanged, i) => ({ ...toSubscribers(`x${i}`, 'a2')[0]!, isUnchanged }));
  const rows = listRows({ stamps: undefined, hasDrift: false }, { subscribers, groups: [] });
  expect(new CanaryMonitor(2, subscribers, 5_000).observe(rows, new Set(), 0).kind).toBe(kind);
});

it('fails on the first fault after the apply window has passed', () => {
  const verdicts = ['b2', '-', 'a2!'].map((state) => evaluateStates(`a2 ${state}`, APPLY_WINDOW_MS + 1, 600_000));
  expect(verdicts).toEqual(['restarted', 'vanished', 'unhealthy']);
});

it('reports a canary as healthy only while a single process has run the release without a fault', async () => {
  const state = fc.constantFrom('a1', 'a2', 'a2', 'a2!', '-', 'b1', 'b2', 'b2', 'b2!');
  await fc.assert(
    fc.property(fc.array(state, { minLength: 1, maxLength: 8 }), (states) => {
      const [, since] = /^healthy since (\d+)/.exec(evaluateStates(states.join(' '))) ?? [];
      if (since !== undefined) expect([...new Set(states.slice(Number(since)))].join()).toMatch(/^.2$/);
    }),
    { numRuns: scaleRuns(2_000) },
  );
});
