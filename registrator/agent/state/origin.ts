/** Records which machine owns a state directory, so that a cloned disk does not inherit the node's identity. */
import { createHmac } from 'node:crypto';
import { join } from 'node:path';
import { readFileOrEmpty } from '../../../lib/host/read-file.ts';
import { replaceFileSync } from '../../../lib/host/replace-file.ts';
import { isString, parseObjectOrEmpty } from '../../../model/json.ts';

const ORIGIN_FILE = 'node-origin';

export interface Machine {
  readonly host: string;
  readonly machineId: string | undefined;
}

/** machine-id(5) recommends that applications store only a keyed hash of the ID. */
const hashMachineId = (machineId: string): string => createHmac('sha256', machineId).update('roster').digest('hex');

/**
 * Returns `copied` only if both the machine ID and the hostname differ, because hosts get renamed and some get a new
 * machine ID on every boot. Returns `unsure` if only the machine ID differs, because a clone may be renamed later.
 */
export function compareOrigin(stateDir: string, { host, machineId }: Machine): 'own' | 'unsure' | 'copied' {
  const origin = parseObjectOrEmpty(readFileOrEmpty(join(stateDir, ORIGIN_FILE)));
  if (machineId === undefined || !isString(origin.machine) || origin.machine === hashMachineId(machineId)) return 'own';
  return origin.host === host ? 'unsure' : 'copied';
}

export function saveOrigin(stateDir: string, { host, machineId }: Machine): void {
  if (machineId === undefined) return;
  const path = join(stateDir, ORIGIN_FILE);
  const text = JSON.stringify({ host, machine: hashMachineId(machineId) });
  try {
    if (text !== readFileOrEmpty(path)) replaceFileSync(path, text);
  } catch {
    // The agent must start on a full or read-only disk. `rosterctl failing` still reports clones.
  }
}
