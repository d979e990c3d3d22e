/** A member knows only that it sent a snapshot. This record confirms that a snapshot was also stored and verified. */
import { isIntegerUpTo, parseObjectOrEmpty } from './json.ts';

export const BACKUPS_PREFIX = '/_roster/backups/';
export const BACKUP_REPORT_KEY = `${BACKUPS_PREFIX}latest`;

export interface BackupReport {
  readonly savedMs: number;
}

export function serializeBackupReport({ savedMs }: BackupReport): string {
  return JSON.stringify({ savedMs });
}

export function parseBackupReport(text: string): BackupReport | undefined {
  const { savedMs } = parseObjectOrEmpty(text);
  return isIntegerUpTo(savedMs, Number.MAX_SAFE_INTEGER) ? { savedMs } : undefined;
}
