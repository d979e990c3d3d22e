/**
 * The node ID is the first segment of every default service ID. It defaults to the hostname. A state directory
 * preserves it when the hostname changes, for example when the agent's container is recreated. If the directory is
 * copied to another machine, the ID resets to that machine's hostname.
 */
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { UsageError } from '../../../core/util/usage-error.ts';
import { replaceFileSync } from '../../../lib/files/replace-file.ts';
import { type MachineIdentity, readMachineId } from '../../../lib/host/machine-id.ts';
import { type Logger, silentLogger, toErrorMessage } from '../../../lib/log/log.ts';
import { HANDOVER_FILE } from '../../agent/state/lease-handover.ts';
import { compareOrigin, saveOrigin } from '../../agent/state/origin.ts';
import { ADDRESS_FILE } from '../../agent/state/saved-address.ts';
import { parseNodeId } from './values.ts';

const NODE_ID_FILE = 'node-id';

/**
 * Returns `explicitId`, the stored ID or the hostname, in that order of precedence. Saves the result if there is a
 * state directory.
 * @throws UsageError if the directory is unusable or the stored ID is invalid
 */
export function resolveNodeId(
  explicitId: string | undefined,
  stateDir: string | undefined,
  host = hostname(),
  {
    machineId = readMachineId(),
    log = silentLogger,
  }: { machineId?: MachineIdentity['machineId']; log?: Logger | undefined } = {},
): string {
  if (stateDir === undefined) return explicitId ?? host;
  const path = join(stateDir, NODE_ID_FILE);
  const stored = readStoredId(path);
  const origin = compareOrigin(stateDir, { host, machineId });
  const id = explicitId ?? (origin === 'copied' ? undefined : stored) ?? host;
  if (id !== stored) {
    try {
      mkdirSync(stateDir, { recursive: true });
      // The leases and address belong to the original node, whose agent may still be using them.
      for (const file of origin === 'copied' ? [HANDOVER_FILE, ADDRESS_FILE] : [])
        rmSync(join(stateDir, file), { force: true });
      replaceFileSync(path, `${id}\n`);
    } catch (error) {
      throw new UsageError(`--state-dir: cannot save the node ID: ${toErrorMessage(error)}`);
    }
    if (origin === 'copied' && explicitId === undefined) {
      log.warn(
        { previous: stored, nodeId: id },
        'the state directory comes from another machine; using a new node ID; set --hostname to keep the previous ID',
      );
    }
  }
  if (origin !== 'unsure' || id !== stored) saveOrigin(stateDir, { host, machineId });
  return id;
}

function readStoredId(path: string): string | undefined {
  let text: string;
  try {
    text = readFileSync(path, 'utf8').trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new UsageError(`--state-dir: cannot read the node ID: ${toErrorMessage(error)}`);
  }
  // Versions before 0.4.0 could leave an empty file.
  if (text === '') return undefined;
  try {
    return parseNodeId(text);
  } catch {
    throw new UsageError(`${path} does not contain a valid node ID; fix or remove the file`);
  }
}
