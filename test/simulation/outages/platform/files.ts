/** An in-memory file system, because real I/O would complete at an arbitrary virtual time. */
import syncFs from 'node:fs';
import fs from 'node:fs/promises';

export const SIMULATED_DIRECTORY = '/simulated';

const files = new Map<string, string>();

export const resetFiles = (): void => files.clear();

function read(path: string): string {
  const text = files.get(path);
  if (text === undefined) throw Object.assign(new Error(`ENOENT: ${path}`), { code: 'ENOENT' });
  return text;
}

const operations = {
  readFile: read,
  writeFile: (path: string, text: string) => void files.set(path, text),
  readdir: (path: string) =>
    [...files.keys()].filter((file) => file.startsWith(`${path}/`)).map((file) => file.slice(path.length + 1)),
  mkdir() {},
  rm: (path: string) => void files.delete(path),
  unlink: (path: string) => void files.delete(path),
  rename(from: string, to: string) {
    files.set(to, read(from));
    files.delete(from);
  },
  open(path: string) {
    files.set(path, '');
    return {
      writeFile: async (text: string) => void files.set(path, read(path) + text),
      async sync() {},
      async datasync() {},
      async close() {},
    };
  },
};

/** Paths outside the simulated directory still use the real file system, because the module loader needs them. */
export function installFiles(): void {
  type Operation = (path: unknown, ...args: unknown[]) => unknown;
  const module = fs as unknown as Record<string, Operation>;
  for (const [name, simulated] of Object.entries(operations)) {
    const real = module[name]!;
    module[name] = async (path, ...args) =>
      (String(path).startsWith(SIMULATED_DIRECTORY) ? (simulated as Operation) : real)(path, ...args);
  }
  const readReal = syncFs.readFileSync as Operation;
  const readFileSync: Operation = (path, ...args) =>
    String(path).startsWith(SIMULATED_DIRECTORY) ? read(String(path)) : readReal(path, ...args);
  Object.assign(syncFs, { readFileSync });
}
