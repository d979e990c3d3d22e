/** Fetches the binary's third-party dependencies: Node.js and the native addons for the target architecture. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));
const CACHE = join(root, 'release/parts');
const { packages: locked } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));

/**
 * Returns the directory that contains `bin/node` and `LICENSE` for an architecture. `archivesDirectory` holds unpacked
 * nodejs.org archives. If it is omitted, npm packages containing the same binary are used.
 */
export function nodeFolder(version, arch, folder) {
  if (folder === undefined) return npmPackage(`node-linux-${arch}`, version);
  const found = join(folder, `node-v${version}-linux-${arch}`);
  if (existsSync(join(found, 'bin/node'))) return found;
  throw new Error(`${found}/bin/node is missing: unpack the nodejs.org archive for ${arch} in ${folder}`);
}

/**
 * Lists the native addons, each with its `name` in the binary, its package `directory`, and its `file` within that
 * package.
 */
export function nativeAddons(arch) {
  const lmdb = lockedPackage(`@lmdb/lmdb-linux-${arch}`);
  const koffi = lockedPackage(`@koromix/koffi-linux-${arch}`);
  return [
    // The Node-API build works with every Node.js version.
    { name: 'addons/lmdb.node', directory: lmdb, file: 'node.napi.glibc.node' },
    { name: 'addons/koffi.node', directory: koffi, file: `linux_${arch}/koffi.node` },
  ];
}

/** npm installs a platform-specific package only on a matching host, so other platforms' packages are downloaded. */
function lockedPackage(name) {
  const installed = join(root, 'node_modules', name);
  const { version, integrity } = locked[`node_modules/${name}`];
  return existsSync(installed) ? installed : npmPackage(name, version, integrity);
}

function npmPackage(name, version, integrity) {
  const folder = join(CACHE, `${name.replace('/', '-')}-${version}`);
  if (existsSync(folder)) return folder;
  const fresh = `${folder}.new`;
  rmSync(fresh, { recursive: true, force: true });
  mkdirSync(fresh, { recursive: true });
  const pack = ['pack', '--json', '--pack-destination', fresh, `${name}@${version}`];
  const [packed] = JSON.parse(execFileSync('npm', pack, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }));
  if (integrity !== undefined && packed.integrity !== integrity)
    throw new Error(`${name} ${version} differs from the one in package-lock.json`);
  const archive = readdirSync(fresh).find((file) => file.endsWith('.tgz'));
  execFileSync('tar', ['-xzf', archive, '--strip-components=1'], { cwd: fresh });
  rmSync(join(fresh, archive));
  renameSync(fresh, folder);
  return folder;
}
