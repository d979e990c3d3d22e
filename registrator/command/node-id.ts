/**
 * The node id is the first part of every default service id. It is the host name at first; a state directory keeps it
 * when the host gets another name, for example when the agent's container is created again.
 */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../../lib/host/log.ts';
import { UsageError } from './context.ts';
import { hostPart } from './values.ts';

const FILE = 'node-id';

/**
 * Returns `chosen`, or else the stored id, or else the host name, and stores it if there is a state directory.
 * @throws UsageError if the directory cannot be used or the stored id is invalid
 */
export function nodeId(chosen: string | undefined, stateDir: string | undefined, host = hostname()): string {
  if (stateDir === undefined) return chosen ?? host;
  const path = join(stateDir, FILE);
  const stored = readStored(path);
  const id = chosen ?? stored ?? host;
  if (id === stored) return id;
  try {
    mkdirSync(stateDir, { recursive: true });
    // Without the flush, a power loss could leave an empty file after the rename.
    writeFileSync(`${path}.tmp`, `${id}\n`, { flush: true });
    renameSync(`${path}.tmp`, path);
  } catch (error) {
    throw new UsageError(`--state-dir: cannot save the node ID: ${messageOf(error)}`);
  }
  return id;
}

function readStored(path: string): string | undefined {
  let text: string;
  try {
    text = readFileSync(path, 'utf8').trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new UsageError(`--state-dir: cannot read the node ID: ${messageOf(error)}`);
  }
  // Versions before 0.4.0 could leave an empty file.
  if (text === '') return undefined;
  try {
    return hostPart(text);
  } catch {
    throw new UsageError(`${path} does not contain a valid node ID; fix or remove the file`);
  }
}
