/**
 * Hands a stopped agent's leases to the next process, so that it has nothing to rewrite. The file is written only after
 * the last request and is read only once, so two processes never share a lease. A failed handover only costs a rewrite.
 */
import { readFile, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceStateFile } from '../../../lib/files/replace-file.ts';

/** Contains one hexadecimal lease ID per line. */
export const HANDOVER_FILE = 'agent-leases';

export async function handOverLeases(directory: string, leases: readonly bigint[]): Promise<void> {
  if (leases.length === 0) return;
  const text = leases.map((id) => `${id.toString(16)}\n`).join('');
  await replaceStateFile(join(directory, HANDOVER_FILE), text).catch(() => {});
}

export async function inheritLeases(directory: string): Promise<bigint[]> {
  const path = join(directory, HANDOVER_FILE);
  try {
    const text = await readFile(path, 'latin1');
    await unlink(path);
    return (text.match(/^[0-7]?[0-9a-f]{1,15}$/gm) ?? []).map((id) => BigInt(`0x${id}`));
  } catch {
    return [];
  }
}
