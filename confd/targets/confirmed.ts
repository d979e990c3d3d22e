/**
 * `.<dest>.roster-confirmed` records the target version whose reload was confirmed, so that a restarted renderer does
 * not have to reload again. Losing the file costs only one reload, so it is not fsynced.
 */
import { constants } from 'node:fs';
import { lstat, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

function getRecordPath(dest: string): string {
  return join(dirname(dest), `.${basename(dest)}.roster-confirmed`);
}

/** Unlike a digest, this changes when the same content is written again, and reveals nothing about secrets. */
async function readFingerprint(dest: string): Promise<string | undefined> {
  const stats = await lstat(dest, { bigint: true }).catch(() => undefined);
  return stats && `${stats.ino} ${stats.mtimeNs}\n`;
}

export async function isRecordedAsConfirmed(dest: string): Promise<boolean> {
  const flag = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const record = await readFile(getRecordPath(dest), { encoding: 'utf8', flag }).catch(() => '');
  return record === (await readFingerprint(dest));
}

/** A removed target leaves no record. */
export async function recordConfirmed(dest: string): Promise<void> {
  const version = await readFingerprint(dest);
  await rm(getRecordPath(dest), { force: true });
  if (version !== undefined) await writeFile(getRecordPath(dest), version, { flag: 'wx', mode: 0o600 });
}
