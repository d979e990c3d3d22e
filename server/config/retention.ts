/** Parses --auto-compaction-mode and --auto-compaction-retention as etcd does (embed.parseCompactionRetention). */
import { UsageError } from '../../core/util/usage-error.ts';
import { parseSignedDuration } from '../../lib/flags/values.ts';

const HOUR_MS = 3_600_000;

export type Retention =
  { readonly mode: 'periodic'; readonly periodMs: number } | { readonly mode: 'revision'; readonly revisions: number };

/**
 * Returns undefined if all history is retained. A bare number means hours or revisions, depending on the mode. Throws
 * UsageError.
 */
export function parseRetention(
  mode: 'periodic' | 'revision',
  text: string,
  flag = 'auto-compaction-retention',
): Retention | undefined {
  const integer = /^\+?\d+$/.test(text) ? Number(text) : undefined;
  if (mode === 'revision') {
    if (integer === undefined || !Number.isSafeInteger(integer)) {
      throw new UsageError(
        `error parsing CompactionRetention: --${flag} ${JSON.stringify(text)} must be a number of revisions with --auto-compaction-mode revision`,
      );
    }
    return integer === 0 ? undefined : { mode, revisions: integer };
  }
  const periodMs = integer === undefined ? parseRetentionDuration(text, flag) : integer * HOUR_MS;
  return periodMs === 0 ? undefined : { mode, periodMs };
}

function parseRetentionDuration(text: string, flag: string): number {
  try {
    const ms = parseSignedDuration(text);
    if (ms >= 0) return ms;
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
  }
  throw new UsageError(
    `error parsing CompactionRetention: --${flag} ${JSON.stringify(text)} must be a number of hours, or a duration such as 30m`,
  );
}

/** Whether the member drops its oldest history near its quota. An explicit retention of 0 sets the floor to -1. */
export function dropsHistoryForSpace(flags: { readonly 'quota-compaction-floor': number }): boolean {
  return flags['quota-compaction-floor'] >= 0;
}

/** 1 if {@link dropsHistoryForSpace}. Read by `roster join`. */
export const QUOTA_COMPACTION_METRIC = 'roster_quota_compaction_enabled';

/**
 * Retention in seconds or revisions, depending on the `mode` label, or 0 if there is no retention. Read by `roster
 * join`.
 */
export const RETENTION_METRIC = 'roster_auto_compaction_retention';
