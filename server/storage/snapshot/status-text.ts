/** Formats a snapshot's status like etcdutl, for `roster snapshot` and `rosterctl snapshot`. */
import { humanizeBytes } from '../../../core/util/human-bytes.ts';
import { formatTableLines } from '../../../core/util/text-table.ts';
import type { SnapshotStatus } from './status.ts';

export const STATUS_FORMATS = ['simple', 'json', 'table', 'fields'] as const;
export type StatusFormat = (typeof STATUS_FORMATS)[number];

export function formatStatusLines(status: SnapshotStatus, format: StatusFormat): string[] {
  const { hash, revision, totalKeys, totalBytes, version } = status;
  if (format === 'json') {
    return [JSON.stringify({ hash, revision, totalKey: totalKeys, totalSize: totalBytes, version })];
  }
  if (format === 'fields') {
    const fields = { Hash: hash, Revision: revision, Keys: totalKeys, Size: totalBytes, Version: `"${version}"` };
    return Object.entries(fields).map(([name, value]) => `"${name}" : ${value}`);
  }
  const row = [hash.toString(16), String(revision), String(totalKeys), humanizeBytes(totalBytes), version];
  if (format === 'simple') return [row.join(', ')];
  return formatTableLines(['hash', 'revision', 'total keys', 'total size', 'version'], [row]);
}
