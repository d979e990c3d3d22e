/** Provides the shared libraries for the container image, from the Debian packages for the target architecture. */
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { DEBIAN_ARCHITECTURES } from './debian.mjs';

const PACKAGES = ['base-files', 'libc6', 'libstdc++6', 'libgcc-s1', 'libatomic1'];
/** Holds the license of the GCC libraries. */
const GCC_BASE_PACKAGE = /\bgcc-\d+-base\b/;
const LIBRARIES = [
  'libc.so.6',
  'libm.so.6',
  'libdl.so.2',
  'libpthread.so.0',
  'libstdc++.so.6',
  'libgcc_s.so.1',
  'libatomic.so.1',
];
const PLATFORMS = {
  x64: { triplet: 'x86_64-linux-gnu', loader: 'lib64/ld-linux-x86-64.so.2' },
  arm64: { triplet: 'aarch64-linux-gnu', loader: 'lib/ld-linux-aarch64.so.1' },
};

const run = (program, args, cwd) => execFileSync(program, args, { cwd, encoding: 'utf8', stdio: 'pipe' });

/**
 * Downloads the packages from this host's APT sources to `directory`, unless it exists. Uses private package lists, so
 * it needs neither root nor a foreign architecture in dpkg.
 */
export function downloadLibraries(arch, directory) {
  if (existsSync(directory)) return;
  const staging = `${directory}.new`;
  rmSync(staging, { recursive: true, force: true });
  mkdirSync(join(staging, 'apt/partial'), { recursive: true });
  const settings = {
    'APT::Architecture': DEBIAN_ARCHITECTURES[arch],
    'APT::Architectures': DEBIAN_ARCHITECTURES[arch],
    'Dir::State::lists': join(staging, 'apt'),
    'Dir::State::status': '/dev/null',
    'Dir::Cache': join(staging, 'apt'),
  };
  const options = Object.entries(settings).map(([name, value]) => `--option=${name}=${value}`);
  run('apt-get', [...options, 'update']);
  const [gccBase] = GCC_BASE_PACKAGE.exec(run('apt-cache', [...options, 'depends', 'libgcc-s1']));
  run('apt-get', [...options, 'download', ...PACKAGES, gccBase], staging);
  rmSync(join(staging, 'apt'), { recursive: true });
  renameSync(staging, directory);
}

/** Adds the libraries in `packagesDirectory` and their licenses to the file system at `root`. */
export function installLibraries(arch, packagesDirectory, root) {
  const extracted = mkdtempSync(join(tmpdir(), 'roster-libraries-'));
  const preparePath = (path) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    return join(root, path);
  };
  try {
    const files = readdirSync(packagesDirectory).map((file) => join(packagesDirectory, file));
    for (const file of files) run('dpkg-deb', ['--extract', file, extracted]);
    const locate = (name, ...parents) => {
      const found = parents.map((parent) => join(extracted, parent, name)).find(existsSync);
      if (found === undefined) throw new Error(`cannot find ${name} in ${packagesDirectory}; delete that directory`);
      return found;
    };
    // Scanners need the distribution's name and version to look the packages up.
    for (const name of ['os-release', 'debian_version'])
      copyFileSync(locate(name, 'usr/lib', 'etc'), preparePath(`etc/${name}`));
    for (const file of files) {
      const control = run('dpkg-deb', ['--field', file]);
      const [, name] = /^Package: (.*)$/m.exec(control);
      // Vulnerability scanners read this directory in images without dpkg.
      writeFileSync(preparePath(`var/lib/dpkg/status.d/${name}`), control);
      const copyright = `usr/share/doc/${name}/copyright`;
      copyFileSync(join(extracted, copyright), preparePath(copyright));
    }
    const { triplet, loader } = PLATFORMS[arch];
    const locateLibrary = (name) => locate(name, `lib/${triplet}`, `usr/lib/${triplet}`);
    for (const name of LIBRARIES) copyFileSync(locateLibrary(name), preparePath(`lib/${triplet}/${name}`));
    copyFileSync(locateLibrary(loader.split('/')[1]), preparePath(loader));
  } finally {
    rmSync(extracted, { recursive: true, force: true });
  }
}
