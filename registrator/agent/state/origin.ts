/** Records which machine owns a state directory, so that a cloned disk does not inherit the node's identity. */
import { join } from 'node:path';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';
import { classifyOrigin, type MachineIdentity, toOrigin } from '../../../lib/host/machine-id.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';

const ORIGIN_FILE = 'node-origin';

export function compareOrigin(stateDir: string, machine: MachineIdentity): 'own' | 'unsure' | 'copied' {
  return classifyOrigin(parseObjectOrEmpty(readFileOrEmpty(join(stateDir, ORIGIN_FILE))), machine);
}

export function saveOrigin(stateDir: string, machine: MachineIdentity): void {
  if (machine.machineId === undefined) return;
  const path = join(stateDir, ORIGIN_FILE);
  const text = JSON.stringify(toOrigin(machine));
  try {
    if (text !== readFileOrEmpty(path)) replaceFileSync(path, text);
  } catch {
    // The agent must start on a full or read-only disk. `rosterctl failing` still reports clones.
  }
}
