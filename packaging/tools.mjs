/** Installs the compiler, the bundler and the bundled packages on demand, because `npm ci --omit=dev` skips them. */
import { execSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The flags override settings inherited from the parent npm command through the environment. */
export const INSTALL_COMMAND =
  'npm ci --prefix . --global=false --dry-run=false --include=dev --include=optional --ignore-scripts --no-audit --no-fund';

/**
 * Installs the locked versions of the dev dependencies that the `sources` files reference. Returns the install
 * directory, which is removed when this process exits.
 */
export function installTools(sources) {
  const code = sources.map((path) => readFileSync(path, 'utf8')).join('\n');
  const { name, version, devDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
  // A false positive only costs an extra download.
  const isUsed = (dependency) =>
    [`'${dependency}'`, `'${dependency}/`, `node_modules/${dependency}/`].some((text) => code.includes(text));
  const used = Object.entries(devDependencies).filter(([dependency]) => isUsed(dependency));

  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'roster-tools-')));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  writeFileSync(
    join(directory, 'package.json'),
    JSON.stringify({ name, version, devDependencies: Object.fromEntries(used) }),
  );
  copyFileSync('package-lock.json', join(directory, 'package-lock.json'));
  // Keep stdout clean for the parent command, such as `npm pack --json`.
  execSync(INSTALL_COMMAND, { cwd: directory, stdio: ['ignore', 2, 2] });
  return directory;
}
