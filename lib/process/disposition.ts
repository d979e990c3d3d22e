/** Classifies a running process and determines how it would handle a signal. */
import { basename } from 'node:path';
import { hasSignal, readArguments, readProcFile, readStatus } from './process-table.ts';
import { mayTrap, readScript } from './traps.ts';

export type Disposition = 'handled' | 'ignored' | 'default';
export type ProcessRole = 'shell' | 'launcher' | 'sleep' | 'program';

const SHELL_PATTERN = /^-?(?:r?ba|da|a|hu|po|ya|z|[lmo]?k|pdk)?sh[-\d.]*$/;
/**
 * These shells install handlers even for signals that the script has not trapped. So does bash if there is an EXIT
 * trap.
 */
const SHELL_WITH_OWN_HANDLERS = /[zk]sh/;
/**
 * Launchers wait for a command. They die on a reload signal, swallow it, or also forward it to the command's workers.
 */
const LAUNCHER_PATTERN = /^(?:npm|npx|pnpm|yarn|su|runuser|flock|time|timeout)(?:\.c?js)?$/;

/** Uses the arguments, because the process name of a shell that runs a script is the script's name. */
function readCommandName(pid: number): string {
  const [first = '', second = ''] = readArguments(pid);
  // npm replaces its arguments with a title, such as "npm start".
  const name = first.startsWith('npm ') ? 'npm' : basename(first);
  return name === 'busybox' || (name === 'node' && LAUNCHER_PATTERN.test(basename(second))) ? basename(second) : name;
}

export function readRole(pid: number): ProcessRole {
  const name = readCommandName(pid);
  if (SHELL_PATTERN.test(name)) return 'shell';
  if (LAUNCHER_PATTERN.test(name)) return 'launcher';
  return name === 'sleep' ? name : 'program';
}

/** A shell handles a signal only if its script traps it. */
export function readDisposition(pid: number, signal: NodeJS.Signals): Disposition {
  const status = readStatus(pid);
  if (hasSignal(status('SigIgn'), signal)) return 'ignored';
  const isCaught = hasSignal(status('SigCgt'), signal);
  const name = readCommandName(pid);
  if (!SHELL_PATTERN.test(name)) {
    // Without a handler, MySQL blocks signals to receive them in a thread, and tini sleeps in sigtimedwait().
    const isAwaited = hasSignal(status('SigBlk'), signal) || readProcFile(pid, 'wchan').includes('sigtimedwait');
    return isCaught || isAwaited ? 'handled' : 'default';
  }
  const isAmbiguous = SHELL_WITH_OWN_HANDLERS.test(name) || hasSignal(status('SigCgt'), 'SIGILL');
  return isCaught && (!isAmbiguous || mayTrap(readScript(pid), signal)) ? 'handled' : 'default';
}
