/** The version of Roster. A test compares it with package.json. */
export const ROSTER_VERSION = '0.4.0';
