/** Watch limits and their defaults. */

export interface WatchLimits {
  /**
   * Target response size in bytes. Beyond it, additional revisions go into the next response, and fragments are split.
   */
  responseBytesMax: number;
  /** Maximum total size of identical responses sent to a stream in one call. At least one response is always sent. */
  copiesBytesMax: number;
  /** Maximum number of watches per stream. */
  watchersPerStreamMax: number;
  /** Approximate memory limit for all watches across all streams. */
  watchersBytesMax: number;
  /** Maximum number of unread responses to a client's requests. Exceeding it closes the stream. */
  unreadAnswersMax: number;
  /** Maximum number of revisions read per catch-up slice, and thus per catch-up response. Same value as in etcd. */
  sliceRevisionsMax: number;
  /** If a slice costs more than this (see catch-up.ts), the next slice is made smaller. */
  sliceCostMax: number;
  /** Maximum number of streams sent progress notifications per tick. The rest are handled on the next tick. */
  progressStreamsPerTick: number;
}

/** etcd's default for --max-request-bytes, and its allowance for request overhead. */
const REQUEST_BYTES = 1.5 * 1024 * 1024;
const RESPONSE_SLACK_BYTES = 512 * 1024;

export const WATCH_LIMITS: Readonly<WatchLimits> = {
  responseBytesMax: REQUEST_BYTES + RESPONSE_SLACK_BYTES,
  copiesBytesMax: 16 * 1024,
  watchersPerStreamMax: 100_000,
  watchersBytesMax: 2 ** 30,
  unreadAnswersMax: 1_000,
  sliceRevisionsMax: 1_000,
  sliceCostMax: 500,
  progressStreamsPerTick: 500,
};
