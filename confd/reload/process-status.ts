/** The state and signal masks of a process, which show whether a proxy's master is ready for a reload signal. */
import { constants } from 'node:os';
import { readProcFile } from '../../lib/process/process-table.ts';

/** Returns the first word of each field of /proc/PID/status, or '' if the process is gone. */
export function readStatus(pid: number): (field: string) => string {
  const status = readProcFile(pid, 'status');
  return (field) => new RegExp(`^${field}:\\s*(\\S+)`, 'm').exec(status)?.[1] ?? '';
}

/** `mask` is hexadecimal, as in /proc and ps(1). */
export function hasSignal(mask: string, signal: NodeJS.Signals): boolean {
  return (Number.parseInt(mask.slice(-8), 16) & (1 << (constants.signals[signal] - 1))) !== 0;
}
