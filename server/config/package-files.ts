/**
 * The files that belong to the programs. They lie in the folder of the package, or inside the program if that is a single
 * executable file (packaging/executable).
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The types do not have `getAssetKeys` yet. */
type Sea = typeof import('node:sea') & { getAssetKeys(): string[] };

/** Undefined if Node.js runs the package. */
function embedded(): Sea | undefined {
  const sea = process.getBuiltinModule('node:sea') as Sea;
  return sea.isSea() ? sea : undefined;
}

/** The path of a file of this package, for modules that run as sources or from a bundle. */
function pathOf(file: string): string {
  let folder = new URL('.', import.meta.url);
  while (!existsSync(new URL('package.json', folder))) {
    const parent = new URL('..', folder);
    if (parent.href === folder.href) break;
    folder = parent;
  }
  return fileURLToPath(new URL(file, folder));
}

/** `path` begins at the folder of the package. */
export async function readPackageFile(path: string): Promise<Buffer> {
  const sea = embedded();
  return sea === undefined ? readFile(pathOf(path)) : embeddedFile(sea, path);
}

/** The memory belongs to the executable: it is not copied, and cannot be written. */
function embeddedFile(sea: Sea, path: string): Buffer {
  return Buffer.from(sea.getRawAsset(path) as ArrayBuffer);
}

/** The paths of all files below `folder`, seen from there. Empty if the folder is missing. */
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
 * A package that has only one file, as the text of a function of `exports`, `require` and `module`. For threads, which cannot
 * import from an executable.
 */
export function moduleText(name: string): string {
  const sea = embedded();
  if (sea !== undefined) return embeddedFile(sea, `modules/${name}.js`).toString();
  return asFunction(readFileSync(createRequire(import.meta.url).resolve(name), 'utf8'));
}

/** Like {@link moduleText}, for a CommonJS file of this package. */
export function bundleText(path: string): string {
  const sea = embedded();
  return asFunction((sea === undefined ? readFileSync(pathOf(path)) : embeddedFile(sea, path)).toString());
}

const asFunction = (text: string): string => `(function (exports, require, module) {${text}\n})`;

/** The program and its first arguments, which start `roster` as this process was started. */
export function rosterCommand(): [program: string, ...args: string[]] {
  return isExecutable() ? [process.execPath] : [process.execPath, pathOf('dist/server/main.js')];
}

/** Whether the program is a single file that needs no Node.js. */
export function isExecutable(): boolean {
  return embedded() !== undefined;
}
