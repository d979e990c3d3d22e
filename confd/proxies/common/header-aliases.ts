/**
 * CGI, WSGI and Rack give `Remote_User` and `Remote-User` the same name, and PHP also `Remote.User`, so a client could use one to
 * forge another. Such an alias is removed for every header that the proxy sets or removes. Other headers are forwarded.
 */
import { REQUEST_ID_HEADER } from './request-id.ts';
import { REMOVED_HEADERS } from './setup.ts';

/** Each separator multiplies the number of aliases. */
const SEPARATORS_MAX = 6;
/** Every request is tested against each alias. */
const ALIASES_MAX = 1_024;
const LITERAL_NAME = /^[\w.-]{1,100}$/;
const SEPARATOR = /[-_.]/;

/** What the templates, or the proxies themselves, set or remove. */
export const OWN_HEADERS: readonly string[] = [
  'CDN-Loop',
  'Content-Length',
  'Transfer-Encoding',
  'X-Real-IP',
  REQUEST_ID_HEADER,
  ...['For', 'Host', 'Prefix', 'Proto'].map((name) => `X-Forwarded-${name}`),
  ...REMOVED_HEADERS,
];
/** These stay even if a file sets an alias of theirs. */
const ESSENTIAL_HEADERS = new Set([...OWN_HEADERS, 'Content-Type'].map((name) => name.toLowerCase()));

/** Stands for the headers of a directive that computes their names. */
export const ANY_HEADER = '*';

/** Whether {@link listAliases} covers the header. If not, the proxy has to remove every header that could be an alias. */
export const hasKnownAliases = (name: string): boolean =>
  LITERAL_NAME.test(name) && name.split(SEPARATOR).length <= SEPARATORS_MAX + 1;

const isPlain = (name: string): boolean => !/[_.]/.test(name);

/** Returns the lowercase spellings with any of `separators`. A name that has only hyphens is not its own alias. */
export function listAliases(names: readonly string[], separators: readonly string[]): string[] {
  const aliases = names.filter(hasKnownAliases).flatMap((original) => {
    const name = original.toLowerCase();
    const [first = '', ...words] = name.split(SEPARATOR);
    const extend = (starts: string[], word: string): string[] =>
      starts.flatMap((start) => separators.map((separator) => start + separator + word));
    return words
      .reduce(extend, [first])
      .filter((each) => !isPlain(each) || (each !== name && !ESSENTIAL_HEADERS.has(each)));
  });
  return [...new Set(aliases)].sort();
}

export type AliasRemoval = {
  readonly names: readonly string[];
  /** Set if every header with an underscore or a dot has to be removed too. */
  readonly isBlanket: boolean;
};

/** For a proxy that removes aliases before any include file applies. */
export function planAliasRemoval(texts: Iterable<string>, listHeaders: (text: string) => string[]): AliasRemoval {
  const headers = [...new Set([...OWN_HEADERS, ...[...texts].flatMap(listHeaders)])];
  const aliases = listAliases(headers, ['-', '_', '.']);
  const isBlanket = !headers.every(hasKnownAliases) || aliases.length > ALIASES_MAX;
  return { names: isBlanket ? aliases.filter(isPlain).slice(0, ALIASES_MAX) : aliases, isBlanket };
}
