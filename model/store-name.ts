/** The name of the store, which the console shows. People write it there, so this file uses nothing of Node.js. */
export const NAME_KEY = '/_roster/name';
/** Characters of it that are shown. */
export const NAME_MAX = 60;
