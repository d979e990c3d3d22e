/** Fetches the binary's third-party dependencies: Node.js and the native addons for the target architecture. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { NODE_CHECKSUMS } from './node-runtime.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
const CACHE = join(root, 'release/parts');
const { packages: locked } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));

/**
 * Returns the directory that contains `bin/node` and `LICENSE` for an architecture. `archivesDirectory` holds unpacked
 * nodejs.org archives. If it is omitted, npm packages containing the same binary are used.
 */
export function resolveNodeDirectory(version, arch, archivesDirectory) {
  const name = `node-linux-${arch}`;
  if (archivesDirectory === undefined) return fetchNpmPackage(name, version, NODE_CHECKSUMS[`${name}@${version}`]);
  const found = join(archivesDirectory, `node-v${version}-linux-${arch}`);
  if (existsSync(join(found, 'bin/node'))) return found;
  throw new Error(`${found}/bin/node is missing: unpack the nodejs.org archive for ${arch} in ${archivesDirectory}`);
}

/**
 * Lists the native addons, each with its `name` in the binary, its package `directory`, and its `file` within that
 * package.
 */
export function resolveNativeAddons(arch) {
  const lmdb = resolveLockedPackage(`@lmdb/lmdb-linux-${arch}`);
  const koffi = resolveLockedPackage(`@koromix/koffi-linux-${arch}`);
  return [
    // The Node-API build works with every Node.js version.
    { name: 'addons/lmdb.node', directory: lmdb, file: 'node.napi.glibc.node' },
    { name: 'addons/koffi.node', directory: koffi, file: `linux_${arch}/koffi.node` },
  ];
}

/** npm installs a platform-specific package only on a matching host, so other platforms' packages are downloaded. */
function resolveLockedPackage(name) {
  const installed = join(root, 'node_modules', name);
  const { version, integrity } = locked[`node_modules/${name}`];
  return existsSync(installed) ? installed : fetchNpmPackage(name, version, integrity);
}

function fetchNpmPackage(name, version, integrity) {
  const directory = join(CACHE, `${name.replace('/', '-')}-${version}`);
  if (existsSync(directory)) return directory;
  const staging = `${directory}.new`;
  rmSync(staging, { recursive: true, force: true });
  mkdirSync(staging, { recursive: true });
  const pack = ['pack', '--json', '--pack-destination', staging, `${name}@${version}`];
  const [packed] = JSON.parse(execFileSync('npm', pack, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }));
  if (integrity !== undefined && packed.integrity !== integrity)
    throw new Error(`${name} ${version} does not have its recorded checksum`);
  const archive = readdirSync(staging).find((file) => file.endsWith('.tgz'));
  execFileSync('tar', ['-xzf', archive, '--strip-components=1'], { cwd: staging });
  rmSync(join(staging, archive));
  renameSync(staging, directory);
  return directory;
}
