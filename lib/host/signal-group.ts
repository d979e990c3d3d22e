/** Sends signals to a whole process group, so that they also reach the children of a command. */

/**
 * Signals every process in the group that `pid` leads; signal 0 only checks that there is one. Returns false if no
 * process was signalled.
 */
export function signalGroup(pid: number | undefined, name: NodeJS.Signals | 0): boolean {
  if (pid === undefined) return false;
  try {
    return process.kill(-pid, name);
  } catch {
    return false;
  }
}
