/**
 * Puts known bugs back into the code, one at a time. The simulator must find each of them with the right checker. CI
 * covers the bugs that show within a few schedules, and a soak covers all.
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

describe('canaries', () => {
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
