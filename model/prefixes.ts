/** Where Roster's programs keep their records, and report about services, programs and files. */
import { FAILURES_PREFIX } from './services/failure.ts';
import { PROGRAMS_PREFIX } from './releases/program.ts';
import { PUBLISHED_PREFIX } from './renderer-report.ts';
import { READS_PREFIX } from './services/reads.ts';

/**
 * Templates never see these keys: what a file causes would change the file again. Lists of changes leave them out unless
 * asked for. What operators decide (override.ts) is none of them.
 */
export const REPORT_PREFIXES = [FAILURES_PREFIX, PROGRAMS_PREFIX, PUBLISHED_PREFIX, READS_PREFIX] as const;

export function isReport(key: string): boolean {
  return REPORT_PREFIXES.some((prefix) => key.startsWith(prefix));
}

/** Roster's programs keep their records below these. */
const OWN_PREFIXES = ['/_roster/', '/roster/'];

/** The prefix of Roster's own records that includes `prefix` or lies within it, if any. */
export function ownPrefixAt(prefix: string): string | undefined {
  return OWN_PREFIXES.find((own) => own.startsWith(prefix) || prefix.startsWith(own));
}
