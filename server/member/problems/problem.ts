/**
 * An ongoing member problem that requires operator action. `rosterctl doctor` and the `roster_member_problem` metric
 * report these. Conditions that are only logged go unnoticed, so add new ones to sources.ts.
 */
export interface Problem {
  /** Machine-readable name, for alerts and scripts. */
  readonly name: string;
  /** `wrong` means that something is broken, or will break after the next failure. */
  readonly severity: 'wrong' | 'warning';
  /** No trailing period. Must not contain frequently changing values, such as a number of seconds. */
  readonly text: string;
  /** One or more sentences. */
  readonly remedy: string;
}
