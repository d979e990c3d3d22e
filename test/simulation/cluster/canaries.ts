/** All planted bugs that the simulator must detect. */
import { ENVIRONMENT_BUGS } from './canaries-borders.ts';
import { DRIVER_BUGS } from './canaries-driver.ts';
import { MEMBERSHIP_BUGS } from './canaries-members.ts';
import { RAFT_BUGS } from './canaries-raft.ts';
import { STATE_BUGS } from './canaries-state.ts';
import type { PlantedBug } from './canary.ts';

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
