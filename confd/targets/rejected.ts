/**
 * `.<dest>.roster-rejected` identifies the content that failed a reload on its own, so that the next run keeps it apart
 * from new changes. Losing the file costs only reloads, so errors are ignored.
 */
import { constants } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { exists } from './target.ts';

/** A short digest reveals little about secrets, and a collision only changes the order of reloads. */
const DIGEST_LENGTH = 4;

const getRecordPath = (dest: string): string => join(dirname(dest), `.${basename(dest)}.roster-rejected`);

export const formatRejection = (digest: string): string => `${digest.slice(0, DIGEST_LENGTH)}\n`;

export async function readRejection(dest: string): Promise<string | undefined> {
  const flag = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  if (!(await exists(getRecordPath(dest)).catch(() => false))) return undefined;
  return readFile(getRecordPath(dest), { encoding: 'utf8', flag }).catch(() => '');
}

export async function writeRejection(dest: string, record: string | undefined): Promise<void> {
  await rm(getRecordPath(dest), { force: true }).catch(() => {});
  if (record !== undefined) await writeFile(getRecordPath(dest), record, { flag: 'wx', mode: 0o600 }).catch(() => {});
}
