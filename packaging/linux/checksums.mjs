/** Writes checksums of all release artifacts, for use with `sha256sum --check SHA256SUMS`. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const NAME = 'SHA256SUMS';

export function writeChecksums(directory) {
  const names = readdirSync(directory).filter((name) => /\.(?:tar\.gz|deb)$/.test(name));
  const lines = names.sort().map((name) => {
    const hash = createHash('sha256').update(readFileSync(join(directory, name)));
    return `${hash.digest('hex')}  ${name}\n`;
  });
  writeFileSync(join(directory, NAME), lines.join(''));
}
