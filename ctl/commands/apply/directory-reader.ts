/** Reads the files in a directory for `apply` and `diff`. */
import { lstatSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import {
  type ByteString,
  byteStringToUtf8,
  toByteString,
  utf8ToByteString,
  utf8ToText,
} from '../../../core/util/bytes.ts';
import { compileGlob, type Glob } from '../../../lib/text/glob.ts';
import { CommandError, Exit } from '../../context/context.ts';
import { humanizeBytes } from '../../output/text.ts';

/** Limits on the data held in memory. */
export const KEYS_MAX = 100_000;
const BYTES_MAX = 256 * 1024 * 1024;

export interface DirectoryFlags {
  outsideLinks?: boolean;
  exclude?: Glob[];
}

export function addDirectoryFlags(command: Command): Command {
  return command
    .option('--exclude <glob>', 'skip files and directories whose names match (repeatable)', collectGlob)
    .option('--outside-links', 'follow symbolic links that point outside the directory');
}

function collectGlob(pattern: string, previous: Glob[] = []): Glob[] {
  try {
    return [...previous, compileGlob(pattern)];
  } catch (error) {
    throw new CommandError(`--exclude: ${(error as Error).message}`, Exit.BAD_ARGUMENTS);
  }
}

/** `path` may be a directory or a single file. On failure, throws a CommandError that includes the file name. */
export function listFiles(path: string, flags: DirectoryFlags): FileListing {
  return new DirectoryReader(utf8ToByteString(resolve(path)), flags).read();
}

const invalidInputError = (message: string) => new CommandError(message, Exit.INVALID_INPUT);

interface FileListing {
  readonly files: SourceFile[];
  /** Paths of hidden files and editor backups. */
  readonly ignored: string[];
}

export interface SourceFile {
  /** The path relative to the directory. Undefined for a single file, whose name is not part of the keys. */
  readonly key: ByteString | undefined;
  readonly value: Uint8Array;
  readonly path: string;
}

/** Uses synchronous I/O, because thread pool overhead dominates when reading thousands of small files. */
class DirectoryReader {
  readonly #start: ByteString;
  readonly #flags: DirectoryFlags;
  readonly #files: SourceFile[] = [];
  readonly #ignoredPaths: string[] = [];
  #root: ByteString = '';
  #bytes = 0;

  constructor(start: ByteString, flags: DirectoryFlags) {
    this.#start = start;
    this.#flags = flags;
  }

  read(): FileListing {
    try {
      this.#root = resolveRealPath(this.#start);
      const stats = statSync(toPathBuffer(this.#start));
      if (stats.isDirectory()) this.#readDirectory(this.#start, '', []);
      else if (stats.isFile() || stats.isFIFO()) this.#readFile(this.#start, undefined, stats.size);
      else throw invalidInputError(`${formatPath(this.#start)} is not a regular file or directory`);
    } catch (error) {
      // The message of a failed system call names the file.
      if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
      throw invalidInputError(`cannot read ${formatPath(this.#start)}: ${(error as Error).message}`);
    }
    return { files: this.#files, ignored: this.#ignoredPaths };
  }

  /** `ancestors` holds the real paths of the parent directories, to detect symlink cycles. */
  #readDirectory(path: ByteString, key: ByteString, ancestors: readonly ByteString[]): void {
    const real = resolveRealPath(path);
    if (ancestors.includes(real))
      throw invalidInputError(`${formatPath(path)} is a symbolic link to one of its parent directories`);
    const names = readdirSync(toPathBuffer(path), { encoding: 'buffer' });
    for (const name of names.map((bytes) => toByteString(bytes)).sort()) {
      if (this.#flags.exclude?.some((glob) => glob.match(formatPath(name)))) continue;
      const child = `${path}/${name}`;
      if (isIgnored(name)) {
        this.#ignoredPaths.push(formatPath(child));
        continue;
      }
      let stats = lstatSync(toPathBuffer(child));
      if (stats.isSymbolicLink()) {
        this.#checkLink(child);
        stats = statSync(toPathBuffer(child));
      }
      if (stats.isDirectory()) this.#readDirectory(child, `${key}${name}/`, [...ancestors, real]);
      else if (stats.isFile()) this.#readFile(child, key + name, stats.size);
      else throw invalidInputError(`${formatPath(child)} is not a regular file or directory`);
    }
  }

  /** A symlink in an untrusted pull request must not expose files on the host that runs the command. */
  #checkLink(path: ByteString): void {
    const target = resolveRealPath(path);
    if (this.#flags.outsideLinks === true || `${target}/`.startsWith(`${this.#root}/`)) return;
    throw invalidInputError(
      `${formatPath(path)} links to ${formatPath(target)}, which is outside the directory; use --outside-links to allow this`,
    );
  }

  #readFile(path: ByteString, key: ByteString | undefined, bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > BYTES_MAX)
      throw invalidInputError(`${formatPath(this.#start)} is larger than ${humanizeBytes(BYTES_MAX)}`);
    this.#files.push({ key, value: readFileSync(toPathBuffer(path)), path: formatPath(path) });
    if (this.#files.length > KEYS_MAX)
      throw invalidInputError(`${formatPath(this.#start)} has more than ${KEYS_MAX} keys`);
  }
}

const formatPath = byteStringToUtf8;
/** Converts a path to raw bytes for system calls, because file names may not be valid UTF-8. */
const toPathBuffer = (path: ByteString): Buffer => Buffer.from(path, 'latin1');

const resolveRealPath = (path: ByteString): ByteString =>
  toByteString(realpathSync.native(toPathBuffer(path), { encoding: 'buffer' }));

/**
 * Matches editor backups and hidden files, such as `.git` and the `..data` directory that a mounted ConfigMap's visible
 * symlinks point into.
 */
function isIgnored(name: ByteString): boolean {
  return name.startsWith('.') || name.endsWith('~') || /^#.*#$/s.test(name);
}

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;

/** Strips the trailing newline from single-line UTF-8 values. Other values are returned unchanged. */
export function trimTrailingNewline(value: Uint8Array): Uint8Array {
  const end = value.length - 1;
  if (end < 0 || value.indexOf(LINE_FEED) !== end || utf8ToText(value) === undefined) return value;
  return value.subarray(0, value[end - 1] === CARRIAGE_RETURN ? end - 1 : end);
}
