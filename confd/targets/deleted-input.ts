/** Guards a file that depends on a deleted prefix whose last values the renderer has never seen. */
import { describeDeletion } from '../../model/releases/deletion.ts';
import type { DeletedPrefixes } from '../keys/deleted-prefixes.ts';
import type { Reads } from '../keys/reader.ts';
import { listReadableScopes, type TemplateResource } from '../resources/template-resource.ts';
import { GuardError } from './guards.ts';

/** `input` is what the file's render read, or the `for_each` name of a file that is to be removed. */
export function findDeletedInput(
  deletedPrefixes: DeletedPrefixes,
  resource: TemplateResource,
  input: Reads | string | undefined,
): GuardError | undefined {
  if (input === undefined) return undefined;
  const paths = typeof input === 'string' ? [`${resource.prefix}${resource.forEach}/${input}`] : listPaths(input);
  const deletion = deletedPrefixes.findUnretained(paths, listReadableScopes(resource));
  return deletion && new GuardError(describeDeletion(deletion));
}

function listPaths({ keys, names, globs }: Reads): string[] {
  return [...keys, ...names, ...Array.from(globs.values(), ({ directory }) => directory)];
}
