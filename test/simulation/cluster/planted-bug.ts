/** A known bug that is reintroduced for a simulator run, along with the checkers that must detect it. */
import type { BugName } from './bugs.ts';
import type { Patch } from './patch-loader.ts';
import type { Settings } from './settings.ts';

export interface PlantedBug {
  /** Includes the original issue number, if any: #N refers to etcd and raft#N to etcd's Raft library. */
  readonly name: string;
  /** Changes to the code under test. */
  readonly patches?: readonly Patch[];
  /** An alternative to patches: a bug at the boundary between the code and its environment. */
  readonly bug?: BugName;
  /** Settings that make the bug more likely to surface. */
  readonly settings?: Partial<Settings>;
  /** The checkers that are allowed to detect the bug first. */
  readonly checkers: readonly string[];
  /** The bug must be detected within this many schedules. */
  readonly schedulesMax: number;
}

/** Leaders pause and are then partitioned from their peers, while clients keep returning to them. */
export const STALLED_LEADER_SETTINGS = {
  faults: ['stallLeader'],
  strokeMs: 2_500,
  lastingMs: 8_000,
  clients: 5,
  thinkMs: 20,
  clientTimeoutMs: 500,
  memberChangeMs: 0,
} as const satisfies Partial<Settings>;
