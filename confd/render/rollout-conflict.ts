/** Recognizes the resources whose files list services, which must not wait for a turn. */
import { ALL_SERVICES } from '../../model/holds/hold-records.ts';
import { demandsTurns } from '../resources/rollout-fields.ts';
import type { Resource } from '../resources/template-resource.ts';
import { listsServices } from '../templates/service-calls.ts';
import type { TemplateCache } from '../templates/template-cache.ts';

/** `usedServices` is what the last render read, which reveals indirect reads such as `node.Services`. */
export function readsServices({ templates }: Resource, cache: TemplateCache, usedServices: readonly string[]): boolean {
  const isListing = templates.some(
    ({ src, engine, proxy }) => proxy !== undefined || listsServices(cache.find(src, engine)),
  );
  // `node`, `nodes` and `certificates` open the whole catalog without listing any instance.
  return isListing || usedServices.some((name) => name !== ALL_SERVICES);
}

/** Returns the reason why the resource's loaded templates are incompatible with its `max_parallel`, if any. */
export function findRolloutConflict(
  resource: Resource,
  cache: TemplateCache,
  usedServices: readonly string[] = [],
): string | undefined {
  if (!demandsTurns(resource) || !readsServices(resource, cache, usedServices)) return undefined;
  return 'max_parallel cannot be used with a template that lists services, because removing a dead instance must not wait for a turn';
}
