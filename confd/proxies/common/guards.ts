/** Lists the protected paths of a site. See model/routes/path-patterns.ts. */
import { isProtected } from '../../../model/routes/options.ts';
import { loosenPattern } from '../../../model/routes/path-patterns.ts';
import type { RoutedSite } from '../../templates/sources/routes.ts';

export type Guard = {
  /** Empty for the root, which every spelling is under. */
  readonly path: string;
  /** Matches the path as it is spelled. */
  readonly pattern: string;
  /** Matches the start of a decoded path that can be read as this one, if case is ignored. */
  readonly loosePattern: string;
};

/** A site needs no guard if one route receives all its requests. */
export function listGuards({ routes }: Pick<RoutedSite, 'routes'>): Guard[] {
  if (routes.length === 1 && routes[0]!.pattern === '') return [];
  return routes
    .filter(({ options }) => isProtected(options))
    .map(({ path, pattern }) => ({
      path: pattern && path,
      pattern,
      loosePattern: loosenPattern(pattern, '\\z'),
    }));
}
