import { describe, expect, it } from 'vitest';
import { type AnalysisSample, CanaryAnalysis, NO_EVIDENCE } from '../../../model/traffic/analysis.ts';
import { isRejection } from '../../../model/traffic/analysis-records.ts';
import { readPage } from '../../docs/pages.ts';
import { createGoodDeploy, type Deploy, type Outcome, simulateDeploy } from './deploy-traffic.ts';
import { createRandom, type Random } from './rollout-traffic.ts';

function simulate(count: number, create: (random: Random) => Deploy): Outcome[] {
  return Array.from({ length: count }, (_, seed) => {
    const random = createRandom(seed + 1);
    return simulateDeploy(create(random), random);
  });
}

const countRejected = (outcomes: readonly Outcome[]) => outcomes.filter(({ verdict }) => isRejection(verdict)).length;

describe('in simulated deploys', () => {
  it('rejects at most two of 1,000 good ones', () => {
    expect(countRejected(simulate(1_000, createGoodDeploy))).toBeLessThanOrEqual(2);
  });

  it.each<[string, Partial<Deploy>, number]>([
    ['always fails', { releaseRate: 1 }, 20],
    ['always fails under 2,000 requests per second', { releaseRate: 1, requestsPerSecond: 2_000 }, 50],
    ['always fails on a site with many assets', { releaseRate: 1, assetShare: 0.9, keepsCookies: true }, 20],
    ['fails a fifth, over background errors', { releaseRate: 0.2, backgroundRate: 0.01 }, 50],
    ['hangs', { hangRate: 1 }, 35],
    ['hangs on a site with many assets', { hangRate: 1, assetShare: 0.9 }, 35],
  ])('rejects a release that %s', (_, deploy, costMax) => {
    const outcomes = simulate(500, () => ({ requestsPerSecond: 100, ...deploy }));
    expect(countRejected(outcomes)).toBe(500);
    expect(Math.max(...outcomes.map(({ cost }) => cost))).toBeLessThanOrEqual(costMax);
  });

  it.each([0, 25])('adds at most 40 s and two durations to a good one whose requests take %i s', (durationSeconds) => {
    const outcomes = simulate(200, (random) => ({ requestsPerSecond: 2_000 ** random(), durationSeconds }));
    expect(countRejected(outcomes)).toBe(0);
    // The duration is estimated from counts, which are small on a quiet service.
    const limit = 40 + 2 * durationSeconds;
    expect(outcomes.map(({ seconds }) => seconds).sort((a, b) => a - b)[150]).toBeLessThanOrEqual(limit);
  });

  it('catches the shares of bad ones that the manual states', () => {
    const rows = [1, 10, 100, 1_000].map((requestsPerSecond) => {
      const shares = [0.02, 0.05, 0.1, 0.2, 0.5, 1].map((releaseRate) => {
        const outcomes = simulate(100, () => ({ requestsPerSecond, releaseRate, backgroundRate: 0.001 }));
        return `${countRejected(outcomes)}%`;
      });
      return `| ${[requestsPerSecond.toLocaleString('en-US'), ...shares].join(' | ')} |`;
    });
    expect(readPage('docs/reference/canary-analysis.md').replace(/ +/g, ' ')).toContain(rows.join('\n'));
  });
});

describe('an analysis', () => {
  const FIRST: AnalysisSample = {
    evidence: NO_EVIDENCE,
    cause: 'status',
    ownOpen: 0,
    othersOpen: 0,
    recent: { requests: 1_000, failures: 0 },
    latest: { requests: 300, failures: 0 },
    rate: 100,
    baseline: 2,
    canaries: 0,
    fullShare: 0.5,
  };
  const toEvidence = (own: number, others = 0) => ({
    own: { requests: 1, failures: own },
    others: { requests: 99, failures: others },
  });
  const feed = (analysis: CanaryAnalysis, seconds: number, sample: Partial<AnalysisSample>, isComplete = true) => {
    for (let second = 0; second < seconds; second++)
      analysis.record({ ...FIRST, canaries: 1, evidence: toEvidence(0), ...sample }, isComplete);
    return analysis.verdict?.reason;
  };

  it('ends once half of the baseline has stopped, not counting an instance that restarts', () => {
    expect(feed(new CanaryAnalysis(FIRST, false), 1, { baseline: 1 })).toBe('baseline-stopped');
    expect(feed(new CanaryAnalysis(FIRST, true), 1, { baseline: 1 })).toBeUndefined();
    expect(feed(new CanaryAnalysis(FIRST, true), 1, { baseline: 0 })).toBe('baseline-stopped');
  });

  it('lets a fix through if the baseline fails, but not canaries that fail too', () => {
    const latest = { requests: 300, failures: 297 };
    expect(new CanaryAnalysis({ ...FIRST, recent: { requests: 20, failures: 20 } }, false).verdict?.reason).toBe(
      'baseline-failing',
    );
    expect(feed(new CanaryAnalysis(FIRST, false), 1, { evidence: toEvidence(0, 99), latest })).toBe('baseline-failing');
    // Clients that leave a stream count only in the comparison.
    expect(feed(new CanaryAnalysis(FIRST, false), 5, { evidence: toEvidence(0, 99) })).toBeUndefined();
    expect(feed(new CanaryAnalysis(FIRST, false), 5, { evidence: toEvidence(1, 99), latest })).toBeUndefined();
  });

  it('rejects before every canary has started, but advances only afterward', () => {
    expect(feed(new CanaryAnalysis(FIRST, false), 10, { evidence: toEvidence(1) }, false)).toBe('failing');
    const analysis = new CanaryAnalysis(FIRST, false);
    expect([feed(analysis, 100, {}, false), analysis.progress.step]).toEqual([undefined, 'trickle']);
    expect([feed(analysis, 10, {}), analysis.progress.step]).toEqual([undefined, 'sample']);
  });

  it('holds the failures so far against the canaries if it is interrupted', () => {
    const reasons = [0, 1].map((failures) => {
      const analysis = new CanaryAnalysis(FIRST, false);
      feed(analysis, 6, { evidence: toEvidence(failures) });
      analysis.end('interrupted');
      return analysis.verdict?.reason;
    });
    expect(reasons).toEqual(['interrupted', 'failing']);
  });

  it('rejects canaries that vanish, and does not judge ones that never appear', () => {
    const analysis = new CanaryAnalysis(FIRST, false);
    feed(analysis, 1, {});
    expect(feed(analysis, 10, { canaries: 0, evidence: NO_EVIDENCE })).toBe('stopped');
    expect(feed(new CanaryAnalysis(FIRST, false), 10, { canaries: 0, evidence: NO_EVIDENCE })).toBe('uncounted');
  });
});
