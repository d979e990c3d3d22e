import { existsSync } from 'node:fs';
import { cp, mkdir, readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const PACKAGE_ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** A filter for copies of `packaging`. The documentation site's dependencies are large, and no package needs them. */
export const isOutsideSite = (path: string): boolean => resolve(path) !== join(PACKAGE_ROOT, 'packaging/site');

/** Copies the compiled package to `directory`, so that commands from the documentation can write to it. */
export async function copyCheckout(directory: string): Promise<void> {
  await mkdir(directory, { recursive: true });
  for (const name of ['package.json', 'README.md', 'CHANGELOG.md', 'LICENSE', 'docs', 'packaging', 'dist'])
    await cp(join(PACKAGE_ROOT, name), join(directory, name), { recursive: true, filter: isOutsideSite });
}

/** Copies the runtime files to where `npm install` would put them. Much faster than packing and installing. */
export async function copyInstallation(project: string): Promise<void> {
  const copy = (path: string, to: string) => cp(join(PACKAGE_ROOT, path), join(to, path), { recursive: true });
  for (const path of [
    'package.json',
    'dist/server/main.js',
    'dist/ctl/main.js',
    'dist/chunks',
    'dist/threads',
    'dist/console',
  ])
    await copy(path, join(project, 'node_modules/rosterd'));
  const { packages } = JSON.parse(await readFile(join(PACKAGE_ROOT, 'package-lock.json'), 'utf8'));
  for (const [path, { dev }] of Object.entries<{ dev?: boolean }>(packages))
    if (path !== '' && !dev && existsSync(join(PACKAGE_ROOT, path))) await copy(path, project);
}

/**
 * Returns shell commands that clone this repository to `directory`, including uncommitted changes and excluding `dist`.
 */
export function buildCloneScript(directory: string): string {
  return `git clone --quiet --shared --no-checkout '${PACKAGE_ROOT}' '${directory}'
git -C '${PACKAGE_ROOT}' ls-files -z --cached --others --exclude-standard |
  tar -C '${PACKAGE_ROOT}' --null --files-from - --ignore-failed-read -cf - | tar -C '${directory}' -xf -`;
}
