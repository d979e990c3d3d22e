/** The Roster version. A test checks that it matches package.json. */
export const ROSTER_VERSION = '0.6.0';
