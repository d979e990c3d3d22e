/** Finds the combinations that the served routes would have with another version of the include files. */
import { isWildcard, toWildcard } from '../../../model/routes/route.ts';
import { listHostIncludes } from '../common/sites.ts';
import { type IncludeTexts, toSnippetKey } from '../includes/include-files.ts';
import type { IncludeHistory } from '../includes/include-history.ts';
import { type Combination, toCombination } from './apply-options.ts';

/** Omits those that lack a snippet, because deleting a snippet is meant to close its routes. */
export function listUsedCombinations(texts: IncludeTexts, { routes, uses }: IncludeHistory): Combination[] {
  const routed = new Set([...routes.keys()].map((name) => name.split('/')[0]!));
  // A host without a route of its own gets the routes of a broader site, together with its own file.
  const heirs = Map.groupBy(
    listHostIncludes(texts.keys()).filter((host) => !routed.has(host)),
    (host) => (!isWildcard(host) && routed.has(toWildcard(host)) ? toWildcard(host) : ''),
  );
  const all = uses
    .filter(({ options }) => options.snippets.every((name) => texts.has(toSnippetKey(name))))
    .flatMap(({ host, options }) =>
      [host, ...(heirs.get(host) ?? [])].map((each) => toCombination(options, each, texts)),
    );
  return [...new Map(all.map((combination) => [combination.key, combination])).values()];
}
