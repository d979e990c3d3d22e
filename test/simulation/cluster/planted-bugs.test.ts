/**
 * Plants known bugs in the code, one at a time. The simulator must detect each with the expected checker. CI covers the
 * bugs that surface within a few schedules; soak runs cover all of them.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { byTier } from '../../support/tier.ts';
import { type CompiledSimulator, compileSimulator } from './compile.ts';
import { applyPatch } from './patch-loader.ts';
import { PLANTED_BUGS } from './planted-bugs.ts';

const SCHEDULES_MAX = byTier({ ci: 5, soak: Infinity });

let simulator: CompiledSimulator;
beforeAll(async () => {
  simulator = await compileSimulator();
});
afterAll(() => simulator.remove());

describe('planted bugs', () => {
  it('have patches that match the compiled code exactly once', async () => {
    expect(PLANTED_BUGS.length).toBeGreaterThanOrEqual(50);
    expect(new Set(PLANTED_BUGS.map(({ name }) => name)).size).toBe(PLANTED_BUGS.length);
    for (const { patches = [] } of PLANTED_BUGS) {
      for (const patch of patches) {
        const text = await readFile(join(simulator.folder, `${patch.file}.js`), 'utf8');
        expect(applyPatch(text, patch)).not.toBe(text);
      }
    }
    expect(() => applyPatch('a a', { file: 'x', find: 'a', replace: 'b' })).toThrow('canary: 2 times in x: a');
  });

  const selected = PLANTED_BUGS.filter(({ schedulesMax }) => schedulesMax <= SCHEDULES_MAX);
  it.each(selected)('$name', async ({ name }) => {
    const { code, output } = await simulator.runSimulator('--canaries', '--only', name, '--workers', '1');
    console.log(output.trimEnd());
    expect(output).toMatch(/^([1-9]) of \1 found/m);
    expect(code).toBe(0);
  });
});
