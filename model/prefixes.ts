/** The prefixes under which Roster components store their records. */

/** Server, agent, renderer and release records. */
export const SYSTEM_PREFIX = '/_roster/';
/** `rosterctl apply` records. */
export const APPLY_PREFIX = '/roster/';
/** Progress records for `rosterctl migrate`, which never copies, compares or deletes these keys. */
export const MIGRATION_PREFIX = 'rosterctl-migration/';

/** Schemas and releases must not cover these prefixes. */
export const RESERVED_PREFIXES = [SYSTEM_PREFIX, APPLY_PREFIX];

/** Returns the reserved prefix that contains `prefix` or is nested in it, if any. */
export function findReservedPrefix(prefix: string): string | undefined {
  return RESERVED_PREFIXES.find((reserved) => reserved.startsWith(prefix) || prefix.startsWith(reserved));
}
