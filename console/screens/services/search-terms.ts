/** Splits a search into words, and matches them against routes. A host or URL also finds the routes that cover it. */
import { isWithinPath, type Route, toWildcard } from '../../../model/routes/route.ts';

export interface SearchTerm {
  /** Lowercase. */
  readonly word: string;
  /** Set if the word can be read as a host, a path or a URL. Either part may be empty. */
  readonly request: Pick<Route, 'host' | 'path'> | undefined;
}

export function parseSearchTerms(query: string): SearchTerm[] {
  const words = query.toLowerCase().split(/\s+/).filter(Boolean);
  return words.map((word) => ({ word, request: parseRequest(word) }));
}

function parseRequest(word: string): SearchTerm['request'] {
  if (word.startsWith('/')) return { host: '', path: word.replace(/[?#].*/, '') };
  if (!/[./]/.test(word)) return undefined;
  const url = word.includes('://') ? word : `http://${word}`;
  if (!URL.canParse(url)) return undefined;
  const { hostname, pathname } = new URL(url);
  return { host: hostname.replace(/\.$/, ''), path: word.includes('/') ? pathname : '' };
}

/** `text` is the route's lowercase search text. `route` is undefined if its host or path is invalid. */
export function matchesRoute({ word, request }: SearchTerm, text: string, route: Route | undefined): boolean {
  if (text.includes(word)) return true;
  if (request === undefined || route === undefined) return false;
  const path = route.path.toLowerCase();
  const coversPath = isWithinPath(path, request.path);
  // Otherwise, every path would find all routes without one, and every address would find the route `/`.
  if (request.host === '') return path !== '' && coversPath;
  if (route.host === '') return request.path !== '' && coversPath;
  const coversHost = route.host === request.host || route.host === toWildcard(request.host);
  // The path may be incomplete, because the user is still typing.
  return coversHost && (coversPath || path.startsWith(request.path));
}
