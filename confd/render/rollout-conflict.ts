/** Rejects `max_parallel` for resources whose files list services. */
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import type { Resource } from '../resources/template-resource.ts';
import { listsServices } from '../templates/service-calls.ts';
import type { TemplateCache } from '../templates/template-cache.ts';

/**
 * Returns the reason why the resource's loaded templates are incompatible with a rollout, if any. `usedServices` is
 * what the last render read, which reveals indirect reads such as `node.Services`.
 */
export function findRolloutConflict(
  { rollout, templates }: Resource,
  cache: TemplateCache,
  usedServices: readonly string[] = [],
): string | undefined {
  if (rollout === undefined) return undefined;
  const isListing = templates.some(
    ({ src, engine, proxy }) => proxy !== undefined || listsServices(cache.find(src, engine)),
  );
  // `node`, `nodes` and `certificates` open the whole catalog without listing any instance.
  if (!isListing && usedServices.every((name) => name === ALL_SERVICES)) return undefined;
  return 'max_parallel cannot be used with a template that lists services, because removing a dead instance must not wait for a turn';
}
