/** The messages between a worker and its parent. */
import type { Patch } from '../cluster/patch-loader.ts';

/** `outages` checks the lists of instances, and `rollouts` rolling restarts. */
export const SCENARIOS = ['outages', 'rollouts'] as const;
export type Scenario = (typeof SCENARIOS)[number];

export interface Task {
  readonly seed: number;
  /** The names of the faults to inject. By default, the seed chooses them. */
  readonly faults?: readonly string[] | undefined;
  /** With `rollouts`: measure one rollout of this many instances, without faults. */
  readonly instances?: number | undefined;
  /** Whether to return the timeline. */
  readonly trace?: boolean;
}

export interface Outcome {
  readonly seed: number;
  readonly failure: { readonly checker: string; readonly message: string } | undefined;
  readonly digest: string;
  readonly timeline: readonly string[];
}

export interface Bug {
  readonly name: string;
  /** Default: `outages`. */
  readonly scenario?: Scenario;
  readonly patches: readonly Patch[];
  /** Faults that expose the bug with one of the first seeds. */
  readonly faults: readonly string[];
  /** The check that must find it. */
  readonly checker: string;
  /** It takes several seeds, so only the soak tier looks for it. */
  readonly isRare?: boolean;
}
