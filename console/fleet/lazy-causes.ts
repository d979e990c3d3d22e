/** Lazy-loads root cause analysis when the first problem appears, to keep the initial bundle small. */
import { createLookup } from '../components/lookup.ts';
import type { SuspectedChange } from './causes.ts';
import type { FleetProblem } from './problem-text.ts';

const lookup = createLookup<typeof import('./causes.ts')>();

export const findCauseLazily = (problem: FleetProblem): SuspectedChange | undefined =>
  lookup('', () => import('./causes.ts'))?.findCause(problem);
