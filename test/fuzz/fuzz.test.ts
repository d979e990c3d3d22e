/**
 * Fuzzes every parser of external input. `ROSTER_FUZZ_EXECUTIONS` sets the execution count for a long run, scaled by
 * each target's share. `ROSTER_FUZZ_SEED` sets the first seed. `ROSTER_FUZZ_REPLAY=target:seed` replays a single input
 * from a report.
 */
import { describe, expect, it } from 'vitest';
import { readEnvInteger, scaleRuns } from '../support/tier.ts';
import { fileTargets } from './file-targets.ts';
import { http2Targets } from './http2-targets.ts';
import { restoreTarget } from './restore-target.ts';
import { fuzz } from './runner.ts';
import { wireTargets } from './wire-targets.ts';

const LONG_RUN_EXECUTIONS = readEnvInteger('ROSTER_FUZZ_EXECUTIONS', 0);
const SEED = readEnvInteger('ROSTER_FUZZ_SEED', 20_261_122_000_000);
const [REPLAY, REPLAY_SEED] = (process.env.ROSTER_FUZZ_REPLAY ?? '').split(':');
const targets = [...wireTargets, ...http2Targets, ...fileTargets, restoreTarget];

describe('parsers and servers with mutated input', () => {
  for (const target of targets) {
    const executions =
      LONG_RUN_EXECUTIONS > 0 ? Math.ceil(LONG_RUN_EXECUTIONS * target.weight) : scaleRuns(target.executions);
    it.skipIf(REPLAY !== '' && REPLAY !== target.name)(
      `neither crash nor hang: ${target.name}`,
      LONG_RUN_EXECUTIONS > 0 ? { timeout: 0 } : {},
      async () => {
        const replayed = REPLAY === target.name;
        const report = await fuzz(target, replayed ? Number(REPLAY_SEED) : SEED, replayed ? 1 : executions);
        console.log(
          `fuzz ${target.name}: ${report.executions} executions, ${report.crashes.length} crashes, ${report.hangs.length} hangs, the slowest ${report.slowestMs.toFixed(1)} ms`,
        );
        expect({ crashes: report.crashes, hangs: report.hangs }).toEqual({ crashes: [], hangs: [] });
        expect(report.executions).toBe(replayed ? 1 : executions);
      },
    );
  }
});
