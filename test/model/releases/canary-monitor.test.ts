import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { APPLY_WINDOW_MS, CanaryMonitor } from '../../../model/releases/canary-monitor.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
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
    const verdict = monitor.observe(subscribers, new Set(state.endsWith('!') ? ['x'] : []), index * stepMs);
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
