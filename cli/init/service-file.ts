/** A file that a flag names and the renderer's service must be able to read. */
import { existsSync, realpathSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { readAndParseFile, setupError, writePrivateFile } from '../../server/programs/setup/files.ts';
import { isHiddenFromServices } from '../../server/programs/setup/services.ts';
import { backUp } from './proxy-files.ts';

/** Such as /dev/stdin, which is another file for the service. */
const PROCESS_PATHS = /^\/(?:dev|proc)\//;

/** Whether the service's sandbox shows an existing file. */
export const isVisible = (path: string): boolean =>
  !PROCESS_PATHS.test(path) && ![path, realpathSync(path)].some(isHiddenFromServices);

export interface ServiceFile {
  /** The path to put in the settings. */
  readonly path: string;
  /** Returns the lines to print. */
  apply(): Promise<string[]>;
}

interface Options {
  /** Where to copy the file if the service's sandbox hides it. */
  readonly copy: string;
  /** The file that the service uses now. */
  readonly current: string | undefined;
  readonly isPackaged: boolean;
  readonly force: boolean;
}

/**
 * A file that the service can read stays in place, so that later changes reach the service. Without `force`, throws if
 * the copy would replace a different file.
 */
export function planServiceFile(source: string, { copy, current, isPackaged, force }: Options): ServiceFile {
  if (!statSync(source).isFile()) throw setupError(`${source} must be a regular file, because the service rereads it`);
  const use = (path: string): ServiceFile => ({ path, apply: async () => [] });
  if (!isPackaged || isVisible(resolve(source))) return use(resolve(source));
  const text = readAndParseFile(source, String);
  const isSame = (path: string): boolean => existsSync(path) && readAndParseFile(path, String) === text;
  if (current !== undefined && isSame(current) && isVisible(current)) return use(current);
  const replaces = existsSync(copy) && !isSame(copy);
  if (replaces && !force) throw setupError(`${copy} differs from ${source}; use --force to replace it; a copy is kept`);
  return {
    path: copy,
    async apply() {
      const saved = replaces ? [backUp(copy, dirname(copy))] : [];
      await writePrivateFile(copy, text);
      return [...saved, `copied ${source} to ${copy}, which the service reads from now on`];
    },
  };
}
