/** Separate from key-layout.ts, because the console's first screen needs only these and has a size budget. */

export const CONFIGURATIONS_PREFIX = '/_roster/config/';
export const RELEASES_PREFIX = '/_roster/releases/';
/** Takes the place of the release number in the key of a pause. */
export const PAUSE_NAME = 'pause';
/** Followed by the configuration's prefix and the encoded instance name. A renderer adds `@` and its identity. */
export const SUBSCRIBERS_PREFIX = '/_roster/subscribers/';
