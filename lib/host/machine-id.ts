/** The identity of the installed system, which tools that clone virtual machines generate anew. */
import { existsSync, readFileSync } from 'node:fs';

/** Returns undefined in a container, where the file belongs to the image or to whichever host runs it now. */
export function readMachineId(): string | undefined {
  const { container, KUBERNETES_SERVICE_HOST: kubernetes } = process.env;
  if (container || kubernetes || ['/.dockerenv', '/run/.containerenv'].some(existsSync)) return undefined;
  try {
    return /^[0-9a-f]{32}$/.exec(readFileSync('/etc/machine-id', 'latin1').trim())?.[0];
  } catch {
    return undefined;
  }
}
