/**
 * Hands a stopped agent's leases to the next process, so that it has nothing to rewrite. The file is written only after
 * the last request and is read only once, so two processes never share a lease. A failed handover only costs a rewrite.
 */
import { readFile, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceStateFile } from '../../../lib/files/replace-file.ts';

/** Contains one hexadecimal lease ID per line, followed by {@link SAVED_LINE}. */
export const HANDOVER_FILE = 'agent-leases';
/** Missing if version 0.5.0 wrote the file. */
const SAVED_LINE = 'registrations saved\n';

export interface Handover {
  readonly leases: bigint[];
  /** Whether the leases may hold API registrations that are not in the state directory. */
  readonly hasUnsavedRegistrations: boolean;
}

export const NO_HANDOVER: Handover = { leases: [], hasUnsavedRegistrations: false };

export async function handOverLeases(directory: string, leases: readonly bigint[]): Promise<void> {
  if (leases.length === 0) return;
  const text = leases.map((id) => `${id.toString(16)}\n`).join('') + SAVED_LINE;
  await replaceStateFile(join(directory, HANDOVER_FILE), text).catch(() => {});
}

export async function inheritLeases(directory: string): Promise<Handover> {
  const path = join(directory, HANDOVER_FILE);
  try {
    const text = await readFile(path, 'latin1');
    await unlink(path);
    const leases = (text.match(/^[0-7]?[0-9a-f]{1,15}$/gm) ?? []).map((id) => BigInt(`0x${id}`));
    return { leases, hasUnsavedRegistrations: !text.endsWith(SAVED_LINE) };
  } catch {
    return NO_HANDOVER;
  }
}
