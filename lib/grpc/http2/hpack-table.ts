/** HPACK's static table (RFC 7541 appendix A), with lookups for encoding. Index 0 is unused, as in the RFC. */

const ENTRIES =
  ':authority|:method GET|:method POST|:path /|:path /index.html|:scheme http|:scheme https|:status 200|:status 204|' +
  ':status 206|:status 304|:status 400|:status 404|:status 500|accept-charset|accept-encoding gzip, deflate|' +
  'accept-language|accept-ranges|accept|access-control-allow-origin|age|allow|authorization|cache-control|' +
  'content-disposition|content-encoding|content-language|content-length|content-location|content-range|content-type|' +
  'cookie|date|etag|expect|expires|from|host|if-match|if-modified-since|if-none-match|if-range|if-unmodified-since|' +
  'last-modified|link|location|max-forwards|proxy-authenticate|proxy-authorization|range|referer|refresh|retry-after|' +
  'server|set-cookie|strict-transport-security|transfer-encoding|user-agent|vary|via|www-authenticate';

export const STATIC_NAMES: string[] = [''];
export const STATIC_VALUES: string[] = [''];
export const STATIC_ENTRY_COUNT = 61;

/** Added to the length of each field when table sizes are computed (RFC 7541 section 4.1). */
export const FIELD_OVERHEAD_BYTES = 32;
/** The dynamic table's size before any settings are exchanged (RFC 9113 section 6.5.2). */
export const DEFAULT_TABLE_BYTES = 4096;

const staticIndexByField = new Map<string, number>();
const staticIndexByName = new Map<string, number>();

for (const entry of ENTRIES.split('|')) {
  const space = entry.indexOf(' ');
  const name = space < 0 ? entry : entry.slice(0, space);
  const value = space < 0 ? '' : entry.slice(space + 1);
  const index = STATIC_NAMES.length;
  STATIC_NAMES.push(name);
  STATIC_VALUES.push(value);
  staticIndexByField.set(`${name}\0${value}`, index);
  if (!staticIndexByName.has(name)) staticIndexByName.set(name, index);
}

/** The index of the field in the static table, or 0. */
export function findStaticField(name: string, value: string): number {
  return staticIndexByField.get(`${name}\0${value}`) ?? 0;
}

/** The first index of the name in the static table, or 0. */
export function findStaticName(name: string): number {
  return staticIndexByName.get(name) ?? 0;
}
