/**
 * Keeps an enrolled program's node name when the hostname changes. Under a new name, it would have to enroll again, and
 * its join token may have expired. The agent keeps its name whether it has enrolled or not, in its own files.
 */
import { hostname } from 'node:os';
import { join } from 'node:path';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import { classifyOrigin, type MachineIdentity, readMachineId, toOrigin } from '../../lib/host/machine-id.ts';
import { isString, parseObjectOrEmpty } from '../../model/json.ts';
import { saveStateFile } from './host-state.ts';

export interface NameOwner {
  readonly stateDir: string;
  readonly program: string;
}

const readMachine = (): MachineIdentity => ({ host: hostname(), machineId: readMachineId() });
const toPath = ({ stateDir, program }: NameOwner): string => join(stateDir, `node-${program}`);

/** Returns the saved name, or the hostname if there is none or the directory comes from another machine. */
export function readDefaultNodeName(owner: NameOwner, machine = readMachine()): string {
  const saved = parseObjectOrEmpty(readFileOrEmpty(toPath(owner)));
  return isString(saved.node) && classifyOrigin(saved, machine) !== 'copied' ? saved.node : machine.host;
}

/** Saves only the default name, so that a trial run under an explicit name does not rename the service. */
export async function saveDefaultNodeName(owner: NameOwner, node: string, machine = readMachine()): Promise<void> {
  if (node !== readDefaultNodeName(owner, machine)) return;
  const saved = readFileOrEmpty(toPath(owner));
  const text = `${JSON.stringify({ node, ...toOrigin(machine) })}\n`;
  if (text === saved || classifyOrigin(parseObjectOrEmpty(saved), machine) === 'unsure') return;
  await saveStateFile(toPath(owner), text);
}
