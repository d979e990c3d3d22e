/**
 * Planted bugs that surface when members are replaced while others are offline, applied as patches to
 * server/member/peer and core/raft.
 */
import type { PlantedBug } from './planted-bug.ts';

/** The only fault: a member stays offline while every peer it knows about is replaced. */
export const TURNOVER_SETTINGS = {
  turnover: true,
  memberChangeMs: 250,
  faults: [],
  members: 3,
  loss: 0,
  faultMs: 25_000,
  staysDead: 0,
  watchers: 0,
  keepers: 0,
} as const;

export const MEMBERSHIP_BUGS: readonly PlantedBug[] = [
  {
    name: 'a member responds only to peers listed in its own log',
    patches: [
      {
        file: 'server/member/peer/address-book',
        find: 'this.#announcements.set(id, { urls: [...urls], lastSeenMs: nowMs });',
        replace: '',
      },
    ],
    settings: TURNOVER_SETTINGS,
    checkers: ['liveness'],
    schedulesMax: 10,
  },
];
