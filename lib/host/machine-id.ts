/** Identifies the OS installation. Tools that clone virtual machines regenerate this ID. */
import { createHmac } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';

export interface MachineIdentity {
  readonly host: string;
  readonly machineId: string | undefined;
}

/** Returns the form in which a state directory records its machine. machine-id(5) recommends a keyed hash of the ID. */
export function toOrigin({ host, machineId }: MachineIdentity): { host: string; machine: string | undefined } {
  return { host, machine: machineId && createHmac('sha256', machineId).update('roster').digest('hex') };
}

/**
 * Returns `copied` only if both the machine ID and the hostname differ, because hosts get renamed and some get a new
 * machine ID on every boot. Returns `unsure` if only the machine ID differs, because a clone may be renamed later.
 */
export function classifyOrigin(
  origin: Readonly<Record<string, unknown>>,
  current: MachineIdentity,
): 'own' | 'unsure' | 'copied' {
  const { host, machine } = toOrigin(current);
  if (machine === undefined || typeof origin.machine !== 'string' || origin.machine === machine) return 'own';
  return origin.host === host ? 'unsure' : 'copied';
}

/**
 * Returns undefined in a container that does not mount the host's file, because the image's ID changes with every
 * upgrade.
 */
export function readMachineId(): string | undefined {
  try {
    if (isInContainer() && !hasHostMachineId(readFileSync('/proc/self/mountinfo', 'latin1'))) return undefined;
    return /^[0-9a-f]{32}$/.exec(readFileSync('/etc/machine-id', 'latin1').trim())?.[0];
  } catch {
    return undefined;
  }
}

function isInContainer(): boolean {
  const { container, KUBERNETES_SERVICE_HOST: kubernetes } = process.env;
  return Boolean(container || kubernetes) || ['/.dockerenv', '/run/.containerenv'].some(existsSync);
}

/** systemd mounts a temporary ID from the root of /run, which lasts only as long as the container. */
export function hasHostMachineId(mountinfo: string): boolean {
  return mountinfo.split('\n').some((line) => {
    const [, , , source, target] = line.split(' ');
    return target === '/etc/machine-id' && source !== '/machine-id';
  });
}
