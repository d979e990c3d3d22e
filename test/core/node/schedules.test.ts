/** Uses the random runs from random-run.ts to check that results stay accurate under any network or disk behavior. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { readEnvInteger, scaleRuns } from '../../support/tier.ts';
import { limits, RandomRun, step } from './random-run.ts';

const RUN_COUNT = readEnvInteger('NODE_SCHEDULES', scaleRuns(120));

describe('three members under a random schedule', () => {
  it('apply every request at most once (exactly once on success), and serve reads that see all acknowledged writes', async () => {
    const seen = { done: 0, timeout: 0, installs: 0 };
    await fc.assert(
      fc.property(limits, fc.array(step, { minLength: 50, maxLength: 400, size: 'max' }), (settings, steps) => {
        const run = new RandomRun(settings);
        for (const nextStep of steps) run.act(nextStep);
        run.verify();
        for (const { key, told } of run.puts) {
          if (told[0] === key) seen.done++;
          else if (told[0] === 'Timeout') seen.timeout++;
        }
        for (const { events } of run.cluster.benches)
          seen.installs += events.filter((event) => event.startsWith('in force')).length;
      }),
      { numRuns: RUN_COUNT },
    );
    // Schedules in which hardly any request succeeds would prove nothing.
    expect(seen.done).toBeGreaterThan(5 * RUN_COUNT);
    expect(seen.timeout).toBeGreaterThan(0);
    expect(seen.installs).toBeGreaterThan(RUN_COUNT / 20);
  });
});
