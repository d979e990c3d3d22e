/**
 * Stores the names of the files created by `for_each` in `.roster-files-<hash of dest>`, next to those files. If keys
 * are deleted while the renderer is stopped, their files are removed at the next start. Other files are never removed.
 */
import { createHash } from 'node:crypto';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { findBaseDirectory } from '../resources/template-resource.ts';
import { getErrorCode, stageFile, swapTarget } from './target.ts';

/** Maximum number of files per `for_each`. */
export const FILES_MAX = 10_000;

function getListPath(pattern: string): string {
  const hash = createHash('sha256').update(pattern).digest('hex').slice(0, 16);
  return join(findBaseDirectory(pattern), `.roster-files-${hash}`);
}

/** Returns whether a stored name is a single path segment, as all names from keys are. */
function isName(name: unknown): name is string {
  return typeof name === 'string' && name !== '' && name !== '.' && name !== '..' && !/[/\0]/.test(name);
}

export async function readFileList(pattern: string): Promise<string[]> {
  try {
    const names: unknown = JSON.parse(await readFile(getListPath(pattern), 'utf8'));
    return Array.isArray(names) ? names.filter(isName) : [];
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT' || error instanceof SyntaxError) return [];
    throw error;
  }
}

export async function writeFileList(pattern: string, names: readonly string[]): Promise<void> {
  const dest = getListPath(pattern);
  const content = Buffer.from(`${JSON.stringify(names)}\n`);
  await mkdir(findBaseDirectory(pattern), { recursive: true, mode: 0o755 });
  const target = { dest, mode: 0o644, uid: undefined, gid: undefined };
  await swapTarget(
    await stageFile(target, { mode: undefined, uid: undefined, gid: undefined }, content),
    dest,
    content,
  );
}
