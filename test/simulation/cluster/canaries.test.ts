/**
 * Plants known bugs in the code, one at a time. The simulator must detect each with the expected checker. CI covers the
 * bugs that surface within a few schedules; soak runs cover all of them.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { byTier } from '../../support/tier.ts';
import { CANARIES } from './canaries.ts';
import { type Compiled, compile } from './compiled.ts';
import { patched } from './patch-loader.ts';

const SCHEDULES_MAX = byTier({ ci: 10, soak: Infinity });

let compiled: Compiled;
beforeAll(async () => {
  compiled = await compile();
});
afterAll(() => compiled.remove());

describe('planted bugs', () => {
  it('have patches that match the compiled code exactly once', async () => {
    expect(CANARIES.length).toBeGreaterThanOrEqual(50);
    expect(new Set(CANARIES.map(({ name }) => name)).size).toBe(CANARIES.length);
    for (const { patches = [] } of CANARIES) {
      for (const patch of patches) {
        const text = await readFile(join(compiled.folder, `${patch.file}.js`), 'utf8');
        expect(patched(text, patch)).not.toBe(text);
      }
    }
    expect(() => patched('a a', { file: 'x', find: 'a', replace: 'b' })).toThrow('canary: 2 times in x: a');
  });

  const chosen = CANARIES.filter(({ schedulesMax }) => schedulesMax <= SCHEDULES_MAX);
  it.each(chosen)('$name', async ({ name }) => {
    const { code, output } = await compiled.sim('--canaries', '--only', name, '--workers', '1');
    console.log(output.trimEnd());
    expect(output).toMatch(/^([1-9]) of \1 found/m);
    expect(code).toBe(0);
  });
});
