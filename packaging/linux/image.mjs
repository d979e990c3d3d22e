/** Builds the final stage of `executable.Dockerfile` as an archive for `docker load`, without a container engine. */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SBOM_FILE } from '../sbom.mjs';
import { hashFile } from './checksums.mjs';
import { DEBIAN_ARCHITECTURES } from './debian.mjs';
import { installLibraries } from './libraries.mjs';
import { runTar } from './tar.mjs';

const DOCKERFILE = new URL('../docker/executable.Dockerfile', import.meta.url);

/**
 * `folder` contains the binary, the licenses and the SBOM, and `libraries` contains the downloaded Debian packages.
 * The image is tagged `roster:VERSION`.
 */
export function buildImage({ folder, libraries, file, version, arch, created }) {
  const work = mkdtempSync(join(tmpdir(), 'roster-package-'));
  try {
    const root = join(work, 'root');
    cpSync(join(folder, 'roster'), join(root, 'usr/bin/roster'));
    symlinkSync('roster', join(root, 'usr/bin/rosterctl'));
    cpSync(join(folder, SBOM_FILE), join(root, 'usr/share/roster', SBOM_FILE));
    cpSync(join(folder, 'licenses.txt'), join(root, 'usr/share/doc/roster/licenses.txt'));
    cpSync(new URL('../../LICENSE', import.meta.url), join(root, 'usr/share/doc/roster/LICENSE'));
    installLibraries(arch, libraries, root);
    const layer = join(work, 'layer.tar');
    runTar(['-cf', layer, '-C', root, '.']);

    const config = readContainerConfig();
    const volumes = Object.keys(config.Volumes).map((path) => `.${path}`);
    for (const path of volumes) mkdirSync(join(root, path), { recursive: true });
    runTar(['-rf', layer, '-C', root, ...volumes], { owner: config.User.split(':')[0], mode: '00700' });

    const image = {
      // Docker uses the same names as Debian for these architectures.
      architecture: DEBIAN_ARCHITECTURES[arch],
      os: 'linux',
      created: created.toISOString(),
      config,
      rootfs: { type: 'layers', diff_ids: [`sha256:${hashFile(layer)}`] },
    };
    const manifest = [{ Config: 'config.json', RepoTags: [`roster:${version}`], Layers: ['layer.tar'] }];
    writeFileSync(join(work, 'config.json'), JSON.stringify(image));
    writeFileSync(join(work, 'manifest.json'), JSON.stringify(manifest));
    runTar(['--gzip', '-cf', file, '-C', work, 'manifest.json', 'config.json', 'layer.tar']);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/** Reads the settings from the Dockerfile, so that both images behave the same. */
function readContainerConfig() {
  const stage = readFileSync(DOCKERFILE, 'utf8')
    .replaceAll('\\\n', ' ')
    .split(/^FROM /m)
    .at(-1);
  const read = (instruction) => new RegExp(`^${instruction} (.*)$`, 'm').exec(stage)[1];
  const readWords = (instruction) => read(instruction).split(/ +/);
  const toSet = (keys) => Object.fromEntries(keys.map((key) => [key, {}]));
  return {
    Env: readWords('ENV'),
    User: read('USER'),
    Volumes: toSet(readWords('VOLUME')),
    ExposedPorts: toSet(readWords('EXPOSE').map((port) => `${port}/tcp`)),
    Entrypoint: JSON.parse(read('ENTRYPOINT')),
    Cmd: JSON.parse(read('CMD')),
  };
}
