/**
 * Backend for value files (YAML, JSON, TOML). Later files take precedence. One unusable file fails the whole read,
 * because a missing value would change the rendered output.
 */
import type { Stats } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { type FSWatcher, watch } from 'chokidar';
import { isMountInternal, SETTLE_MS, waitUntilSettled } from '../../../lib/files/settled.ts';
import { parseValues } from '../../../lib/formats/value-file.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { KeyValueText } from '../../../lib/text/byte-text.ts';
import { compileGlob, type Glob } from '../../../lib/text/glob.ts';
import { flattenTree } from '../../../model/config/tree.ts';
import { BackendError, type KeyBackend, KeyValueCollector, type ReadResult } from './backend.ts';

/** Maximum size of a single file. */
export const FILE_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum number of files. */
export const FILES_MAX = 1_000;
/**
 * Intervals for polling modification times, because the watcher misses changes on network mounts. The shorter interval
 * applies when inotify instances are exhausted.
 */
const RESCAN_MS = 10_000;
const RESCAN_WITHOUT_WATCHER_MS = 1_000;
const EXHAUSTION_CODES = new Set<unknown>(['EMFILE', 'ENFILE', 'ENOSPC']);

export interface FilesOptions {
  /** Files and directories. Directories are read recursively. */
  paths: readonly string[];
  /** Glob that file names within directories must match. */
  filter: string;
}

interface FoundFile {
  path: string;
  /** Modification time, size and inode. */
  stamp: string;
  size: number;
}

export class FilesBackend implements KeyBackend {
  readonly name: string;
  readonly #paths: readonly string[];
  readonly #filter: Glob;
  readonly #log: Logger;
  readonly #parsedFiles = new Map<string, { stamp: string; pairs: ReadonlyMap<string, KeyValueText> }>();
  /** The paths and stamps of the files from the last successful read. */
  #lastStamp = '';
  #watcher: FSWatcher | undefined;
  #timer: NodeJS.Timeout | undefined;
  #rescanMs = RESCAN_MS;
  #closed = false;

  constructor({ paths, filter }: FilesOptions, log: Logger) {
    this.name = `files ${paths.join(', ')}`;
    // The watcher reports absolute paths without `./` or a trailing slash.
    this.#paths = paths.map((path) => resolve(path));
    this.#filter = compileGlob(filter);
    this.#log = log;
  }

  async read(): Promise<ReadResult> {
    const files = await this.#findFiles();
    const list = new KeyValueCollector(this.name);
    for (const file of files) for (const [key, value] of await this.#load(file)) list.set(key, value);
    const found = new Set(files.map(({ path }) => path));
    for (const path of this.#parsedFiles.keys()) if (!found.has(path)) this.#parsedFiles.delete(path);
    this.#lastStamp = combineStamps(files);
    return { whole: true, pairs: list.pairs };
  }

  watch(onChange: () => void): void {
    const watchedPaths = this.#paths.flatMap((path) => [path, dirname(path)]);
    this.#watcher = watch(watchedPaths, {
      ignoreInitial: true,
      awaitWriteFinish: { stabilityThreshold: SETTLE_MS, pollInterval: SETTLE_MS / 3 },
      ignored: (path) => !watchedPaths.includes(path) && !this.#isRelevant(path),
    });
    this.#watcher.on('all', onChange);
    this.#watcher.on('error', (error) => {
      this.#log.warn(
        { error: toErrorMessage(error) },
        'cannot watch the value files; polling their modification times instead',
      );
      if (!EXHAUSTION_CODES.has((error as NodeJS.ErrnoException).code)) return;
      this.#rescanMs = RESCAN_WITHOUT_WATCHER_MS;
      this.#rescan(onChange);
    });
    this.#rescan(onChange);
  }

  async close(): Promise<void> {
    this.#closed = true;
    clearTimeout(this.#timer);
    await this.#watcher?.close();
  }

  /**
   * Returns whether a change to this path is relevant. A mounted ConfigMap is updated through the `..data` symlink next
   * to the file.
   */
  #isRelevant(path: string): boolean {
    if (this.#paths.some((root) => path.startsWith(`${root}/`))) return true;
    return isMountInternal(basename(path)) && this.#paths.some((root) => dirname(root) === dirname(path));
  }

  #rescan(onChange: () => void): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#detectChanges(onChange), this.#rescanMs);
  }

  async #detectChanges(onChange: () => void): Promise<void> {
    const now = await this.#findFiles().then(combineStamps, () => '');
    if (this.#closed) return;
    if (now !== this.#lastStamp) onChange();
    this.#rescan(onChange);
  }

  async #findFiles(): Promise<FoundFile[]> {
    const files: FoundFile[] = [];
    const add = async (path: string, isExplicit: boolean) => {
      const found = await this.#stat(path);
      if (isExplicit && found.isDirectory()) {
        for (const name of (await readdir(path, { recursive: true })).sort()) {
          if (this.#shouldRead(name)) await add(join(path, name), false);
        }
      } else if (found.isFile()) files.push({ path, stamp: formatStamp(found), size: found.size });
      if (files.length > FILES_MAX)
        throw new BackendError(`${this.name}: more than ${FILES_MAX} files; narrow the selection with --filter`);
    };
    for (const path of this.#paths) await add(path, true);
    return files;
  }

  async #stat(path: string): Promise<Stats> {
    try {
      const found = await stat(path);
      const known = this.#parsedFiles.get(path);
      // A file that was read before and has changed may be half-written.
      return known === undefined || known.stamp === formatStamp(found) ? found : await waitUntilSettled(path);
    } catch (error) {
      throw new BackendError(`cannot read ${path}: ${toErrorMessage(error)}`);
    }
  }

  /**
   * Returns whether to read a file found in a directory. Skips the hidden files and backups that editors create, and
   * the hidden symlinks that Kubernetes creates.
   */
  #shouldRead(name: string): boolean {
    if (name.split('/').some((part) => part.startsWith('.')) || name.endsWith('~')) return false;
    return this.#filter.match(basename(name));
  }

  async #load({ path, stamp, size }: FoundFile): Promise<ReadonlyMap<string, KeyValueText>> {
    const known = this.#parsedFiles.get(path);
    if (known?.stamp === stamp) return known.pairs;
    // A full disk, or a process that is about to write, also leaves an empty file.
    if (size === 0 && known !== undefined && known.pairs.size > 0) {
      throw new BackendError(`${path}: the file is now empty; if this is intentional, add a blank line to it`);
    }
    if (size > FILE_BYTES_MAX) {
      throw new BackendError(`${path} is too large: ${size} bytes (the limit is ${FILE_BYTES_MAX})`);
    }
    let bytes: Buffer;
    try {
      bytes = await readFile(path);
    } catch (error) {
      throw new BackendError(`cannot read ${path}: ${toErrorMessage(error)}`);
    }
    const pairs = flattenTree<KeyValueText>(parseValues(path, bytes));
    this.#parsedFiles.set(path, { stamp, pairs });
    return pairs;
  }
}

function formatStamp({ mtimeMs, size, ino }: Stats): string {
  return `${mtimeMs}:${size}:${ino}`;
}

function combineStamps(files: readonly FoundFile[]): string {
  return files.map(({ path, stamp }) => `${path}:${stamp}`).join('\n');
}
