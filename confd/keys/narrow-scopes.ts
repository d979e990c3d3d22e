/**
 * A user who can read only `/web/` is denied the default range for the scope `/web`, because that range includes
 * `/web-admin`.
 */
import { annotateDenial, ignoreDenial, isDenial } from '../../client/kv/denial.ts';
import type { MirrorClient } from '../../client/mirror/mirror.ts';
import type { RangeResponse } from '../../core/wire/messages.ts';
import { type ScopeRange, scopeToRange, toKeyRange } from './scope.ts';

/** Rejects with an error that names the range if the user cannot read it. */
export function probeRange(
  client: MirrorClient,
  bounds: Pick<ScopeRange, 'start' | 'end'>,
  signal: AbortSignal,
): Promise<RangeResponse> {
  const range = toKeyRange(bounds);
  return client.range({ ...range, count_only: true }, { signal }).catch((error: unknown) => {
    throw isDenial(error) ? annotateDenial(error, 'read', range) : error;
  });
}

/**
 * Returns the scopes that the user can read only as a directory. Rejects with an error that names the range if the
 * directory is unreadable too.
 */
export async function findDirectoryScopes(
  client: MirrorClient,
  scopes: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const directories: string[] = [];
  for (const scope of scopes) {
    if (await probeRange(client, scopeToRange(scope), signal).catch(ignoreDenial)) continue;
    await probeRange(client, scopeToRange(scope, true), signal);
    directories.push(scope);
  }
  return directories;
}
