/** Runs full clusters through `npm run sim` and tests its handling of failed runs. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { byTier } from '../../support/tier.ts';
import { BUGS } from './bugs.ts';
import { type CompiledSimulator, compileSimulator } from './compile.ts';
import { runSeed, type Task } from './seed-run.ts';
import { deriveSettings, FAULTS } from './settings.ts';
import { SHRINK_RUNS_MAX, shrink } from './shrink.ts';

const SEED_COUNT = byTier({ ci: 40, soak: 2_000 });
const SEED_TIMEOUT_MS = 4_000;

let simulator: CompiledSimulator;
beforeAll(async () => {
  simulator = await compileSimulator();
});
afterAll(() => simulator.remove());

describe('a simulated cluster running production code', () => {
  it(`upholds every invariant across ${SEED_COUNT} seeds`, { timeout: SEED_COUNT * SEED_TIMEOUT_MS }, async () => {
    const { code, output } = await simulator.runSimulator('--seeds', `${SEED_COUNT}`, '--no-shrink');
    console.log(output);
    expect(output).toMatch(new RegExp(`^${SEED_COUNT} of ${SEED_COUNT} seeds, 0 failed; \\d+ a minute`, 'm'));
    expect(code).toBe(0);
    // Every fault must fire at least once; otherwise the run proves nothing about it.
    const fired = /^faults that fired: (.*)$/m.exec(output)![1];
    for (const fault of FAULTS) expect(fired).toContain(`${fault} `);
    for (const counter of [
      'snapshotInstalled',
      'member:promote',
      'refillDone',
      'leasesExpired',
      'credential:HostNameInUse',
    ])
      expect(output).toContain(counter);
  });

  it('is deterministic for a given seed across processes', async () => {
    for (const seed of [3, 4]) {
      const { output } = await simulator.runSimulator('--seed', `${seed}`);
      expect(JSON.parse(output)).toEqual(runSeed({ seed }));
    }
    expect(runSeed({ seed: 3 })).not.toEqual(runSeed({ seed: 4 }));
  });
});

describe('a failing run', () => {
  it('is shrunk to a smaller run that violates the same invariant', async () => {
    const run = (task: Task) => Promise.resolve(runSeed(task, BUGS.hastyLog()));
    const failed = await run({ seed: 22 });
    if (failed.ok) return expect.fail('the bug was not found');
    const shrunk = await shrink({ seed: 22 }, failed, run);
    expect(shrunk.settings).toMatchObject({ faults: [], clients: 1, keys: 1, members: 3 });
    expect(shrunk.settings.faultMs).toBeLessThan(deriveSettings(22).faultMs / 4);
    expect(shrunk.outcome.checker).toBe('raft');
    expect(shrunk.runs).toBeLessThanOrEqual(SHRINK_RUNS_MAX);
    expect(runSeed({ seed: 22, settings: shrunk.settings }, BUGS.hastyLog())).toEqual(shrunk.outcome);
  });

  it('can be replayed with --seed and --settings', async () => {
    const changes = JSON.stringify({ faultMs: 100, clients: 0, watchers: 0, loss: 1, staysDead: 0 });
    const { code, output } = await simulator.runSimulator('--seed', '1', '--settings', changes);
    expect(output).toContain('"ok":true');
    expect(code).toBe(0);
    expect(await simulator.runSimulator('--seeds', 'many')).toMatchObject({ code: 2 });
    expect((await simulator.runSimulator('--help')).output).toContain('--settings JSON');
  });
});
