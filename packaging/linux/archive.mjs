/** Builds the tarball of the standalone binary, which runs from wherever it is unpacked. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { DOCUMENTATION } from './documentation.mjs';
import { runTar } from './tar.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
const CONTENT = {
  'dist/man': 'man',
  'dist/completion': 'completion',
  'packaging/systemd': 'systemd',
  'packaging/monitoring': 'monitoring',
  LICENSE: 'LICENSE',
  ...Object.fromEntries(DOCUMENTATION.map((path) => [path, path])),
};

export const formatArchiveName = (version, arch) => `roster-${version}-linux-${arch}.tar.gz`;

/** `directory` contains the binary, its symlink, the licenses and the SBOM. `file` must end in `.tar.gz`. */
export function buildArchive(directory, file, { isFast }) {
  const work = mkdtempSync(join(tmpdir(), 'roster-package-'));
  try {
    const name = basename(file, '.tar.gz');
    const top = join(work, name);
    cpSync(directory, top, { recursive: true, verbatimSymlinks: true });
    for (const [from, to] of Object.entries(CONTENT)) cpSync(join(root, from), join(top, to), { recursive: true });
    const compression = isFast ? '--use-compress-program=gzip -1' : '--gzip';
    runTar([compression, '-cf', file, '-C', work, name]);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}
