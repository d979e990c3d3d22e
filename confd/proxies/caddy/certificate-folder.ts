/** The packaged Caddy does not run as root, so it cannot read the copies in the renderer's state directory. */
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';

export const resolveCertificateFolder = (dest: string): string => join(dirname(dest), 'roster-certificates');

/** Makes `folder` hold exactly `certificates`, readable by the group `caddy`. The keys are the paths of the copies. */
export function writeCertificateFolder(
  folder: string,
  certificates: ReadonlyMap<string, { readonly pem: string }>,
): void {
  if (certificates.size === 0 && !existsSync(folder)) return;
  const group = /^caddy:[^:]*:(\d+):/m.exec(readFileOrEmpty('/etc/group'))?.[1];
  const share = (path: string, mode: number): void => {
    if (group === undefined || process.geteuid?.() !== 0) return;
    chownSync(path, -1, Number(group));
    chmodSync(path, mode);
  };
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  share(folder, 0o750);
  const wanted = new Map([...certificates].map(([path, { pem }]) => [basename(path), pem]));
  for (const [name, pem] of wanted) {
    if (readFileOrEmpty(join(folder, name)) === pem) continue;
    // Caddy loads only the files that end in .pem.
    const staged = join(folder, 'staged');
    replaceFileSync(staged, pem, 0o600);
    share(staged, 0o640);
    renameSync(staged, join(folder, name));
  }
  for (const name of readdirSync(folder)) if (!wanted.has(name)) rmSync(join(folder, name), { force: true });
}
