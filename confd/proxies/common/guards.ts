/**
 * Applications normalize paths in their own ways: Express ignores case, Tomcat removes `;parameters`, and IIS reads `\` as
 * `/`. A request is therefore rejected if such a reading puts it under a protected path, unless it is spelled like that
 * path. The patterns write a backslash as `\x5c`, which no proxy needs quoted.
 */

import { isProtected } from '../../../model/routes/options.ts';
import type { RoutedSite } from '../../templates/sources/routes.ts';

export type Guard = {
  /** Empty for the root, which every spelling is under. */
  readonly path: string;
  /** Matches the path as it is spelled. */
  readonly pattern: string;
  /** Matches the start of a decoded path that can be read as this one, if case is ignored. */
  readonly loosePattern: string;
};

const PARAMETERS = String.raw`(?:;[^/\x5c]*)?`;
const SEPARATOR = String.raw`(/|\x5c|%2f|%5c)`;

/**
 * Matches a raw path whose reading depends on more than a guard can check, ignoring case: one with a disguised dot segment,
 * a separator within parameters, or a fragment.
 */
export const UNREADABLE_PATH = String.raw`(${SEPARATOR}([.]|%2e)([.]|%2e)?(${SEPARATOR}|;|%3b|[?]|$)|(;|%3b)[^/?]*(\x5c|%2f|%5c)|\x23)`;

/** A site needs no guard if one route receives all its requests. */
export function listGuards({ routes }: Pick<RoutedSite, 'routes'>): Guard[] {
  if (routes.length === 1 && routes[0]!.pattern === '') return [];
  return routes
    .filter(({ options }) => isProtected(options))
    .map(({ path, pattern }) => ({
      path: pattern && path,
      pattern,
      loosePattern: String.raw`${pattern.replaceAll('/', String.raw`(?:${PARAMETERS}[/\x5c])+`)}(?:[/\x5c;]|\z)`,
    }));
}
