/** Reads the files in which users add their own directives to the generated configuration. */
import { existsSync, readdirSync } from 'node:fs';
import { lstat, readdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { decodeText } from '../../../core/util/decode-text.ts';
import { toErrorMessage } from '../../../lib/host/log.ts';
import { waitUntilSettled } from '../../../lib/host/settled.ts';
import { parseHost } from '../../../model/routes/route.ts';

/** An include is named after its file, without the extension. All other names are hosts or wildcards. */
export const GLOBAL = 'global';
export const ALL_HOSTS = 'all-hosts';

export const INCLUDE_FILES_MAX = 1_000;
export const INCLUDE_BYTES_MAX = 64 * 1024;

const EXTENSION = /\.conf$/i;
/** Hidden files, and what editors and package managers leave behind. */
const IGNORED_FILE = /^[.#]|(?:~|\.(?:bak|orig|swp|tmp|dpkg-\w+|rpm\w+))$/;

/** Keyed by name. */
export type IncludeTexts = ReadonlyMap<string, string>;

export interface Includes {
  readonly texts: IncludeTexts;
  /** The includes without a usable version. Their hosts must not be served. */
  readonly blocked: ReadonlySet<string>;
}

export const NO_INCLUDES: Includes = { texts: new Map(), blocked: new Set() };

export interface IncludeFiles {
  readonly texts: IncludeTexts;
  /** Why each of the other includes cannot be read. */
  readonly errors: ReadonlyMap<string, string>;
  /** One sentence for each file that is not an include. */
  readonly skipped: readonly string[];
}

export const resolveInclude = (directory: string, name: string): string => join(directory, `${name}.conf`);

export function hasIncludeFiles(directory: string): boolean {
  try {
    return readdirSync(directory).some((file) => !IGNORED_FILE.test(file));
  } catch {
    return false;
  }
}

/**
 * Whether nothing is at `path`. Once the path `wasUsed`, a missing parent, such as an unmounted volume, does not show that
 * the user has removed it. Nor does a dangling link.
 */
export async function isAbsent(path: string, wasUsed: boolean): Promise<boolean> {
  const isMissing = await lstat(path).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOENT',
  );
  return isMissing && (!wasUsed || existsSync(dirname(path)));
}

/** Rejects unless the directory can be listed in full, or {@link isAbsent}. */
export async function readIncludeFiles(directory: string, wasUsed: boolean): Promise<IncludeFiles> {
  const all = await readdir(directory).catch(async (error: unknown) => {
    if (await isAbsent(directory, wasUsed)) return [];
    throw new Error(`cannot read the include files: ${toErrorMessage(error)}`, { cause: error });
  });
  const files = all.filter((file) => !IGNORED_FILE.test(file)).sort();
  if (files.length > INCLUDE_FILES_MAX) throw new Error(`${directory} is limited to ${INCLUDE_FILES_MAX} files`);
  const [texts, errors, skipped] = [new Map<string, string>(), new Map<string, string>(), [] as string[]];
  for (const file of files) {
    const name = EXTENSION.test(file) ? parseHost(file.replace(EXTENSION, '')) : undefined;
    const path = join(directory, file);
    if (typeof name !== 'string')
      skipped.push(`${path} is ignored; name it ${GLOBAL}.conf, ${ALL_HOSTS}.conf or HOST.conf`);
    else if (texts.delete(name) || errors.has(name)) errors.set(name, `${file} and another file name the same host`);
    else {
      await readInclude(path).then(
        (text) => texts.set(name, text),
        (error: unknown) => errors.set(name, toErrorMessage(error)),
      );
    }
  }
  return { texts, errors, skipped };
}

async function readInclude(path: string): Promise<string> {
  const stats = await waitUntilSettled(path);
  if (!stats.isFile() || stats.size > INCLUDE_BYTES_MAX) throw new Error('expected a regular file of at most 64 KiB');
  return decodeText(await readFile(path))
    .replaceAll('\r\n', '\n')
    .trimEnd();
}
