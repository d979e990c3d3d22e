/** Provides the compiler, the bundler and the bundled packages after `npm ci --omit=dev`, which installs none of them. */
import { execSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Overrides the settings that the outer npm command passes on in the environment. */
const INSTALL =
  'npm ci --prefix . --global=false --dry-run=false --include=dev --include=optional --ignore-scripts --no-audit --no-fund';

/**
 * Installs the locked versions of the development dependencies that the files in `sources` refer to, in a directory that
 * lasts until this process exits. Returns that directory.
 */
export function installTools(sources) {
  const code = sources.map((path) => readFileSync(path, 'utf8')).join('\n');
  const { name, version, devDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
  // A string that only looks like a module name costs a download, and does no other harm.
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
  // Standard output belongs to the outer command, such as `npm pack --json`.
  execSync(INSTALL, { cwd: directory, stdio: ['ignore', 2, 2] });
  return directory;
}
