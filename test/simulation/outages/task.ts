/** Messages exchanged between a worker and its parent. */
import type { Patch } from '../cluster/patch-loader.ts';

/** `outages` checks instance lists; `rollouts` checks rolling restarts; `reloads` checks the renderer; `routes` checks route ownership; `scripts` runs scripts/testdata. */
export const SCENARIOS = ['outages', 'rollouts', 'reloads', 'routes', 'scripts'] as const;
export type Scenario = (typeof SCENARIOS)[number];

export interface Task {
  readonly seed: number;
  /** The names of the faults to inject. By default, the seed chooses them. */
  readonly faults?: readonly string[] | undefined;
  /** For `rollouts`: measure a single fault-free rollout to this many instances. */
  readonly instances?: number | undefined;
  /** For `scripts`: the text of the script. */
  readonly script?: string;
  /** Whether to return the timeline. */
  readonly trace?: boolean;
}

export interface Outcome {
  readonly seed: number;
  readonly failure: { readonly checker: string; readonly message: string } | undefined;
  readonly digest: string;
  readonly timeline: readonly string[];
  /** For `scripts`: the script with its actual traces. */
  readonly output: string | undefined;
}

export interface Bug {
  readonly name: string;
  /** Default: `outages`. */
  readonly scenario?: Scenario;
  readonly patches: readonly Patch[];
  /** Faults that expose the bug within the first few seeds. */
  readonly faults: readonly string[];
  /** The check that must detect the bug. */
  readonly checker: string;
}
