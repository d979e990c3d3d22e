import { expect, it } from 'vitest';
import { HeldTracker } from '../../../model/rollouts/held-tracker.ts';

it('waits for an instance while it is held, and for 30 s each time that it is registered again', () => {
  const tracker = new HeldTracker();
  const polls = [
    [0, 'held', 'pending'],
    [100, 'silent', 'pending'],
    [129, 'silent', 'pending'],
    [130, 'silent', 'lost'],
    [131, 'held', 'pending'],
    [132, 'silent', 'pending'],
    [133, 'reporting', 'confirmed'],
  ] as const;
  for (const [seconds, state, expected] of polls) {
    // `a` has never been held.
    const observation = { held: state === 'held' ? ['b'] : [], silent: state === 'silent' ? ['a', 'b'] : ['a'] };
    expect(tracker.observe(observation, seconds * 1_000), `${seconds} s`).toEqual({
      pending: expected === 'pending' ? ['b'] : [],
      lost: expected === 'lost' ? ['b'] : [],
    });
  }
});

it('waits for an instance that has stopped reporting, even if its hold was not observed', () => {
  const tracker = new HeldTracker();
  for (const nowMs of [0, 60_000]) {
    tracker.noteReporting(['a', 'stopped']);
    expect(tracker.observe({ held: [], silent: ['a'] }, nowMs)).toEqual({ pending: ['a'], lost: [] });
  }
});
