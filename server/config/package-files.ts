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
function embedded(): Sea | undefined {
  const sea = process.getBuiltinModule('node:sea') as Sea;
  return sea.isSea() ? sea : undefined;
}

/** Resolves a package file's path, whether this module runs from source or from a bundle. */
function pathOf(file: string): string {
  let folder = new URL('.', import.meta.url);
  while (!existsSync(new URL('package.json', folder))) {
    const parent = new URL('..', folder);
    if (parent.href === folder.href) break;
    folder = parent;
  }
  return fileURLToPath(new URL(file, folder));
}

/** `path` is relative to the package directory. */
export async function readPackageFile(path: string): Promise<Buffer> {
  const sea = embedded();
  return sea === undefined ? readFile(pathOf(path)) : embeddedFile(sea, path);
}

/** Returns a read-only view of the executable's memory, without copying. */
function embeddedFile(sea: Sea, path: string): Buffer {
  return Buffer.from(sea.getRawAsset(path) as ArrayBuffer);
}

/**
 * Lists all files under `directory`, with paths relative to it. Returns an empty list if the directory does not exist.
 */
export function listPackageFiles(folder: string): string[] {
  const sea = embedded();
  if (sea !== undefined) {
    const inside = sea.getAssetKeys().filter((key) => key.startsWith(`${folder}/`));
    return inside.map((key) => key.slice(folder.length + 1));
  }
  const root = pathOf(folder);
  if (!existsSync(root)) return [];
  const files = readdirSync(root, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.map((entry) => relative(root, join(entry.parentPath, entry.name)).replaceAll(sep, '/'));
}

/**
 * Returns the source of a single-file package, wrapped in a function that takes `exports`, `require` and `module`. Used
 * by worker threads, which cannot import from a single executable.
 */
export function moduleText(name: string): string {
  const sea = embedded();
  if (sea !== undefined) return embeddedFile(sea, `modules/${name}.js`).toString();
  return asFunction(readFileSync(createRequire(import.meta.url).resolve(name), 'utf8'));
}

/** Like {@link readModuleSource}, for a CommonJS file in this package. */
export function bundleText(path: string): string {
  const sea = embedded();
  return asFunction((sea === undefined ? readFileSync(pathOf(path)) : embeddedFile(sea, path)).toString());
}

const asFunction = (text: string): string => `(function (exports, require, module) {${text}\n})`;

/** Returns the executable and leading arguments that start `roster` the same way this process was started. */
export function rosterCommand(): [program: string, ...args: string[]] {
  return isExecutable() ? [process.execPath] : [process.execPath, pathOf('dist/server/main.js')];
}

/** Whether Roster is running as a standalone binary that bundles Node.js. */
export function isExecutable(): boolean {
  return embedded() !== undefined;
}
