/**
 * An in-memory file system, because real I/O would complete at an arbitrary virtual time. Parent directories are
 * created implicitly, and everything that is written survives a kill.
 */
import syncFs, { constants } from 'node:fs';
import fs from 'node:fs/promises';

export const SIMULATED_DIRECTORY = '/simulated';
/** Above any real descriptor. */
const FIRST_DESCRIPTOR = 1_000_000;
const TYPE_BITS = { file: constants.S_IFREG, directory: constants.S_IFDIR, link: constants.S_IFLNK };

interface Inode {
  readonly ino: number;
  readonly type: keyof typeof TYPE_BITS;
  /** For a symlink, its target. */
  content: Buffer;
  mode: number;
  mtimeMs: number;
}

/** Called before each change. It can delay the change, fail it, or kill the process. */
export type ChangeHook = (path: string, needsSpace: boolean) => Promise<void>;

const inodes = new Map<string, Inode>();
const descriptors = new Map<number, { readonly path: string; readonly inode: Inode }>();
const state: { lastNumber: number; beforeChange?: ChangeHook | undefined } = { lastNumber: 0 };

export function resetFiles(): void {
  inodes.clear();
  descriptors.clear();
  Object.assign(state, { lastNumber: 0, beforeChange: undefined });
}

export function setChangeHook(hook: ChangeHook): void {
  state.beforeChange = hook;
}

export const createFileError = (code: string, path: string): Error =>
  Object.assign(new Error(`${code}: ${path}`), { code });

/** Returns the paths below `directory`, relative to it. */
export function listFiles(directory: string): string[] {
  const paths = [...inodes.keys()].filter((path) => path.startsWith(`${directory}/`));
  return paths.map((path) => path.slice(directory.length + 1));
}

/** Like {@link writeText}, this bypasses the change hook. */
export const readText = (path: string): string | undefined => inodes.get(path)?.content.toString();

export function writeText(path: string, text: string): void {
  inodes.set(path, createInode('file', text));
}

function createInode(type: Inode['type'], content = '', mode = 0o644): Inode {
  return { ino: ++state.lastNumber, type, content: Buffer.from(content), mode, mtimeMs: Date.now() };
}

function find(path: string): Inode {
  const inode = inodes.get(path) ?? (listFiles(path).length > 0 ? createInode('directory') : undefined);
  if (inode === undefined) throw createFileError('ENOENT', path);
  return inode;
}

function create(path: string, inode: Inode): Inode {
  if (inodes.has(path)) throw createFileError('EEXIST', path);
  inodes.set(path, inode);
  return inode;
}

function toStats({ ino, type, content, mode, mtimeMs }: Inode) {
  return {
    ino,
    mtimeMs,
    mtimeNs: mtimeMs * 1e6,
    size: content.length,
    mode: mode | TYPE_BITS[type],
    uid: 0,
    gid: 0,
    isFile: () => type === 'file',
    isDirectory: () => type === 'directory',
    isSymbolicLink: () => type === 'link',
  };
}

/** Without a hook, `apply` runs at once. */
function change<T>(path: string, needsSpace: boolean, apply: () => T): T | Promise<T> {
  return state.beforeChange === undefined ? apply() : state.beforeChange(path, needsSpace).then(apply);
}

function openInode(path: string, flags: string | number, mode?: number): Inode | Promise<Inode> {
  const isExclusive = typeof flags === 'string' ? flags.includes('x') : (flags & constants.O_EXCL) !== 0;
  if (typeof flags === 'string' ? flags !== 'r' : (flags & constants.O_CREAT) !== 0) {
    return change(path, true, () => {
      if (!isExclusive) inodes.delete(path);
      return create(path, createInode('file', '', mode));
    });
  }
  const inode = find(path);
  if (inode.type === 'link') throw createFileError('ELOOP', path);
  return inode;
}

function append(path: string, inode: Inode, data: string | Uint8Array): void | Promise<void> {
  return change(path, true, () => {
    inode.content = Buffer.concat([inode.content, Buffer.from(data)]);
    inode.mtimeMs = Date.now();
  });
}

function readFile(path: string, options?: string | { encoding?: string }): Buffer | string {
  const { content } = find(path);
  return (typeof options === 'string' ? options : options?.encoding) === undefined ? content : content.toString();
}

const PATH_OPERATIONS = {
  readFile,
  async writeFile(path: string, data: string | Uint8Array, options?: { flag?: string }) {
    await append(path, await openInode(path, options?.flag ?? 'w'), data);
  },
  readdir: (path: string, options?: { recursive?: boolean }) =>
    listFiles(path).filter((name) => options?.recursive || !name.includes('/')),
  lstat: (path: string) => toStats(find(path)),
  stat: (path: string) => toStats(find(path)),
  /** An unknown type, for which the product makes no synchronous calls. */
  statfs: () => ({ type: 0 }),
  mkdir: (path: string) => {
    if (!inodes.has(path)) create(path, createInode('directory'));
  },
  rm: (path: string) => change(path, false, () => void inodes.delete(path)),
  unlink: (path: string) => change(path, false, () => void inodes.delete(path)),
  link: (from: string, to: string) => change(to, true, () => void create(to, find(from))),
  symlink: (target: string, path: string) => change(path, true, () => void create(path, createInode('link', target))),
  rename: (from: string, to: string) =>
    change(to, false, () => {
      inodes.set(to, find(from));
      inodes.delete(from);
    }),
  async open(path: string, flags: string | number = 'r', mode?: number) {
    const inode = await openInode(path, flags, mode);
    return {
      writeFile: async (data: string | Uint8Array) => append(path, inode, data),
      readFile: async () => inode.content,
      stat: async () => toStats(inode),
      async sync() {},
      async datasync() {},
      async close() {},
    };
  },
};

/** Replacements for the descriptor-based calls in lib/files/file-operations.ts. */
export const DESCRIPTOR_OPERATIONS = {
  async open(path: string, flags: number, mode?: number) {
    const inode = await openInode(path, flags, mode);
    const fd = FIRST_DESCRIPTOR + ++state.lastNumber;
    descriptors.set(fd, { path, inode });
    return fd;
  },
  fstat: async (fd: number) => toStats(descriptors.get(fd)!.inode),
  read: async (file: string | number) => (typeof file === 'string' ? find(file) : descriptors.get(file)!.inode).content,
  write: async (fd: number, data: Buffer) => append(descriptors.get(fd)!.path, descriptors.get(fd)!.inode, data),
  async fchown() {},
  async fchmod(fd: number, mode: number) {
    descriptors.get(fd)!.inode.mode = mode;
  },
  close: async (fd: number) => void descriptors.delete(fd),
};

/** Paths outside the simulated directory still use the real file system, because the module loader needs them. */
export function installFiles(): void {
  type Operation = (...args: unknown[]) => unknown;
  const isSimulated = (arg: unknown) => String(arg).startsWith(SIMULATED_DIRECTORY);
  const module = fs as unknown as Record<string, Operation>;
  for (const [name, simulated] of Object.entries(PATH_OPERATIONS)) {
    const real = module[name]!;
    const pathIndex = name === 'symlink' ? 1 : 0;
    module[name] = async (...args) => (isSimulated(args[pathIndex]) ? (simulated as Operation) : real)(...args);
  }
  const readReal = syncFs.readFileSync as Operation;
  const readFileSync: Operation = (...args) => (isSimulated(args[0]) ? (readFile as Operation) : readReal)(...args);
  Object.assign(syncFs, { readFileSync, fsync: (_fd: number, done: () => void) => done() });
}
