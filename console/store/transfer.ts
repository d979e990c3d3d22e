/** Snapshot download, and prefix import and export. */
import { type Bytes, toUint8 } from './bytes.ts';
import type { GatewayCall } from './call-commands.ts';
import { formatExportFile, parseExportFile } from './export-file.ts';
import { type Pair, readAll, readPrefix } from './keys.ts';
import { ResponseError, rpc, send } from './session.ts';

/** Keys per import batch. By default, the server limits a transaction to 128 operations. */
const BATCH_SIZE = 100;
const READ_PAGE_SIZE = 500;

/** Exports all keys under the prefix at a single revision. The file omits leases, so this counts the keys that have one. */
export async function exportPrefix(
  prefix: Bytes,
  onRead: (keys: number) => void,
): Promise<{ text: string; leased: number }> {
  const { pairs } = await readAll(prefix, READ_PAGE_SIZE, { onRead });
  return { text: formatExportFile(prefix, pairs), leased: pairs.filter(({ lease }) => lease !== '0').length };
}

/** The changes that an import would make. */
export interface ImportPlan {
  readonly create: readonly Change[];
  readonly replace: readonly Change[];
  /** Number of keys that already have the imported value. */
  readonly same: number;
}

interface Change {
  readonly key: Bytes;
  readonly value: Bytes;
  /** 0 if the key does not exist. */
  readonly modRevision: number;
}

/** Compares a file with the store. Throws a descriptive Error if the file is invalid. */
export async function planImport(file: ArrayBuffer): Promise<ImportPlan> {
  const entries = parseExportFile(decodeUtf8(file));
  const changes: Change[] = [];
  let same = 0;
  for (let i = 0; i < entries.length; i += BATCH_SIZE) {
    const part = entries.slice(i, i + BATCH_SIZE);
    const stored = await readKeys(part.map(({ key }) => key));
    for (const { key, value } of part) {
      const pair = stored.get(key);
      if (pair?.value === value) same++;
      else changes.push({ key, value, modRevision: pair?.modRevision ?? 0 });
    }
  }
  const isNew = ({ modRevision }: Change) => modRevision === 0;
  return { create: changes.filter(isNew), replace: changes.filter((change) => !isNew(change)), same };
}

function decodeUtf8(file: ArrayBuffer): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(file);
  } catch {
    throw new Error('the file is not valid UTF-8; convert it and try again');
  }
}

async function readKeys(keys: readonly Bytes[]): Promise<ReadonlyMap<Bytes, Pair>> {
  const found = await Promise.all(keys.map((key) => readPrefix(key, { range_end: '' })));
  return new Map(found.flatMap(({ pairs }) => pairs.map((pair) => [pair.key, pair])));
}

/**
 * Builds one transaction per {@link BATCH_SIZE} changes. Each applies only if its keys have not changed since planning.
 */
export function buildImportCalls({ create, replace }: ImportPlan): GatewayCall[] {
  const changes = [...create, ...replace];
  const calls: GatewayCall[] = [];
  for (let i = 0; i < changes.length; i += BATCH_SIZE) {
    const part = changes.slice(i, i + BATCH_SIZE);
    const request = {
      compare: part.map(({ key, modRevision }) => ({
        key: btoa(key),
        target: 'MOD',
        result: 'EQUAL',
        mod_revision: String(modRevision),
      })),
      success: part.map(({ key, value, modRevision }) => ({
        request_put: { key: btoa(key), value: btoa(value), ignore_lease: modRevision > 0 },
      })),
    };
    calls.push({ path: 'kv/txn', request });
  }
  return calls;
}

/** Rejects at the first transaction whose keys have changed. `reason` is recorded in the history. */
export async function runImport(plan: ImportPlan, reason: string, onWritten: (keys: number) => void): Promise<void> {
  const all = plan.create.length + plan.replace.length;
  for (const [i, { path, request }] of buildImportCalls(plan).entries()) {
    const { succeeded } = await rpc<{ succeeded?: boolean }>(path, request, reason);
    if (succeeded !== true)
      throw new ResponseError(409, { error: 'some keys have changed since the preview; select the file again' });
    onWritten(Math.min((i + 1) * BATCH_SIZE, all));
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
