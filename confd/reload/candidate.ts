/** One possible content for a set of files that are replaced together. */
export interface Candidate {
  readonly set: string;
  readonly resource: string;
  /** Identifies the content. */
  readonly id: string;
  /** Identifies a template edit that has not been loaded yet. Such a candidate is followed by a fallback. */
  readonly edit: string | undefined;
  /** Equal for candidates that the same keys have changed, which tend to be all valid or all bad. */
  readonly trigger?: string | undefined;
  /** Whether every key that had changed in the set's rejected content has changed again. */
  readonly isCorrection?: boolean;
  /** Whether it still has all the values that the service has died of. */
  readonly isFatal?: boolean;
}

/** Whether two candidates of a set would fail alike. An edit stays the same when the keys change its output. */
export const isSameChange = (a: Candidate, b: Candidate): boolean => (a.edit ?? a.id) === (b.edit ?? b.id);
