import { dirname, join } from 'node:path';
import { ROSTER_VERSION } from '../../server/config/version.ts';
import { releaseDir } from '../support/executable.ts';

/** Returns the path of the package that `npm run package` built for this architecture. */
export function resolveDebianPackagePath(directory = dirname(releaseDir), version: string = ROSTER_VERSION): string {
  return join(directory, `roster_${version}_${process.arch === 'x64' ? 'amd64' : 'arm64'}.deb`);
}
