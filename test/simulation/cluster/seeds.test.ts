/** Runs a few seeds in-process so that `npm test` also exercises the simulator. sim.test.ts runs many more. */
import { expect, it } from 'vitest';
import { runSeed } from './seed-run.ts';

it.each([1, 2, 3])('a simulated cluster passes every check with seed %i', (seed) => {
  expect(runSeed({ seed })).toMatchObject({ ok: true });
});
