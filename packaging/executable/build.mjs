/** Builds the standalone binary: Node.js plus the bundled commands, native addons, console and V8 code cache. */
import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { formatLicenses, readInventory } from '../inventory.mjs';
import { formatSbom, SBOM_FILE } from '../sbom.mjs';
import { bundlePrograms } from './bundle.mjs';
import { generateCodeCaches } from './code-cache.mjs';
import { listNativeComponents } from './components.mjs';
import { resolveNativeAddons, resolveNodeDirectory } from './parts.mjs';
import { canRun, describeEmulator, describeStrip } from './toolchain.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
/** Files read by `server/config/package-files.ts`. */
const FILES = ['dist/console', 'dist/threads', 'packaging/systemd/roster.service'];
/** Native addons are loaded from an in-memory file system. */
const NODE_FLAGS = ['--experimental-vfs', '--disable-warning=ExperimentalWarning'];

/**
 * Writes `roster`, the `rosterctl` symlink, `licenses.txt` and the SBOM to `folder`. Calls `skipped` for each step that
 * this host cannot perform.
 */
export async function buildExecutable({ arch, folder, nodeVersion, nodeArchives, skipped }) {
  const work = join(folder, 'work');
  const modules = join(work, 'modules');
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(modules, { recursive: true });
  const bundle = await bundlePrograms();
  for (const [name, text] of bundle.modules) write(join(modules, name), text);
  const addons = resolveNativeAddons(arch);
  for (const { name, directory, file } of addons) copy(join(directory, file), join(modules, name));

  const resolveNode = (nodeArch) => resolveNodeDirectory(nodeVersion, nodeArch, nodeArchives);
  const target = join(resolveNode(arch), 'bin/node');
  const { command: emulator, packages } = describeEmulator(arch);
  if (canRun(...emulator, target)) generateCodeCaches({ modules, node: target, nodeFlags: NODE_FLAGS, emulator });
  else
    skipped(
      `this host cannot run ${arch}, so the binary has no code cache and starts slower; run apt-get install ${packages}`,
    );

  // Copy these last, because the code caches do not depend on them.
  for (const file of FILES) cpSync(join(root, file), join(modules, file), { recursive: true });
  const node = join(work, 'node');
  copy(target, node);
  chmodSync(node, 0o755);
  const strip = describeStrip(arch);
  // Strip first: stripping the finished binary would corrupt it.
  if (canRun(strip.program)) execFileSync(strip.program, ['-s', node, join(modules, 'addons/lmdb.node')]);
  else
    skipped(`${strip.program} is not installed, so the binary is 35 MB larger; run apt-get install ${strip.packages}`);

  const names = readdirSync(modules, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = names.map((entry) => join(entry.parentPath, entry.name)).sort();
  copy(fileURLToPath(new URL('loader.cjs', import.meta.url)), join(work, 'loader.cjs'));
  const settings = {
    // The binary embeds this path, so it must not depend on the location of the checkout.
    main: 'loader.cjs',
    output: join(folder, 'roster'),
    executable: node,
    disableExperimentalSEAWarning: true,
    execArgv: NODE_FLAGS,
    assets: Object.fromEntries(paths.map((path) => [path.slice(modules.length + 1), path])),
  };
  write(join(work, 'sea.json'), JSON.stringify(settings));
  // The binary must be built by the same Node.js version that it embeds, because that version reads the format.
  const builder = resolve(resolveNode(process.arch), 'bin/node');
  execFileSync(builder, ['--build-sea', 'sea.json'], { cwd: work, stdio: ['ignore', 'ignore', 'inherit'] });
  rmSync(work, { recursive: true });
  const components = [
    ...bundle.components,
    ...['threads', 'console'].flatMap((name) => readInventory(name).components),
    ...listNativeComponents({
      nodeVersion,
      nodeDirectory: resolveNode(arch),
      addonDirectories: addons.map(({ directory }) => directory),
    }),
  ];
  write(join(folder, 'licenses.txt'), formatLicenses(components));
  write(join(folder, SBOM_FILE), formatSbom(components));
  symlinkSync('roster', join(folder, 'rosterctl'));
}

function write(path, text) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

function copy(from, to) {
  mkdirSync(dirname(to), { recursive: true });
  cpSync(from, to);
}
