/** Runs the issuer's simulator from the command line. A failure can be replayed with `npm run sim:issuer -- --seed S`. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { byTier, SOAK_ONLY, TIER } from '../../support/tier.ts';
import { type CompiledSimulator, compileSimulator } from '../cluster/compile.ts';
import { applyPatch } from '../cluster/patch-loader.ts';
import { BUGS } from './bugs.ts';

/** The soak tier runs two batches at a time. */
const BATCHES = byTier({ ci: [{ from: 1, seeds: 25 }], soak: [1, 1_001].map((from) => ({ from, seeds: 1_000 })) });

let simulator: CompiledSimulator;

beforeAll(async () => {
  simulator = await compileSimulator('issuer');
});
afterAll(() => simulator.remove());

describe('the issuer simulator', { timeout: byTier({ ci: 600_000, soak: 4_800_000 }) }, () => {
  it.concurrent.for(BATCHES)('finds no violations in $seeds seeds from $from', async ({ from, seeds }, { expect }) => {
    const result = await simulator.runSimulator('--from', String(from), '--seeds', String(seeds));
    expect(result).toEqual({ code: 0, output: `${seeds} passed, 0 failed\n` });
  });

  it('replays a seed exactly', SOAK_ONLY, async () => {
    const replay = async () => (await simulator.runSimulator('--seed', '2')).output;
    expect(await replay()).toBe(await replay());
  });

  it('can plant every bug', async () => {
    for (const patch of BUGS.flatMap(({ patches }) => patches)) {
      const text = await readFile(join(simulator.folder, `${patch.file}.js`), 'utf8');
      expect(applyPatch(text, patch)).not.toBe(text);
    }
  });

  // CI runs the first bug for each check.
  const bugs = BUGS.filter((bug) => TIER === 'soak' || bug === BUGS.find(({ checker }) => checker === bug.checker));
  it.each(bugs)('detects the $name bug with the $checker check', async ({ name, checker }) => {
    const { code, output } = await simulator.runSimulator('--bug', name, '--seeds', '20');
    expect(output).toMatch(new RegExp(`^seed \\d+ failed at [\\d.]+ s, ${checker}: `, 'm'));
    expect(code).toBe(1);
  });
});
