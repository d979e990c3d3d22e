/**
 * Where operators change services of any agent: a key below this prefix has `<name>/<id>` and a document with state or
 * weight. The console writes them, so this file imports nothing.
 */
export const OVERRIDES_PREFIX = '/_roster/overrides/';
