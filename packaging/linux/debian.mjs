/** Builds the Debian and Ubuntu package. */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { SBOM_FILE } from '../sbom.mjs';
import { DOCUMENTATION } from './documentation.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
const SCRIPTS = ['postinst', 'prerm', 'postrm'];
/** Maps repository paths to install paths. */
const FILES = {
  'packaging/systemd/default': 'usr/share/roster/default',
  'packaging/monitoring': 'usr/share/roster/monitoring',
  'packaging/debian/lintian-overrides': 'usr/share/lintian/overrides/roster',
  'packaging/systemd/sysusers.d': 'usr/lib/sysusers.d',
  'dist/completion/bash': 'usr/share/bash-completion/completions',
  'dist/completion/zsh': 'usr/share/zsh/vendor-completions',
  'dist/completion/fish': 'usr/share/fish/vendor_completions.d',
  ...Object.fromEntries(DOCUMENTATION.map((path) => [path, `usr/share/doc/roster/${path}`])),
};
/** Default configuration directories. */
const CONFIG_DIRECTORIES = ['etc/roster/services.d', 'etc/confd/conf.d', 'etc/confd/templates'];

/** Maps Node.js architecture names to Debian's. */
export const DEBIAN_ARCHITECTURES = { x64: 'amd64', arm64: 'arm64' };

export const formatDebianPackageName = (version, arch) => `roster_${version}_${DEBIAN_ARCHITECTURES[arch]}.deb`;

export const hasDpkg = () => spawnSync('dpkg-deb', ['--version'], { stdio: 'ignore' }).status === 0;

/** `folder` contains the binary, the licenses and the SBOM. DPKG_DEB_COMPRESSOR_TYPE applies unless `isFast` is set. */
export function buildDebianPackage({ folder, file, version, arch, isFast }) {
  const work = mkdtempSync(join(tmpdir(), 'roster-package-'));
  try {
    const preparePath = (path) => {
      mkdirSync(dirname(join(work, path)), { recursive: true });
      return join(work, path);
    };
    cpSync(join(folder, 'roster'), preparePath('usr/bin/roster'));
    symlinkSync('roster', join(work, 'usr/bin/rosterctl'));
    writeFileSync(preparePath('usr/share/doc/roster/copyright'), formatCopyright(folder));
    writeFileSync(preparePath('usr/share/doc/roster/changelog.gz'), compress(formatChangelog(version)));
    // Slim images exclude /usr/share/doc.
    cpSync(join(folder, SBOM_FILE), preparePath(`usr/share/roster/${SBOM_FILE}`));
    for (const [from, to] of Object.entries(FILES)) cpSync(join(root, from), preparePath(to), { recursive: true });
    for (const path of CONFIG_DIRECTORIES) mkdirSync(join(work, path), { recursive: true });
    for (const name of ['.service', '.timer'].flatMap((suffix) => listFileNames('packaging/systemd', suffix)))
      cpSync(join(root, 'packaging/systemd', name), preparePath(`usr/lib/systemd/system/${name}`));
    for (const name of listFileNames('dist/man', '.1'))
      writeFileSync(preparePath(`usr/share/man/man1/${name}.gz`), compress(readFileSync(join(root, 'dist/man', name))));
    setModes(work);
    writeControl(work, { version, arch });
    const compression = isFast ? ['-Zzstd', '-z1'] : [];
    execFileSync('dpkg-deb', ['--root-owner-group', ...compression, '--build', work, file], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/** Debian policy requires maximum compression. */
const compress = (content) => gzipSync(content, { level: 9 });

/** Debian policy requires a reference to the system's copy of the Apache license instead of the full text. */
function formatCopyright(directory) {
  const apache = /Apache License\s+Version 2\.0, January 2004[\s\S]{8000,12000}?END OF TERMS AND CONDITIONS/g;
  const text = [join(root, 'LICENSE'), join(directory, 'licenses.txt')].map((path) => readFileSync(path, 'utf8'));
  return text.join('\n').replace(apache, 'Apache License 2.0: see /usr/share/common-licenses/Apache-2.0');
}

function formatChangelog(version) {
  const [, maintainer] = /^Maintainer: (.*)$/m.exec(readFileSync(join(root, 'packaging/debian/control'), 'utf8'));
  const date = new Date(process.env.SOURCE_DATE_EPOCH * 1000 || Date.now()).toUTCString().replace('GMT', '+0000');
  return `roster (${version}) stable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- ${maintainer}  ${date}\n`;
}

const listFileNames = (path, suffix) => readdirSync(join(root, path)).filter((name) => name.endsWith(suffix));

/** Normalizes file modes, which vary from one checkout to another. */
function setModes(work) {
  chmodSync(work, 0o755);
  for (const entry of readdirSync(work, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isDirectory()) chmodSync(path, 0o755);
    else if (entry.isFile()) chmodSync(path, path === join(work, 'usr/bin/roster') ? 0o755 : 0o644);
  }
}

/** Counts KiB as dpkg-gencontrol does. The result of `du` depends on the file system. */
function computeInstalledSize(work) {
  const entries = readdirSync(work, { recursive: true }).map((path) => lstatSync(join(work, path)));
  return entries.reduce((sum, entry) => sum + (entry.isFile() ? Math.ceil(entry.size / 1024) : 1), 0);
}

function writeControl(work, { version, arch }) {
  const values = { VERSION: version, ARCHITECTURE: DEBIAN_ARCHITECTURES[arch], SIZE: computeInstalledSize(work) };
  const control = readFileSync(join(root, 'packaging/debian/control'), 'utf8');
  const controlDirectory = join(work, 'DEBIAN');
  mkdirSync(controlDirectory, { mode: 0o755 });
  writeFileSync(
    join(controlDirectory, 'control'),
    control.replace(/\$\{([A-Z]+)\}/g, (_, name) => values[name]),
  );
  const checksums = 'find usr -type f -print0 | sort -z | xargs -0 md5sum';
  writeFileSync(join(controlDirectory, 'md5sums'), execFileSync('sh', ['-c', checksums], { cwd: work }));
  chmodSync(join(controlDirectory, 'md5sums'), 0o644);
  for (const name of SCRIPTS) {
    cpSync(join(root, 'packaging/debian', name), join(controlDirectory, name));
    chmodSync(join(controlDirectory, name), 0o755);
  }
}
