/** Snapshot download, and prefix import and export. */
import { DRAINS_PREFIX } from '../../model/services/drain-record.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { TRAFFIC_PREFIX } from '../../model/traffic/prefix.ts';
import { type Bytes, toUint8 } from './bytes.ts';
import { formatExportFile, parseExportFile } from './export-file.ts';
import { readAll } from './keys.ts';
import { lookUpKeys } from './model-store.ts';
import type { ReviewedEdit } from './reviewed-edit.ts';
import { ResponseError, send } from './session.ts';

const READ_PAGE_SIZE = 500;
/** An import of these could drain the last serving instance, or give a route back to a former owner. */
const FLEET_STATE = [OVERRIDES_PREFIX, DRAINS_PREFIX, TRAFFIC_PREFIX];

/** Exports all keys under the prefix at a single revision. Skips and counts the keys that describe the running fleet. */
export async function exportPrefix(
  prefix: Bytes,
  onRead: (keys: number) => void,
): Promise<{ text: string; skipped: number }> {
  const { pairs } = await readAll(prefix, READ_PAGE_SIZE, { onRead });
  const excluded = FLEET_STATE.filter((each) => !prefix.startsWith(each));
  const permanent = pairs.filter(({ key, lease }) => lease === '0' && !excluded.some((each) => key.startsWith(each)));
  return { text: formatExportFile(prefix, permanent), skipped: pairs.length - permanent.length };
}

/** The changes that an import would make. */
export interface ImportPlan {
  readonly edits: readonly ReviewedEdit[];
  /** Number of keys that already have the imported value. */
  readonly same: number;
}

/** Compares a file with the store. Throws a descriptive Error if the file is invalid. */
export async function planImport(
  file: ArrayBuffer,
  onCompared: (keys: number, total: number) => void,
): Promise<ImportPlan> {
  const entries = await parseExportFile(decodeUtf8(file));
  const stored = await lookUpKeys(
    entries.map(({ key }) => key),
    (keys) => onCompared(keys, entries.length),
  );
  const edits = entries.flatMap(({ key, value }, i) =>
    stored[i]?.value === value ? [] : { key, value, modRevision: stored[i]?.modRevision ?? 0 },
  );
  return { edits, same: entries.length - edits.length };
}

function decodeUtf8(file: ArrayBuffer): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(file);
  } catch {
    throw new Error('the file is not valid UTF-8; convert it and try again');
  }
}

/** Downloads a snapshot from the responding member. */
export async function readSnapshot(onReceived: (bytes: number) => void): Promise<Blob> {
  const response = await send('/v3/maintenance/snapshot', { method: 'POST', body: '{}' });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  const parts: BlobPart[] = [];
  let [rest, bytes] = ['', 0];
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return new Blob(parts, { type: 'application/octet-stream' });
    const lines = (rest + value).split('\n');
    rest = lines.pop()!;
    for (const line of lines) {
      const { result, error } = JSON.parse(line) as { result?: { blob?: string }; error?: { message?: string } };
      if (error !== undefined) throw new ResponseError(500, error);
      const part = toUint8(atob(result?.blob ?? ''));
      parts.push(part as BlobPart);
      bytes += part.length;
    }
    onReceived(bytes);
  }
}
