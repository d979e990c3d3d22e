/**
 * Detects reads outside a resource's `keys`. As in confd, such reads return nothing, so a path missing from `keys`
 * yields an empty list instead of an error.
 */
import { selectsVariable } from '../keys/backends/environment.ts';
import { KeyTree } from '../keys/key-tree.ts';
import { TrackingReader } from '../keys/reader.ts';
import { inScope } from '../keys/scope.ts';
import { listReadableScopes, type TemplateResource } from '../resources/template-resource.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';

/** Maximum number of paths listed in one message. */
const LISTED_PATHS_MAX = 5;

/** Returns whether `keys` includes an environment variable, possibly unset, at or under this path. */
function mayBeEnvironmentVariable({ variables, prefix, scopes }: TemplateResource, path: string): boolean {
  const fullPath = prefix + path;
  return (
    variables !== undefined &&
    scopes.some((scope) => selectsVariable(scope, fullPath) || selectsVariable(fullPath, scope))
  );
}

/** Returns a one-sentence warning about out-of-scope reads and how to fix them, or undefined if there are none. */
export function describeOutOfScopeReads(resource: TemplateResource, reader: TrackingReader): string | undefined {
  if (reader.outside.size === 0) return undefined;
  const { prefix } = resource;
  const paths = [...reader.outside.keys()].filter(
    (path) => !mayBeEnvironmentVariable(resource, reader.outside.get(path)!),
  );
  const [first] = paths;
  if (first === undefined) return undefined;
  const named = paths.slice(0, LISTED_PATHS_MAX).join(', ');
  const more = paths.length > LISTED_PATHS_MAX ? ` and ${paths.length - LISTED_PATHS_MAX} more` : '';
  let remedy = `add ${JSON.stringify(reader.outside.get(first))} to "keys"`;
  if (!first.startsWith('/')) remedy = 'start the path with "/"';
  else if (prefix !== '' && inScope(prefix, first))
    remedy = `omit the prefix ${prefix}, which is stripped from all keys`;
  return `the template reads ${named}${more}, which "keys" does not cover, so the lookup returns nothing; ${remedy}`;
}

/** Like {@link describeOutOfScopeReads}, but checks the literal paths in a template's calls without rendering it. */
export function describeLiteralOutsideKeys(resource: TemplateResource, template: CompiledTemplate): string | undefined {
  const reader = new TrackingReader(new KeyTree(), resource.prefix, listReadableScopes(resource));
  for (const { name, args } of template.outline().calls) {
    const [path] = args;
    if (path === undefined) continue;
    if (name === 'gets' || name === 'getvs') reader.glob(path);
    else if (name === 'ls' || name === 'lsdir') reader.listDirectories(path);
    else if (name === 'get' || name === 'getv' || name === 'exists') reader.exists(path);
  }
  return describeOutOfScopeReads(resource, reader);
}
