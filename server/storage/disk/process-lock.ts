/**
 * Locks a directory on a file system without Unix sockets. Each process creates a file that is named after its boot ID,
 * PID and start time. A process in another PID namespace appears dead.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { readBootId } from '../../../lib/host/boot.ts';
import { getErrorCode } from './disk-error.ts';

const NAME_PATTERN = /^lock\.(\d+)\.(\d+)\.([0-9a-f-]+)$/;

export interface ProcessLock {
  release(): void;
}

/** Locks `directory`, which must exist, or returns the PID of its owner. Throws system errors. */
export function lockByPid(directory: string): ProcessLock | number {
  const ownName = `lock.${process.pid}.${readStartTime(process.pid) ?? 0}.${readBootIdOrZero()}`;
  const path = join(directory, ownName);
  try {
    fs.closeSync(fs.openSync(path, 'wx', 0o600));
  } catch (error) {
    if (getErrorCode(error) === 'EEXIST') return process.pid;
    throw error;
  }
  for (const name of fs.readdirSync(directory)) {
    const holder = NAME_PATTERN.exec(name);
    if (holder === null || name === ownName) continue;
    const pid = Number(holder[1]);
    if (isAlive(pid, Number(holder[2]), holder[3]!)) {
      fs.rmSync(path, { force: true });
      return pid;
    }
    fs.rmSync(join(directory, name), { force: true });
  }
  return { release: () => fs.rmSync(path, { force: true }) };
}

export function isLockName(name: string): boolean {
  return NAME_PATTERN.test(name);
}

function isAlive(pid: number, started: number, boot: string): boolean {
  if (boot !== readBootIdOrZero()) return false;
  const start = readStartTime(pid);
  if (start !== undefined) return start === started;
  if (fs.existsSync('/proc/self/stat')) return false;
  // Without /proc (not Linux), only the existence of the process can be checked.
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return getErrorCode(error) === 'EPERM';
  }
}

/**
 * Returns a process's start time in clock ticks since boot (proc_pid_stat(5), field 22), or undefined if the process
 * does not exist or is a zombie.
 */
function readStartTime(pid: number): number | undefined {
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
function readBootIdOrZero(): string {
  return readBootId() || '0';
}
