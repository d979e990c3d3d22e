/** Builds the standalone binary: Node.js plus the bundled commands, native addons, console and V8 code cache. */
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { formatLicenses, readInventory } from '../inventory.mjs';
import { formatSbom, SBOM_FILE } from '../sbom.mjs';
import { bundlePrograms } from './bundle.mjs';
import { generateCodeCaches } from './code-cache.mjs';
import { listNativeComponents } from './components.mjs';
import { resolveNativeAddons, resolveNodeDirectory } from './parts.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
/** Files read by `server/config/package-files.ts`. */
const FILES = ['dist/console', 'dist/threads', 'packaging/systemd/roster.service'];
/** Native addons are loaded from an in-memory file system. */
const NODE_FLAGS = ['--experimental-vfs', '--disable-warning=ExperimentalWarning'];
/**
 * Binaries for another architecture run under an emulator, using the libraries from Debian's cross-compilation
 * packages.
 */
const EMULATORS = {
  arm64: ['qemu-aarch64-static', '-L', '/usr/aarch64-linux-gnu'],
  x64: ['qemu-x86_64-static', '-L', '/usr/x86_64-linux-gnu'],
};
const STRIP = { arm64: 'aarch64-linux-gnu-strip', x64: 'x86_64-linux-gnu-strip' };

/**
 * Writes `roster`, the `rosterctl` symlink, `licenses.txt` and the SBOM to `folder`. Calls `skipped` for each step that
 * this host cannot perform.
 */
export async function buildExecutable({ arch, folder, nodeVersion, nodeArchives, skipped }) {
  const isNative = arch === process.arch;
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
  const emulator = isNative ? [] : EMULATORS[arch];
  if (canRun(...emulator, target)) await generateCodeCaches({ modules, node: target, nodeFlags: NODE_FLAGS, emulator });
  else {
    const names = `qemu-user-static libstdc++6-${arch}-cross libatomic1-${arch}-cross`.replaceAll('x64', 'amd64');
    skipped(
      `this host cannot run ${arch}, so the binary has no code cache and starts slower; run apt-get install ${names}`,
    );
  }

  // Copy these last, because the code caches do not depend on them.
  for (const file of FILES) cpSync(join(root, file), join(modules, file), { recursive: true });
  const node = join(work, 'node');
  copy(target, node);
  chmodSync(node, 0o755);
  const strip = isNative ? 'strip' : STRIP[arch];
  // Strip first: stripping the finished binary would corrupt it.
  if (canRun(strip)) for (const file of [node, join(modules, 'addons/lmdb.node')]) execFileSync(strip, ['-s', file]);
  else
    skipped(
      `${strip} is not installed, so the binary is 35 MB larger; run apt-get install binutils${isNative ? '' : `-${arch === 'x64' ? 'x86-64' : 'aarch64'}-linux-gnu`}`,
    );

  const names = readdirSync(modules, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = names.map((entry) => join(entry.parentPath, entry.name));
  const settings = {
    main: fileURLToPath(new URL('loader.cjs', import.meta.url)),
    output: join(folder, 'roster'),
    executable: node,
    // This cache is generated on the host, so it is valid only for the host's architecture.
    useCodeCache: isNative,
    disableExperimentalSEAWarning: true,
    execArgv: NODE_FLAGS,
    assets: Object.fromEntries(paths.map((path) => [path.slice(modules.length + 1), path])),
  };
  write(join(work, 'sea.json'), JSON.stringify(settings));
  // The binary must be built by the same Node.js version that it embeds, because that version reads the format.
  const builder = join(resolveNode(process.arch), 'bin/node');
  execFileSync(builder, ['--build-sea', join(work, 'sea.json')], { stdio: ['ignore', 'ignore', 'inherit'] });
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

const canRun = (program, ...args) => spawnSync(program, [...args, '--version'], { stdio: 'ignore' }).status === 0;

function write(path, text) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

function copy(from, to) {
  mkdirSync(dirname(to), { recursive: true });
  cpSync(from, to);
}
