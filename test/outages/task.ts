/** The messages between a worker and its parent. */

export interface Task {
  readonly seed: number;
  /** The names of the faults to inject. By default, the seed chooses them. */
  readonly faults?: readonly string[] | undefined;
  /** Whether to return the timeline. */
  readonly trace?: boolean;
}

export interface Outcome {
  readonly seed: number;
  readonly failure: { readonly checker: string; readonly message: string } | undefined;
  readonly digest: string;
  readonly timeline: readonly string[];
}
