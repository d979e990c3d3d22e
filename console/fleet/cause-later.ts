/** Loads the search for causes when the first problem appears, to keep the first screen small. */
import { createLookup } from '../parts/lookup.ts';
import type { Cause } from './causes.ts';
import type { Problem } from './problems.ts';

const lookup = createLookup<typeof import('./causes.ts')>();

export const findCauseLater = (problem: Problem): Cause | undefined =>
  lookup('', () => import('./causes.ts'))?.findCause(problem);
