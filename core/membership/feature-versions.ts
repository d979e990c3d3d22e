/**
 * The agreed version from which each rule of the state machine applies. These numbers must never change: stored logs
 * contain entries from before each rule, and must replay to the same state. A new cluster also starts without these
 * rules, until its members have agreed on a version.
 */

/** Entries carry their time, and writes record their author. */
export const AUTHORS_MIN_VERSION = '0.2.0';
/** TOKEN_LIMITS replace INITIAL_TOKEN_LIMITS. */
export const TOKEN_LIMITS_MIN_VERSION = '0.3.0';
/** The store accepts API tokens, host credentials and revocations. */
export const CREDENTIALS_MIN_VERSION = '0.4.0';
