/** Guards against unexpected file changes: `min_keys` and `max_shrink`. */
import { selectsVariable } from '../keys/backends/environment.ts';
import type { KeyTree } from '../keys/key-tree.ts';
import { inScope } from '../keys/scope.ts';
import type { TemplateResource } from '../resources/template-resource.ts';

/** Thrown when a change exceeds its resource's limits. */
export class GuardError extends Error {}

function formatPercent(fraction: number): string {
  return `${Number((fraction * 100).toFixed(4))}%`;
}

/** Throws if the file would shrink by more than `max_shrink`. */
export function enforceSizeLimit(
  resource: TemplateResource,
  before: Buffer | undefined,
  after: Buffer | undefined,
): void {
  const { maxShrink, forEach } = resource;
  // `for_each` files are removed along with their keys; enforceRemovalLimit limits how many.
  if (before === undefined || (after === undefined && forEach !== undefined)) return;
  const size = after?.length ?? 0;
  if (size >= before.length * (1 - maxShrink)) return;
  throw new GuardError(
    `the file would shrink from ${before.length} to ${size} bytes, but max_shrink allows only ` +
      `${formatPercent(maxShrink)}; raise max_shrink to accept this change`,
  );
}

const hasText = (content: Buffer | undefined): boolean =>
  content !== undefined && /\S/.test(content.toString('latin1'));

/**
 * Throws if the file would become empty because the template reads keys that the resource does not request. `outside`
 * describes those keys, if any.
 */
export function enforceNonEmptyContent(
  before: Buffer | undefined,
  after: Buffer | undefined,
  outside: string | undefined,
): void {
  if (outside === undefined || after === undefined || hasText(after) || !hasText(before)) return;
  throw new GuardError(`the file would become empty: ${outside}`);
}

/** Throws if the fraction of `for_each` files to remove exceeds `max_shrink`. */
export function enforceRemovalLimit({ maxShrink }: TemplateResource, present: number, removed: number): void {
  if (removed <= present * maxShrink) return;
  throw new GuardError(
    `${removed} of ${present} files would be removed, but max_shrink allows only ${formatPercent(maxShrink)}; raise ` +
      'max_shrink to accept this change',
  );
}

const formatKeyCount = (count: number): string => `${count} ${count === 1 ? 'key' : 'keys'}`;

/** Throws if a scope has fewer keys than required. */
export function enforceMinKeys({ minKeys, scopes, variables, holds }: TemplateResource, tree: KeyTree): void {
  if (minKeys === 0) return;
  if (scopes.length === 0)
    throw new GuardError(`min_keys requires ${formatKeyCount(minKeys)}, but "keys" lists no paths`);
  for (const scope of scopes) {
    let found = 0;
    for (const key of tree.keysUnder(scope)) if ((holds || !tree.node(key)!.isHeld) && ++found === minKeys) break;
    // Environment variables can also be selected by name.
    found += variables?.filter((key) => !inScope(scope, key) && selectsVariable(scope, key)).length ?? 0;
    if (found < minKeys)
      throw new GuardError(`${scope || '/'} has ${formatKeyCount(found)}, but min_keys requires ${minKeys}`);
  }
}
