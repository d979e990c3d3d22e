/** A user who may read only `/web/` is denied the usual range of the scope `/web`, which includes `/web-admin`. */
import { isDenial, nameDenial } from '../../client/denial.ts';
import type { MirrorClient } from '../../client/mirror/mirror.ts';
import type { RosterError } from '../../core/errors.ts';
import { rangeOf } from './scope.ts';

/** Returns the scopes of which the user may read only the directory. Rejects, and names the range, if not even that. */
export async function findDirectoryScopes(
  client: MirrorClient,
  scopes: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const findDenial = async (scope: string, isDirectory: boolean): Promise<RosterError | undefined> => {
    const { start, end } = rangeOf(scope, isDirectory);
    const range = { key: start, range_end: end };
    try {
      await client.range({ ...range, count_only: true }, { signal });
      return undefined;
    } catch (error) {
      if (isDenial(error)) return nameDenial(error, 'read', range);
      throw error;
    }
  };
  const directories: string[] = [];
  for (const scope of scopes) {
    if ((await findDenial(scope, false)) === undefined) continue;
    const denial = await findDenial(scope, true);
    if (denial !== undefined) throw denial;
    directories.push(scope);
  }
  return directories;
}
