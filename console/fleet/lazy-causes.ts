/** Lazy-loads root cause analysis when the first problem appears, to keep the initial bundle small. */
import { createLookup } from '../components/lookup.ts';
import type { Cause } from './causes.ts';
import type { Problem } from './problems.ts';

const lookup = createLookup<typeof import('./causes.ts')>();

export const findCauseLazily = (problem: Problem): Cause | undefined =>
  lookup('', () => import('./causes.ts'))?.findCause(problem);
