/**
 * `.<dest>.roster-rejected` identifies the last content and the last template edit that a running service has rejected,
 * so that the next run keeps them apart from new changes, and away from a service that is about to start. A rollback
 * must not fail for lack of this file, so errors are ignored.
 */
import { constants } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { exists } from './target.ts';

/** A short digest reveals little about secrets, and a collision only delays a reload. */
const DIGEST_LENGTH = 4;

const getRecordPath = (dest: string): string => join(dirname(dest), `.${basename(dest)}.roster-rejected`);

export interface RejectedChange {
  readonly digest: string;
  readonly edit: string | undefined;
}

const EDIT = 'edit ';

const formatLine = ({ digest, edit }: RejectedChange): string => (edit ? EDIT : '') + digest.slice(0, DIGEST_LENGTH);
const listLines = (record: string | undefined): string[] => record?.split('\n').filter(Boolean) ?? [];
const isSameKind = (line: string, { edit }: RejectedChange): boolean => line.startsWith(EDIT) === (edit !== undefined);

export function findRejection(record: string | undefined, change: RejectedChange): 'same' | 'changed' | undefined {
  const line = listLines(record).find((each) => isSameKind(each, change));
  if (line === undefined) return undefined;
  return line === formatLine(change) ? 'same' : 'changed';
}

export const addRejection = (record: string | undefined, change: RejectedChange): string =>
  `${[...listLines(record).filter((line) => !isSameKind(line, change)), formatLine(change)].join('\n')}\n`;

export async function readRejection(dest: string): Promise<string | undefined> {
  const flag = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  if (!(await exists(getRecordPath(dest)).catch(() => false))) return undefined;
  return readFile(getRecordPath(dest), { encoding: 'utf8', flag }).catch(() => '');
}

export async function writeRejection(dest: string, record: string | undefined): Promise<void> {
  await rm(getRecordPath(dest), { force: true }).catch(() => {});
  if (record !== undefined) await writeFile(getRecordPath(dest), record, { flag: 'wx', mode: 0o600 }).catch(() => {});
}
