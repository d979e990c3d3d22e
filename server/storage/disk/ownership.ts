/** Restores, conversions, and repairs may run as root, but the member runs as the data directory's owner. */
import fs from 'node:fs';
import { join } from 'node:path';

/** When running as root, changes root-owned files in `directory` to the owner of `reference`. */
export function inheritOwner(directory: string, reference: string = directory): void {
  if (process.geteuid?.() !== 0) return;
  const owner = fs.statSync(reference, { throwIfNoEntry: false });
  if (owner !== undefined && owner.uid !== 0) changeOwner(directory, owner);
}

/** Links can lead to files outside the directory, so symbolic links are not followed and hard links are skipped. */
function changeOwner(directory: string, owner: fs.Stats): void {
  for (const name of fs.readdirSync(directory)) {
    const path = join(directory, name);
    const stats = fs.lstatSync(path, { throwIfNoEntry: false });
    if (stats === undefined || name === 'lost+found') continue;
    if (stats.isDirectory()) changeOwner(path, owner);
    if (stats.uid === 0 && (stats.isDirectory() || stats.nlink === 1)) fs.lchownSync(path, owner.uid, owner.gid);
  }
}
