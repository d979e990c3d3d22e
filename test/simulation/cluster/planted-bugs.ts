/** All planted bugs that the simulator must detect. */

import { DRIVER_BUGS } from './bugs-driver.ts';
import { ENVIRONMENT_BUGS } from './bugs-environment.ts';
import { MEMBERSHIP_BUGS } from './bugs-membership.ts';
import { RAFT_BUGS } from './bugs-raft.ts';
import { STATE_BUGS } from './bugs-state.ts';
import type { PlantedBug } from './planted-bug.ts';

export const PLANTED_BUGS: readonly PlantedBug[] = [
  ...ENVIRONMENT_BUGS,
  ...RAFT_BUGS,
  ...DRIVER_BUGS,
  ...MEMBERSHIP_BUGS,
  ...STATE_BUGS,
];

/** Throws if no planted bug has this name. */
export function findPlantedBug(name: string): PlantedBug {
  const found = PLANTED_BUGS.find((bug) => bug.name === name);
  if (found === undefined) throw new Error(`there is no canary "${name}"`);
  return found;
}
