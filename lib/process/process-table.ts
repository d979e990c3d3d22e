/** Reads Linux's process table from /proc. On other systems, the table is empty. */
import { existsSync, readdirSync, readlinkSync } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { readFileOrEmpty } from '../files/read-file.ts';

export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /** The foreground process group of its controlling terminal; undefined without a terminal. */
  readonly foregroundGroup: number | undefined;
  /** In clock ticks since boot. Distinguishes processes that reuse a PID. */
  readonly startTime: number;
  /** The number of page faults that needed no disk access. */
  readonly minorFaults: number;
  /** The process has exited, and its parent has not reaped it yet. */
  readonly isZombie: boolean;
  /** Suspended by a signal. */
  readonly isStopped: boolean;
}

/** False without /proc, or if it was mounted for another PID namespace. */
function hasProcessTable(): boolean {
  try {
    return readlinkSync('/proc/self') === String(process.pid);
  } catch {
    return false;
  }
}

/** Returns '' if the process is gone or the file is unreadable. */
export function readProcFile(pid: number, name: string): string {
  return readFileOrEmpty(`/proc/${pid}/${name}`);
}

export function readProcess(pid: number): ProcessInfo | undefined {
  const stat = readProcFile(pid, 'stat');
  if (stat === '') return undefined;
  // See proc_pid_stat(5). The name, in parentheses, may contain any character.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const field = (number: number): number => Number(fields[number - 3]);
  return {
    pid,
    parent: field(4),
    group: field(5),
    session: field(6),
    foregroundGroup: field(7) === 0 ? undefined : field(8),
    startTime: field(22),
    minorFaults: field(10),
    // A process whose main thread has exited also has this state.
    isZombie: fields[0] === 'Z' && field(20) <= 1,
    isStopped: fields[0] === 'T',
  };
}

/** Reads one file per process, so poll with {@link isRunning} instead. */
export function listProcesses(): ProcessInfo[] {
  if (!hasProcessTable()) return [];
  return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) && readProcess(Number(name))) || []);
}

/** Lists the running children of a single-threaded process. Unlike {@link listProcesses}, it is cheap enough to poll. */
export function listChildren(pid: number): ProcessInfo[] {
  if (!hasProcessTable()) return [];
  const path = `/proc/${pid}/task/${pid}/children`;
  // A kernel can be built without this file.
  const candidates = existsSync(path)
    ? (readFileOrEmpty(path).match(/\d+/g) ?? []).flatMap((child) => readProcess(Number(child)) ?? [])
    : listProcesses();
  return candidates.filter(({ parent, isZombie }) => parent === pid && !isZombie);
}

export function isRunning({ pid, startTime }: ProcessInfo): boolean {
  const current = readProcess(pid);
  return current?.startTime === startTime && !current.isZombie;
}

/** The arguments of a process, or the title that it has set. */
export function readArguments(pid: number): string[] {
  return readProcFile(pid, 'cmdline').replace(/\0+$/, '').split('\0');
}

/** The name of the program, also if the process has set a title such as `nginx: worker process`. */
export function readProgramName(pid: number): string {
  const [name = ''] = readArguments(pid)[0]!.split(/:? /, 1);
  return basename(name);
}

/** Formats a process for the log, such as `nginx[42]`. Omits the arguments, which may contain secrets. */
export function describeProcess(pid: number): string {
  return `${readProgramName(pid)}[${pid}]`;
}

/**
 * Returns a lookup function that yields the first word of a field in /proc/PID/status, or '' if the process is gone.
 */
export function readStatus(pid: number): (field: string) => string {
  const status = readProcFile(pid, 'status');
  return (field) => new RegExp(`^${field}:\\s*(\\S+)`, 'm').exec(status)?.[1] ?? '';
}

/** `mask` is hexadecimal, as in /proc and ps(1). */
export function hasSignal(mask: string, signal: NodeJS.Signals): boolean {
  return (Number.parseInt(mask.slice(-8), 16) & (1 << (constants.signals[signal] - 1))) !== 0;
}
