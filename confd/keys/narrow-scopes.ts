/**
 * A user who can read only `/web/` is denied the default range for the scope `/web`, because that range includes
 * `/web-admin`.
 */
import { annotateDenial, ignoreDenial, isDenial } from '../../client/kv/denial.ts';
import type { MirrorClient } from '../../client/mirror/mirror.ts';
import type { RangeResponse } from '../../core/wire/messages.ts';
import { scopeToRange } from './scope.ts';

/**
 * Returns the scopes that the user can read only as a directory. Rejects with an error that names the range if the
 * directory is unreadable too.
 */
export async function findDirectoryScopes(
  client: MirrorClient,
  scopes: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const probe = (scope: string, isDirectory: boolean): Promise<RangeResponse> => {
    const { start, end } = scopeToRange(scope, isDirectory);
    const range = { key: start, range_end: end };
    return client.range({ ...range, count_only: true }, { signal }).catch((error: unknown) => {
      throw isDenial(error) ? annotateDenial(error, 'read', range) : error;
    });
  };
  const directories: string[] = [];
  for (const scope of scopes) {
    if (await probe(scope, false).catch(ignoreDenial)) continue;
    await probe(scope, true);
    directories.push(scope);
  }
  return directories;
}
