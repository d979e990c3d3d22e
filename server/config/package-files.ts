/**
 * Access to the files that ship with Roster. They live in the package directory, or are embedded in the binary when
 * Roster runs as a single executable (packaging/executable).
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The Node.js type definitions do not include `getAssetKeys` yet. */
type Sea = typeof import('node:sea') & { getAssetKeys(): string[] };

/** Returns the single executable API, or undefined when running under a regular Node.js. */
function loadSea(): Sea | undefined {
  const sea = process.getBuiltinModule('node:sea') as Sea;
  return sea.isSea() ? sea : undefined;
}

/** Resolves a package file's path, whether this module runs from source or from a bundle. */
function resolvePackagePath(file: string): string {
  let directory = new URL('.', import.meta.url);
  while (!existsSync(new URL('package.json', directory))) {
    const parent = new URL('..', directory);
    if (parent.href === directory.href) break;
    directory = parent;
  }
  return fileURLToPath(new URL(file, directory));
}

/** `path` is relative to the package directory. */
export async function readPackageFile(path: string): Promise<Buffer> {
  const sea = loadSea();
  return sea === undefined ? readFile(resolvePackagePath(path)) : readEmbeddedFile(sea, path);
}

/** Returns a read-only view of the executable's memory, without copying. */
function readEmbeddedFile(sea: Sea, path: string): Buffer {
  return Buffer.from(sea.getRawAsset(path) as ArrayBuffer);
}

/**
 * Lists all files under `directory`, with paths relative to it. Returns an empty list if the directory does not exist.
 */
export function listPackageFiles(directory: string): string[] {
  const sea = loadSea();
  if (sea !== undefined) {
    const inside = sea.getAssetKeys().filter((key) => key.startsWith(`${directory}/`));
    return inside.map((key) => key.slice(directory.length + 1));
  }
  const root = resolvePackagePath(directory);
  if (!existsSync(root)) return [];
  const files = readdirSync(root, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.map((entry) => relative(root, join(entry.parentPath, entry.name)).replaceAll(sep, '/'));
}

/**
 * Returns the source of a single-file package, wrapped in a function that takes `exports`, `require` and `module`. Used
 * by worker threads, which cannot import from a single executable.
 */
export function readModuleSource(name: string): string {
  const sea = loadSea();
  if (sea !== undefined) return readEmbeddedFile(sea, `modules/${name}.js`).toString();
  return wrapInFunction(readFileSync(createRequire(import.meta.url).resolve(name), 'utf8'));
}

/** Like {@link readModuleSource}, for a CommonJS file in this package. */
export function readBundleSource(path: string): string {
  const sea = loadSea();
  return wrapInFunction(
    (sea === undefined ? readFileSync(resolvePackagePath(path)) : readEmbeddedFile(sea, path)).toString(),
  );
}

const wrapInFunction = (text: string): string => `(function (exports, require, module) {${text}\n})`;

/** Returns the executable and leading arguments that start `roster` the same way this process was started. */
export function resolveRosterCommand(): [program: string, ...args: string[]] {
  return isStandaloneBinary() ? [process.execPath] : [process.execPath, resolvePackagePath('dist/server/main.js')];
}

/** Whether Roster is running as a standalone binary that bundles Node.js. */
export function isStandaloneBinary(): boolean {
  return loadSea() !== undefined;
}
