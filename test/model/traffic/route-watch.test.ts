import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { RouteWatch } from '../../../model/traffic/route-watch.ts';
import { byTier } from '../../support/tier.ts';
import { createBadRollout, createGoodRollout, createRandom, runRollout } from './rollout-traffic.ts';

const range = (count: number) => Array.from({ length: count }, (_, at) => at + 1);

it('blames an instance in at most two of 1,000 good rollouts', { timeout: 300_000 }, () => {
  const blamed = range(byTier({ quick: 200, ci: 1_000, soak: 1_000 })).filter((seed) => {
    const random = createRandom(seed);
    return runRollout(createGoodRollout(random), random) !== undefined;
  });
  expect(blamed.length, `seeds ${blamed}`).toBeLessThanOrEqual(2);
});

it('catches the share of bad releases that the manual states', () => {
  const rows = byTier({ quick: [10, 50, 200], ci: [10, 50, 100, 200, 2_000], soak: [10, 50, 100, 200, 2_000] });
  const page = readFileSync('docs/reference/traffic-rules.md', 'utf8').replaceAll(/ +/g, ' ');
  for (const perSecond of rows) {
    const shares = [0.05, 0.2, 0.5, 1].map((rate) => {
      const delays = range(100).map((seed) => runRollout(createBadRollout(perSecond, rate), createRandom(seed), 15));
      return `${delays.filter((delay) => delay !== undefined).length}%`;
    });
    expect.soft(page).toContain(`| ${perSecond.toLocaleString('en')} | ${shares.join(' | ')} |`);
  }
});

describe('a finding', () => {
  interface Load {
    readonly rate?: number;
    /** The share of the remaining requests that time out. */
    readonly timeouts?: number;
    readonly requests?: number;
    readonly incarnation?: string;
    readonly isUnreachable?: boolean;
  }

  type Phase = [ticks: number, ...instances: Load[]];

  /** Returns the subjects of the findings after each change: an instance's index, or `route`. */
  const play = (...phases: Phase[]) => playWithSeed(1, phases);

  function playWithSeed(seed: number, phases: Phase[]): string[] {
    const [watch, random, changes] = [new RouteWatch(), createRandom(seed), ['']];
    for (const [ticks, ...loads] of phases) {
      for (let tick = 0; tick < ticks; tick++) {
        const instances = loads.map(
          ({ rate = 0, timeouts = 0, requests = 50, incarnation = '', isUnreachable = false }, at) => {
            const status = range(requests).filter(() => random() < rate).length;
            const response = timeouts && range(requests - status).filter(() => random() < timeouts).length;
            const failures = { status, connection: 0, response };
            return { id: `${at}`, endpoint: '', incarnation: at + incarnation, requests, failures, isUnreachable };
          },
        );
        const sum = (pick: (each: (typeof instances)[0]) => number) =>
          instances.reduce((all, each) => all + pick(each), 0);
        watch.record(
          { requests: sum((each) => each.requests), failures: sum((each) => each.failures.status) },
          instances,
          0,
        );
        const subjects = watch.observations.map(({ instance = 'route' }) => instance).join();
        if (subjects !== changes.at(-1)) changes.push(subjects);
      }
    }
    return changes.slice(1);
  }
  const down = { requests: 0, isUnreachable: true };

  it.for([0.03, 0.05, 0.2, 1])('does not flap during an hour of steady failures at the rate %d', (rate) => {
    expect(play([3_600, { rate }, {}, {}])).toEqual(['0']);
  });

  it('does not flap for a route that fails about half of its requests', () => {
    expect(play([3_600, { rate: 0.52 }])).toEqual(['route']);
  });

  it('ends when the instance recovers, restarts, leaves or has had no failure for five minutes', () => {
    for (const after of [[10, {}, {}], [1, { rate: 0.3, incarnation: 'new' }, {}], [1], [301, { requests: 0 }, {}]])
      expect(play([20, { rate: 0.3 }, {}], after as [number, ...Load[]])).toEqual(['0', '']);
  });

  it('ends when the instance is back at the error rate of the others', () => {
    const usual = { rate: 0.1 };
    expect(play([60, { rate: 0.3 }, usual, usual], [60, usual, usual, usual])).toEqual(['0', '']);
  });

  it('is not ended by the requests that succeeded before it', () => {
    expect(play([300, { requests: 1 }], [60, { requests: 1, rate: 1 }])).toEqual(['route']);
  });

  it('is not hidden by another instance that fails', () => {
    const bad = { rate: 0.3 };
    expect(play([20, bad, {}, {}], [20, bad, { ...bad, incarnation: 'new' }, {}])).toEqual(['0', '0,1']);
    expect(play([20, { rate: 1 }, { rate: 1 }, {}])).toEqual(['route,0,1']);
  });

  it.for([10, 30, 60])('does not follow from timeouts that reach a restarted instance %d ticks late', (delay) => {
    const [old, restarted] = [{ rate: 0.3 }, { incarnation: 'new' }];
    expect(play([30, old, old], [delay, old, restarted], [300, old, { ...old, ...restarted }])).toEqual([]);
  });

  describe('while a tenth of the requests to every instance time out', () => {
    const old = { timeouts: 0.1, requests: 25 };
    /** Counts the seeds in which one of four instances is blamed after it restarts and plays `phases`. */
    const countBlamed = (...phases: [ticks: number, restarted: Load][]) =>
      range(100).filter((seed) => {
        const after = phases.map(
          ([ticks, load]): Phase => [ticks, { requests: 25, incarnation: 'new', ...load }, old, old, old],
        );
        return playWithSeed(seed, [[30, old, old, old, old], ...after]).length > 0;
      }).length;

    it("is made about a bad release during its turn, before the instance's own timeouts arrive", () => {
      expect(countBlamed([15, { rate: 0.22 }])).toBeGreaterThanOrEqual(95);
    });

    it('is not made about a good release', () => {
      expect(countBlamed([20, {}], [60, { timeouts: 0.1 }])).toBe(0);
    });

    it('is rarely made about a release that fails fast instead of hanging', () => {
      expect(countBlamed([45, { rate: 0.1 }])).toBeLessThanOrEqual(2);
    });
  });

  it('does not follow from a shared outage that begins when another instance restarts', () => {
    const [outage, restarted] = [{ rate: 0.4 }, { incarnation: 'new' }];
    expect(play([60, {}, {}], [60, outage, { ...outage, ...restarted }], [300, {}, restarted])).toEqual([]);
  });

  it('is made about an older instance once a restarted one has settled', () => {
    expect(play([1, {}, {}], [80, { rate: 0.3 }, { incarnation: 'new' }])).toEqual(['0']);
  });

  it('blames the route, and no instance, for a shared outage', () => {
    expect(play([30, {}, {}], [30, { rate: 0.9 }, { rate: 0.9 }], [400, {}, {}])).toEqual(['route', '']);
  });

  it('needs no requests if the proxy cannot connect for six ticks', () => {
    expect(play([5, down, {}], [1, {}, {}])).toEqual([]);
    expect(play([6, down, {}], [1, {}, {}])).toEqual(['0', '']);
    expect(play([60, down, down], [1, {}, {}])).toEqual(['route', '']);
  });
});
