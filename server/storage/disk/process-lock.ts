/**
 * Roster 0.1 lock files: one per process, named after its boot ID, PID, and start time. They keep 0.1 and this version
 * from sharing a data directory within one PID namespace. A process in another namespace appears dead.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { readBootId } from '../../../lib/host/boot.ts';
import { systemCode } from './disk-error.ts';

const NAME = /^lock\.(\d+)\.(\d+)\.([0-9a-f-]+)$/;

export interface ProcessLock {
  release(): void;
}

/** Locks `directory`, which must exist, or returns the PID of its owner. Throws system errors. */
export function lockByPid(folder: string): ProcessLock | number {
  const own = `lock.${process.pid}.${startTime(process.pid) ?? 0}.${bootId()}`;
  const path = join(folder, own);
  try {
    fs.closeSync(fs.openSync(path, 'wx', 0o600));
  } catch (error) {
    if (systemCode(error) === 'EEXIST') return process.pid;
    throw error;
  }
  for (const name of fs.readdirSync(folder)) {
    const holder = NAME.exec(name);
    if (holder === null || name === own) continue;
    const pid = Number(holder[1]);
    if (isAlive(pid, Number(holder[2]), holder[3]!)) {
      fs.rmSync(path, { force: true });
      return pid;
    }
    fs.rmSync(join(folder, name), { force: true });
  }
  return { release: () => fs.rmSync(path, { force: true }) };
}

export function isLockName(name: string): boolean {
  return NAME.test(name);
}

function isAlive(pid: number, started: number, boot: string): boolean {
  if (boot !== bootId()) return false;
  const start = startTime(pid);
  if (start !== undefined) return start === started;
  if (fs.existsSync('/proc/self/stat')) return false;
  // Without /proc (not Linux), only the existence of the process can be checked.
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return systemCode(error) === 'EPERM';
  }
}

/**
 * Returns a process's start time in clock ticks since boot (proc_pid_stat(5), field 22), or undefined if the process
 * does not exist or is a zombie.
 */
function startTime(pid: number): number | undefined {
  try {
    const stat = fs.readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The second field, the command, may contain spaces and parentheses; the last ')' ends it.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return fields[0] === 'Z' || fields[0] === 'X' ? undefined : Number(fields[19]);
  } catch {
    return undefined;
  }
}

/** Returns the boot ID, or '0' if the system has none. PID and start time identify a process only within one boot. */
function bootId(): string {
  return readBootId() || '0';
}
