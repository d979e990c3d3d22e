/** A user who may read only `/web/` is denied the usual range of the scope `/web`, which includes `/web-admin`. */
import { ignoreDenial, isDenial, nameDenial } from '../../client/kv/denial.ts';
import type { MirrorClient } from '../../client/mirror/mirror.ts';
import type { RangeResponse } from '../../core/wire/messages.ts';
import { rangeOf } from './scope.ts';

/** Returns the scopes of which the user may read only the directory. Rejects, and names the range, if not even that. */
export async function findDirectoryScopes(
  client: MirrorClient,
  scopes: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const probe = (scope: string, isDirectory: boolean): Promise<RangeResponse> => {
    const { start, end } = rangeOf(scope, isDirectory);
    const range = { key: start, range_end: end };
    return client.range({ ...range, count_only: true }, { signal }).catch((error: unknown) => {
      throw isDenial(error) ? nameDenial(error, 'read', range) : error;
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
