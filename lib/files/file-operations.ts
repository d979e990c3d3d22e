/**
 * Short file system calls. On a local file system, the thread pool round trip costs several times as much as the call
 * itself, so the calls run inline. Other file systems can hang and must not block the event loop.
 */
import fs, { type Stats } from 'node:fs';
import { dirname } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';

export interface FileOperations {
  /** Resolves with undefined if there is no such file. */
  lstat(path: string): Promise<Stats | undefined>;
  open(path: string, flags: number, mode?: number): Promise<number>;
  fstat(fd: number): Promise<Stats>;
  /** Reads the whole file, which `stats` describes. */
  read(file: string | number, stats: Stats | undefined): Promise<Buffer>;
  write(fd: number, content: Buffer): Promise<void>;
  fchown(fd: number, uid: number, gid: number): Promise<void>;
  fchmod(fd: number, mode: number): Promise<void>;
  close(fd: number): Promise<void>;
  rename(from: string, to: string): Promise<void>;
}

/** From statfs(2): ext4, XFS, Btrfs, ZFS, tmpfs and overlayfs. */
const LOCAL_FILESYSTEM_TYPES = new Set([0xef53, 0x58465342, 0x9123683e, 0x2fc12fc1, 0x01021994, 0x794c7630]);
export const INLINE_BYTES_MAX = 256 * 1024;
/** Limits for the directory cache. It expires because mounts can change. */
const CACHED_DIRECTORIES_MAX = 1_000;
const CACHE_MS = 1_000;

/** Always uses the thread pool, because it waits for the disk. */
export const fsync = promisify(fs.fsync);

function readFile(file: string | number): Promise<Buffer> {
  if (typeof file === 'string') return fs.promises.readFile(file);
  // Given a descriptor, fs.readFile ignores read errors.
  return buffer(fs.createReadStream('', { fd: file, autoClose: false }));
}

export function ignoreMissing(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
}

export const POOLED_OPERATIONS: FileOperations = {
  lstat: (path) => fs.promises.lstat(path).catch(ignoreMissing),
  open: promisify(fs.open),
  fstat: promisify(fs.fstat),
  read: readFile,
  write: promisify(fs.writeFile),
  fchown: promisify(fs.fchown),
  fchmod: promisify(fs.fchmod),
  close: promisify(fs.close),
  rename: fs.promises.rename,
};

export const INLINE_OPERATIONS: FileOperations = {
  lstat: async (path) => fs.lstatSync(path, { throwIfNoEntry: false }),
  open: async (path, flags, mode) => fs.openSync(path, flags, mode),
  fstat: async (fd) => fs.fstatSync(fd),
  read: async (file, stats) =>
    stats?.isFile() && stats.size <= INLINE_BYTES_MAX ? fs.readFileSync(file) : readFile(file),
  write: async (fd, content) =>
    content.length <= INLINE_BYTES_MAX ? fs.writeFileSync(fd, content) : POOLED_OPERATIONS.write(fd, content),
  fchown: async (fd, uid, gid) => fs.fchownSync(fd, uid, gid),
  fchmod: async (fd, mode) => fs.fchmodSync(fd, mode),
  close: async (fd) => fs.closeSync(fd),
  rename: async (from, to) => fs.renameSync(from, to),
};

const operationsByDirectory = new Map<string, Promise<FileOperations>>();
let cacheClearedMs = 0;

/** Selects inline or pooled calls for a file, based on its directory's file system. Never rejects. */
export function selectFileOperations(path: string): Promise<FileOperations> {
  if (operationsByDirectory.size >= CACHED_DIRECTORIES_MAX || performance.now() - cacheClearedMs > CACHE_MS) {
    operationsByDirectory.clear();
    cacheClearedMs = performance.now();
  }
  const directory = dirname(path);
  const calls =
    operationsByDirectory.get(directory) ??
    fs.promises.statfs(directory).then(
      ({ type }) => (LOCAL_FILESYSTEM_TYPES.has(type) ? INLINE_OPERATIONS : POOLED_OPERATIONS),
      () => POOLED_OPERATIONS,
    );
  operationsByDirectory.set(directory, calls);
  return calls;
}

export async function readWholeFile(path: string): Promise<Buffer> {
  const calls = await selectFileOperations(path);
  return calls.read(path, await calls.lstat(path));
}

/** Resolves with undefined if there is no such file. */
export async function statFile(path: string): Promise<Stats | undefined> {
  const stats = await (await selectFileOperations(path)).lstat(path);
  // A symlink can point to another file system.
  return stats?.isSymbolicLink() ? fs.promises.stat(path).catch(ignoreMissing) : stats;
}
