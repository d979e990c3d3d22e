/**
 * CGI, WSGI and Rack give `Remote_User` and `Remote-User` the same name, so a client could use the first to forge the second.
 * Such an alias is removed for every header that the proxy sets or removes. Other headers may have underscores.
 */
import { REMOVED_HEADERS } from './setup.ts';

/** Each separator doubles the number of aliases. */
const SEPARATORS_MAX = 6;
/** Every request is tested against each alias. */
const ALIASES_MAX = 512;
const LITERAL_NAME = /^[\w-]{1,100}$/;

/** What the templates, or the proxies themselves, set or remove. */
export const OWN_HEADERS: readonly string[] = [
  'CDN-Loop',
  'Content-Length',
  'Transfer-Encoding',
  'X-Real-IP',
  ...['For', 'Host', 'Prefix', 'Proto'].map((name) => `X-Forwarded-${name}`),
  ...REMOVED_HEADERS,
];

/** Stands for the headers of a directive that computes their names. */
export const ANY_HEADER = '*';

/** Whether {@link listAliases} covers the header. If not, the proxy has to remove every header with an underscore. */
export const hasKnownAliases = (name: string): boolean =>
  LITERAL_NAME.test(name) && name.split(/[-_]/).length <= SEPARATORS_MAX + 1;

/** Returns the lowercase spellings that have an underscore. */
export function listAliases(names: readonly string[]): string[] {
  const spellings = names.filter(hasKnownAliases).flatMap((name) => {
    const [first = '', ...words] = name.toLowerCase().split(/[-_]/);
    return words.reduce((starts, word) => starts.flatMap((start) => [`${start}-${word}`, `${start}_${word}`]), [first]);
  });
  return [...new Set(spellings)].filter((name) => name.includes('_')).sort();
}

/**
 * For a proxy that removes aliases before any include file applies. Returns none if it has to remove every header with an
 * underscore.
 */
export function listAllAliases(texts: Iterable<string>, listHeaders: (text: string) => string[]): string[] {
  const names = [...new Set([...OWN_HEADERS, ...[...texts].flatMap(listHeaders)])];
  const aliases = names.every(hasKnownAliases) ? listAliases(names) : [];
  return aliases.length <= ALIASES_MAX ? aliases : [];
}
