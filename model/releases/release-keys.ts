/** Where the records of releases (release.ts) are. */

/** The key of a configuration's record is this prefix and the configuration's own. */
export const CONFIGURATIONS_PREFIX = '/_roster/config/';
/** The key of a record is this prefix, the one of the configuration, and the release's number. */
export const RELEASES_PREFIX = '/_roster/releases/';
