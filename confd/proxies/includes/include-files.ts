/** Reads the files in which users add their own directives to the generated configuration. */
import { existsSync, readdirSync } from 'node:fs';
import { lstat, readdir, readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { decodeText } from '../../../lib/files/decode-text.ts';
import { waitUntilSettled } from '../../../lib/files/settled.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { SNIPPET_NAME, SNIPPET_NAME_SYNTAX } from '../../../model/routes/options.ts';
import { parseHost } from '../../../model/routes/route.ts';

/** An include is named after its file, without the extension. All other names are hosts, wildcards or snippets. */
export const GLOBAL = 'global';
export const ALL_HOSTS = 'all-hosts';

const SNIPPET_DIR_NAME = 'snippets';
/** In the same directory, but not an include. */
export const MAINTENANCE_PAGE_NAME = 'maintenance.html';

export const toSnippetKey = (snippet: string): string => `${SNIPPET_DIR_NAME}/${snippet}`;
export const isSnippetKey = (name: string): boolean => name.startsWith(toSnippetKey(''));

export const INCLUDE_FILES_MAX = 1_000;
/** A directory with more entries counts as unreadable. */
export const LISTED_FILES_MAX = 10_000;
export const INCLUDE_BYTES_MAX = 64 * 1024;

const EMPTY_SNIPPET = 'the file is empty; a snippet that does nothing needs a comment';
const EXTENSION = /\.conf$/i;
/** Hidden files, and what editors and package managers leave behind. */
const IGNORED_FILE = /^[.#]|(?:~|\.(?:bak|orig|swp|tmp|dpkg-\w+|rpm\w+))$/;

/** Keyed by name. */
export type IncludeTexts = ReadonlyMap<string, string>;

export interface Includes {
  readonly texts: IncludeTexts;
  /** The includes without a usable version. Their hosts must not be served, apart from the routes that they spare. */
  readonly blocked: ReadonlySet<string>;
  /** Whether the route was being served before the blocked include first appeared. */
  readonly spares?: (name: string, route: string) => boolean;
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

/**
 * Rejects unless the directory can be listed in full. A missing one counts as empty until it `wasUsed`, because a rename
 * must not drop access rules. No new file displaces one that is `inUse`.
 */
export async function readIncludeFiles(
  directory: string,
  wasUsed: boolean,
  inUse: IncludeTexts,
): Promise<IncludeFiles> {
  const top = await listFiles(directory, wasUsed);
  const snippets = top.includes(SNIPPET_DIR_NAME) ? await listFiles(join(directory, SNIPPET_DIR_NAME), wasUsed) : [];
  const files = [
    ...top.filter((file) => ![SNIPPET_DIR_NAME, MAINTENANCE_PAGE_NAME].includes(file)),
    ...snippets.map(toSnippetKey),
  ];
  if (files.length > LISTED_FILES_MAX) throw new Error(`${directory} is limited to ${INCLUDE_FILES_MAX} files`);
  const names = new Set(files.flatMap((file) => parseName(file) ?? []));
  const preferred = [...inUse.keys(), GLOBAL, ALL_HOSTS].filter((name) => names.has(name));
  const excess = new Set([...new Set([...preferred, ...names])].slice(INCLUDE_FILES_MAX));
  const [texts, errors, skipped] = [new Map<string, string>(), new Map<string, string>(), [] as string[]];
  for (const file of files) {
    const name = parseName(file);
    const path = join(directory, file);
    if (name === undefined) skipped.push(`${path} is ignored; name it ${describeNames(file)}`);
    else if (excess.has(name)) errors.set(name, `the directory is limited to ${INCLUDE_FILES_MAX} files`);
    else if (texts.delete(name) || errors.has(name))
      errors.set(name, `${file} and another file name the same ${isSnippetKey(name) ? 'snippet' : 'host'}`);
    else {
      await readInclude(path).then(
        // An editor or a full disk may have truncated the file.
        (text) => (text === '' && isSnippetKey(name) ? errors.set(name, EMPTY_SNIPPET) : texts.set(name, text)),
        (error: unknown) => errors.set(name, toErrorMessage(error)),
      );
    }
  }
  return { texts, errors, skipped };
}

async function listFiles(directory: string, wasUsed: boolean): Promise<string[]> {
  const all = await readdir(directory).catch(async (error: unknown) => {
    const isMissing = await isAbsent(directory, false);
    if (isMissing && !wasUsed) return [];
    const reason = isMissing
      ? `${directory} is missing (restore it, or create an empty directory to delete them)`
      : toErrorMessage(error);
    throw new Error(`cannot read the include files: ${reason}`, { cause: error });
  });
  return all.filter((file) => !IGNORED_FILE.test(file)).sort();
}

function parseName(file: string): string | undefined {
  if (!EXTENSION.test(file)) return undefined;
  const stem = file.replace(EXTENSION, '');
  if (isSnippetKey(stem)) return SNIPPET_NAME.test(basename(stem)) ? stem : undefined;
  const host = parseHost(stem);
  return typeof host === 'string' ? host : undefined;
}

const describeNames = (file: string): string =>
  isSnippetKey(file)
    ? `NAME.conf, with ${SNIPPET_NAME_SYNTAX}`
    : `${GLOBAL}.conf, ${ALL_HOSTS}.conf, HOST.conf or ${MAINTENANCE_PAGE_NAME}`;

export async function readInclude(path: string): Promise<string> {
  const stats = await waitUntilSettled(path);
  if (!stats.isFile() || stats.size > INCLUDE_BYTES_MAX) throw new Error('expected a regular file of at most 64 KiB');
  return decodeText(await readFile(path))
    .replaceAll('\r\n', '\n')
    .trimEnd();
}
