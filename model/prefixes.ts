/** The prefixes under which Roster components store their records. */

/** Server, agent, renderer and release records. */
export const SYSTEM_PREFIX = '/_roster/';
/** `rosterctl apply` records. */
export const APPLY_PREFIX = '/roster/';
/** Progress records for `rosterctl migrate`, which never copies, compares or deletes these keys. */
export const MIGRATION_PREFIX = 'rosterctl-migration/';

/** Schemas and releases must not cover these prefixes. */
export const OWN_PREFIXES = [SYSTEM_PREFIX, APPLY_PREFIX];

/** Returns the reserved prefix that contains `prefix` or is nested in it, if any. */
export function ownPrefixAt(prefix: string): string | undefined {
  return OWN_PREFIXES.find((own) => own.startsWith(prefix) || prefix.startsWith(own));
}
