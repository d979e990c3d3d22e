/** A canary is a known bug that is put back for a run of the simulator, with the checkers that must notice it. */
import type { BugName } from './bugs.ts';
import type { Patch } from './patch-loader.ts';
import type { Settings } from './settings.ts';

export interface Canary {
  /**
   * Includes the number of the original bug, if there is one: # is an issue of etcd, raft# one of etcd's Raft library.
   */
  readonly name: string;
  /** Changes to the code under test. */
  readonly patches?: readonly Patch[];
  /** Instead of patches: a bug at the border between the code and its environment. */
  readonly bug?: BugName;
  /** Settings that make the bug more likely to show. */
  readonly settings?: Partial<Settings>;
  /** The checkers that may notice it first. */
  readonly checkers: readonly string[];
  /** The bug must be found within this number of schedules. */
  readonly schedulesMax: number;
}

/** Leaders that pause for a while and then cannot reach the others, with clients that return to them. */
export const STALLED = {
  faults: ['stallLeader'],
  strokeMs: 2_500,
  lastingMs: 8_000,
  clients: 5,
  thinkMs: 20,
  clientTimeoutMs: 500,
  memberChangeMs: 0,
} as const satisfies Partial<Settings>;
