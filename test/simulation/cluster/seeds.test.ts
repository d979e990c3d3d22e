/** A few seeds in this process, so that `npm test` runs the simulator too. sim.test.ts runs many more. */
import { expect, it } from 'vitest';
import { runSeed } from './seed-run.ts';

it.each([1, 2, 3])('a simulated cluster passes every check with seed %i', (seed) => {
  expect(runSeed({ seed })).toMatchObject({ ok: true });
});
