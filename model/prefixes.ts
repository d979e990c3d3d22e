/** The prefixes under which Roster's programs keep their records. */

/** The records of servers, agents, renderers and releases. */
export const SYSTEM_PREFIX = '/_roster/';
/** The records of `rosterctl apply`. */
export const APPLY_PREFIX = '/roster/';
/** The progress of `rosterctl migrate`, which neither copies, compares nor deletes these keys. */
export const MIGRATION_PREFIX = 'rosterctl-migration/';

/** Neither a schema nor a release may cover these. */
export const OWN_PREFIXES = [SYSTEM_PREFIX, APPLY_PREFIX];

/** The prefix of Roster's own records that includes `prefix` or lies within it, if any. */
export function ownPrefixAt(prefix: string): string | undefined {
  return OWN_PREFIXES.find((own) => own.startsWith(prefix) || prefix.startsWith(own));
}
