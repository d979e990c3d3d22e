/** Builds every artifact of a release. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatArchiveName } from '../linux/archive.mjs';
import { writeChecksums } from '../linux/checksums.mjs';
import { formatDebianPackageName } from '../linux/debian.mjs';
import { buildImage } from '../linux/image.mjs';
import { downloadLibraries } from '../linux/libraries.mjs';
import { SBOM_FILE } from '../sbom.mjs';
import { INSTALL_COMMAND } from '../tools.mjs';

export const ARCHITECTURES = ['x64', 'arm64'];
/** Environment variables that change what the build tools write. */
const BUILD_SETTINGS = /^(?:NODE_ENV|NODE_OPTIONS|TAR_OPTIONS|GZIP|DPKG_DEB_\w+)$/;

/**
 * Builds `commit` of the repository at `root` into `output`. Works in a fresh clone, so that ignored files, file modes
 * and the state of node_modules cannot affect the result. `packageFlags` are passed to `npm run package`.
 */
export function buildArtifacts({ root, commit, version, notes, output, packageFlags, onStep }) {
  const epoch = execFileSync('git', ['log', '-1', '--format=%ct', commit], { cwd: root, encoding: 'utf8' }).trim();
  normalizeEnvironment(epoch);
  const parts = join(root, 'release/parts');
  const staging = `${output}.new`;
  for (const directory of [output, staging]) rmSync(directory, { recursive: true, force: true });
  for (const directory of [parts, staging]) mkdirSync(directory, { recursive: true });
  const clone = mkdtempSync(join(tmpdir(), 'roster-release-'));
  const run = (program, ...args) => execFileSync(program, args, { cwd: clone, stdio: ['ignore', 'ignore', 'inherit'] });
  const collect = (path, name) => cpSync(join(clone, path), join(staging, name));

  function checkOut() {
    run('git', 'clone', '--quiet', '--shared', '--no-checkout', '--config=core.autocrlf=false', root, '.');
    run('git', 'checkout', '--quiet', '--detach', commit);
    mkdirSync(join(clone, 'release'));
    symlinkSync(parts, join(clone, 'release/parts'));
    run(...INSTALL_COMMAND.split(' '), '--prefer-offline');
    run(process.execPath, 'packaging/build.mjs');
  }

  function buildNpmPackage() {
    run('npm', 'pack', '--loglevel=error', '--ignore-scripts', '--pack-destination', staging);
    collect(`dist/${SBOM_FILE}`, `rosterd-${version}.cdx.json`);
  }

  function buildPackages(arch) {
    run(process.execPath, 'packaging/release/package.mjs', '--arch', arch, ...packageFlags);
    for (const name of [formatArchiveName(version, arch), formatDebianPackageName(version, arch)])
      collect(`release/${name}`, name);
    collect(`release/linux-${arch}/${SBOM_FILE}`, `roster-${version}-linux-${arch}.cdx.json`);
  }

  function buildContainerImage(arch) {
    // Each commit gets Debian's latest security updates, and a rebuild gets the same packages as the first build.
    const libraries = join(parts, `libraries-${commit}-${arch}`);
    downloadLibraries(arch, libraries);
    const folder = join(clone, `release/linux-${arch}`);
    const file = join(staging, `roster-${version}-image-${arch}.tar.gz`);
    buildImage({ folder, libraries, file, version, arch, created: new Date(epoch * 1000) });
  }

  const steps = [
    [`installing and compiling ${commit}`, checkOut],
    ['building the npm package', buildNpmPackage],
    ...ARCHITECTURES.flatMap((arch) => [
      [`building the ${arch} binary, tarball and Debian package`, () => buildPackages(arch)],
      [`building the ${arch} container image`, () => buildContainerImage(arch)],
    ]),
  ];
  try {
    for (const [index, [title, step]] of steps.entries()) {
      onStep(`[${index + 1}/${steps.length}] ${title}`);
      step();
    }
    writeFileSync(join(staging, 'RELEASE-NOTES.md'), notes);
    writeChecksums(staging);
    renameSync(staging, output);
  } finally {
    for (const directory of [clone, staging]) rmSync(directory, { recursive: true, force: true });
  }
}

function normalizeEnvironment(epoch) {
  process.umask(0o022);
  for (const name of Object.keys(process.env)) if (BUILD_SETTINGS.test(name)) delete process.env[name];
  Object.assign(process.env, { SOURCE_DATE_EPOCH: epoch, LC_ALL: 'C', TZ: 'UTC' });
}
