/** Writes checksums of all release artifacts, for use with `sha256sum --check SHA256SUMS`. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const NAME = 'SHA256SUMS';

export const hashFile = (path) => createHash('sha256').update(readFileSync(path)).digest('hex');

export function writeChecksums(directory) {
  const names = readdirSync(directory).filter((name) => /\.(?:tar\.gz|tgz|deb|cdx\.json|md)$/.test(name));
  const lines = names.sort().map((name) => `${hashFile(join(directory, name))}  ${name}\n`);
  writeFileSync(join(directory, NAME), lines.join(''));
}
