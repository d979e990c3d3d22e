/** Identifies the OS installation. Tools that clone virtual machines regenerate this ID. */
import { existsSync, readFileSync } from 'node:fs';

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
