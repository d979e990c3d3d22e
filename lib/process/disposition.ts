/** Finds out what a signal would do to a running process. */
import { closeSync, openSync, readSync, statSync } from 'node:fs';
import { constants } from 'node:os';
import { basename, resolve } from 'node:path';
import { hasSignal, readArguments, readStatus } from './process-table.ts';

export type Disposition = 'handled' | 'ignored' | 'default';

const SHELL = /^-?(?:r?ba|da|a|hu|po|ya|z|[lmo]?k|pdk)?sh[-\d.]*$/;
/** These install handlers for signals that the script has not trapped. So does bash if there is an EXIT trap. */
const SHELL_WITH_OWN_HANDLERS = /[zk]sh/;
const SCRIPT_BYTES_MAX = 256 * 1024;

/** Uses the first argument, because the process name of a script is the script's own. */
function readShellName(pid: number): string | undefined {
  const [file = '', applet = ''] = readArguments(pid);
  const name = basename(file) === 'busybox' ? applet : basename(file);
  return SHELL.test(name) ? name : undefined;
}

export function isShell(pid: number): boolean {
  return readShellName(pid) !== undefined;
}

/** A shell handles a signal only if its script traps it. */
export function readDisposition(pid: number, name: NodeJS.Signals): Disposition {
  const status = readStatus(pid);
  if (hasSignal(status('SigIgn'), name)) return 'ignored';
  if (!hasSignal(status('SigCgt'), name)) return 'default';
  const shell = readShellName(pid);
  const isAmbiguous =
    shell !== undefined && (SHELL_WITH_OWN_HANDLERS.test(shell) || hasSignal(status('SigCgt'), 'SIGILL'));
  return isAmbiguous && !mentionsSignal(readScript(pid), name) ? 'default' : 'handled';
}

/** Accepts the name anywhere outside comments, because traps are often set in a loop or a function. */
function mentionsSignal(script: string, name: NodeJS.Signals): boolean {
  const code = script.replace(/(?:^|\s)#.*$/gm, '');
  const byName = `\\b(?:SIG|TRAP)?${name.slice(3)}\\b`;
  const byNumber = `\\btrap\\s+(?:'[^']*'|"[^"]*"|\\S+)(?:[ \\t]+\\w+)*?[ \\t]+${constants.signals[name]}\\b`;
  return new RegExp(`${byName}|${byNumber}`, 'i').test(code);
}

/** The command string or script file of a shell. */
function readScript(pid: number): string {
  const args = readArguments(pid).slice(1);
  if (args.some((arg) => /^-[a-z]*c[a-z]*$/.test(arg))) return args.join('\n');
  // Shells keep their script open: bash as descriptor 255, and the others as 10 or 11.
  const open = [255, 10, 11].map((descriptor) => `/proc/${pid}/fd/${descriptor}`);
  const named = args.filter((arg) => !/^[-+]/.test(arg)).map((arg) => resolve(`/proc/${pid}/cwd`, arg));
  for (const path of [...open, ...named]) {
    const text = readRegularFile(path);
    if (text !== '') return text;
  }
  return '';
}

function readRegularFile(path: string): string {
  try {
    if (!statSync(path).isFile()) return '';
    const descriptor = openSync(path, 'r');
    try {
      const buffer = Buffer.alloc(SCRIPT_BYTES_MAX);
      return buffer.toString('utf8', 0, readSync(descriptor, buffer));
    } finally {
      closeSync(descriptor);
    }
  } catch {
    return '';
  }
}
