/**
 * Reads a folder as pairs: the path of each file is a key, its bytes are the value. With `flatten`, each option of a
 * YAML, JSON or TOML file is a key of its own.
 */
import { lstatSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import {
  type ByteString,
  byteStringToUtf8,
  toByteString,
  utf8ToByteString,
  utf8ToText,
} from '../../core/util/bytes.ts';
import { formatOf, SUFFIX } from '../../lib/formats/format-of.ts';
import type { parseValues } from '../../lib/formats/value-file.ts';
import { compileGlob, type Glob } from '../../lib/text/glob.ts';
import { flattenTree } from '../../model/config/tree.ts';
import { CommandError, Exit } from '../context.ts';
import { humanBytes } from '../output/text.ts';
import type { Wanted } from '../state/changes.ts';

/** Limits on what is kept in memory. */
const KEYS_MAX = 100_000;
const BYTES_MAX = 256 * 1024 * 1024;

export interface FolderFlags {
  flatten?: boolean;
  trim?: boolean;
  outsideLinks?: boolean;
  exclude?: Glob[];
}

export function folderFlags(command: Command): Command {
  return command
    .option('--flatten', 'create one key per option in YAML, JSON and TOML files')
    .option('--trim', 'strip the trailing newline from single-line files')
    .option('--exclude <glob>', 'skip files and directories whose names match (repeatable)', collect)
    .option('--outside-links', 'follow symbolic links that point outside the directory');
}

function collect(pattern: string, others: Glob[] = []): Glob[] {
  try {
    return [...others, compileGlob(pattern)];
  } catch (error) {
    throw new CommandError(`--exclude: ${(error as Error).message}`, Exit.BAD_ARGUMENTS);
  }
}

/**
 * The pairs of a folder in the order of their keys, which begin with `prefix`. With `flatten`, `path` can also be a
 * single file. Throws a CommandError that names the file.
 */
export async function readFolder(path: string, prefix: ByteString, flags: FolderFlags): Promise<Wanted[]> {
  const parse = flags.flatten === true ? (await import('../../lib/formats/value-file.ts')).parseValues : undefined;
  return new FolderReader(utf8ToByteString(resolve(path)), flags, parse)
    .read()
    .map(({ key, value }) => ({ key: prefix + key, value, lease: 0n }))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}

const invalid = (message: string) => new CommandError(message, Exit.INVALID_INPUT);

interface Found {
  key: ByteString;
  value: Uint8Array;
  /** The file that it comes from. */
  path: ByteString;
}

/** Reads on the calling thread: with thousands of small files, the way to other threads takes most of the time. */
class FolderReader {
  readonly #start: ByteString;
  readonly #flags: FolderFlags;
  /** Undefined if files are not to be flattened. */
  readonly #parse: typeof parseValues | undefined;
  readonly #found = new Map<ByteString, Found>();
  #root: ByteString = '';
  #bytes = 0;

  constructor(start: ByteString, flags: FolderFlags, parse: typeof parseValues | undefined) {
    this.#start = start;
    this.#flags = flags;
    this.#parse = parse;
  }

  read(): Found[] {
    try {
      this.#root = realOf(this.#start);
      const found = statSync(fileOf(this.#start));
      if (found.isDirectory()) this.#readFolder(this.#start, '', []);
      else if (this.#isDocument(this.#start)) this.#readFile(this.#start, undefined, found.size);
      else
        throw invalid(
          `${shown(this.#start)} is not a directory; use --flatten to read a single YAML, JSON or TOML file`,
        );
    } catch (error) {
      // The message of a failed system call names the file.
      if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
      throw invalid(`cannot read ${shown(this.#start)}: ${(error as Error).message}`);
    }
    return [...this.#found.values()];
  }

  /** `above`: the real paths of the folders above, because a link can lead back to one of them. */
  #readFolder(path: ByteString, key: ByteString, above: readonly ByteString[]): void {
    const real = realOf(path);
    if (above.includes(real)) throw invalid(`${shown(path)} is a symbolic link to one of its parent directories`);
    const names = readdirSync(fileOf(path), { encoding: 'buffer' });
    for (const name of names.map((bytes) => toByteString(bytes)).sort()) {
      if (isIgnored(name) || this.#flags.exclude?.some((glob) => glob.match(shown(name)))) continue;
      const child = `${path}/${name}`;
      let found = lstatSync(fileOf(child));
      if (found.isSymbolicLink()) {
        this.#checkLink(child);
        found = statSync(fileOf(child));
      }
      if (found.isDirectory()) this.#readFolder(child, `${key}${name}/`, [...above, real]);
      else if (found.isFile()) this.#readFile(child, key + name, found.size);
      else throw invalid(`${shown(child)} is not a regular file or directory`);
    }
  }

  /** A link in somebody's pull request must not publish the files of the machine that runs the command. */
  #checkLink(path: ByteString): void {
    const target = realOf(path);
    if (this.#flags.outsideLinks === true || `${target}/`.startsWith(`${this.#root}/`)) return;
    throw invalid(
      `${shown(path)} links to ${shown(target)}, which is outside the directory; use --outside-links to allow this`,
    );
  }

  /** `key` is undefined for a single file, whose name is not part of the keys. */
  #readFile(path: ByteString, key: ByteString | undefined, bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes > BYTES_MAX) throw invalid(`${shown(this.#start)} is larger than ${humanBytes(BYTES_MAX)}`);
    const value = readFileSync(fileOf(path));
    if (!this.#isDocument(path)) {
      this.#add({ key: key!, value: this.#flags.trim === true ? trimmed(value) : value, path });
      return;
    }
    const folder = key === undefined ? '' : `${key.replace(SUFFIX, '')}/`;
    try {
      for (const [option, content] of flattenTree(this.#parse!(shown(path), value))) {
        this.#add({ key: folder + utf8ToByteString(option.slice(1)), value: Buffer.from(content as string), path });
      }
    } catch (error) {
      if ((error as Error).name !== 'ValueFileError') throw error;
      throw invalid((error as Error).message);
    }
  }

  #add(found: Found): void {
    const other = this.#found.get(found.key);
    if (other !== undefined) {
      throw invalid(`${shown(other.path)} and ${shown(found.path)} both map to the key ${shown(found.key)}`);
    }
    this.#found.set(found.key, found);
    if (this.#found.size > KEYS_MAX) throw invalid(`${shown(this.#start)} has more than ${KEYS_MAX} keys`);
  }

  #isDocument(path: ByteString): boolean {
    return this.#parse !== undefined && formatOf(path) !== undefined;
  }
}

const shown = byteStringToUtf8;
/** A path for system calls. Names need not be UTF-8. */
const fileOf = (path: ByteString): Buffer => Buffer.from(path, 'latin1');

const realOf = (path: ByteString): ByteString =>
  toByteString(realpathSync.native(fileOf(path), { encoding: 'buffer' }));

/**
 * Hidden files (`.git`, and `..data` of a mounted ConfigMap, to which its visible links lead) and the backups of
 * editors.
 */
function isIgnored(name: ByteString): boolean {
  return name.startsWith('.') || name.endsWith('~') || /^#.*#$/s.test(name);
}

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;

function trimmed(value: Uint8Array): Uint8Array {
  const end = value.length - 1;
  if (end < 0 || value.indexOf(LINE_FEED) !== end || utf8ToText(value) === undefined) return value;
  return value.subarray(0, value[end - 1] === CARRIAGE_RETURN ? end - 1 : end);
}
