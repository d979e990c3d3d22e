/** Bugs that are planted in the compiled product at load time, to prove that the checks find them. */
import type { Patch } from '../sim/patch-loader.ts';

export interface Bug {
  readonly name: string;
  readonly patches: readonly Patch[];
  /** Faults that expose the bug within a few seeds. */
  readonly faults: readonly string[];
  /** The check that must find it. */
  readonly checker: string;
}

export const BUGS: readonly Bug[] = [];

export function findBug(name: string): Bug {
  const bug = BUGS.find((each) => each.name === name);
  if (bug === undefined) throw new Error(`unknown bug ${name}; use ${BUGS.map((each) => each.name).join(', ')}`);
  return bug;
}
