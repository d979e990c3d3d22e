/** Key that holds the cluster's display name. Users edit it in the console, so this file must not depend on Node.js. */
export const NAME_KEY = '/_roster/name';
/** Maximum number of characters displayed. */
export const NAME_MAX = 60;
