/**
 * Reads a running shell's script to infer trap behavior that /proc does not expose: bash sleeps in the same system call
 * for `wait` as for a foreground command. These heuristics are frozen, and a script that defeats them needs a scope.
 */
import { closeSync, openSync, readSync, statSync } from 'node:fs';
import { constants } from 'node:os';
import { basename, resolve } from 'node:path';
import { readArguments } from './process-table.ts';
import { extractCode } from './shell-code.ts';

const SCRIPT_BYTES_MAX = 256 * 1024;
const TRAP_PATTERN = /\btrap\s+(?:--\s+)?('[^']*'|[^\s;]+)((?:[ \t]+\w+)+)/g;
/** An action that does nothing, or only logs. */
const INERT_ACTION = /^('?)(?::|true|(?:echo|printf|logger)\b(?:[^;&|>`(\n]|>&)*);?\1$/;
/** A loop around `wait` can forward the signal itself, after an inert trap has interrupted the wait. */
const RELOAD_COMMAND = /\bkill\s+-(?:s\s+)?(?:SIG)?(?:HUP|USR[12]|WINCH|1|10|12)\b|\s-s\s+reload\b/i;
/** A single `&` that is not part of a redirection. */
const BACKGROUND_JOB = /(?<![&<>|])&(?![&>])/;

/** The code of the command string or script file. Empty if it cannot be read. */
export function readScript(pid: number): string {
  return extractCode(readSource(pid));
}

/** Accepts the signal's name anywhere, because traps are often set in a loop or a function. */
export function mayTrap(script: string, name: NodeJS.Signals): boolean {
  return (
    new RegExp(`\\b(?:SIG|TRAP)?${name.slice(3)}\\b`, 'i').test(script) || listTrapActions(script, name).length > 0
  );
}

/**
 * Given a script that traps the signal, returns whether it runs its server in the background, where the trap can
 * control it.
 */
export function managesSignal(script: string, name: NodeJS.Signals): boolean {
  const actions = listTrapActions(script, name);
  // The trap is set in a form we cannot parse or a file we cannot read.
  if (actions.length === 0) return true;
  const hasEffect =
    !actions.every((action) => INERT_ACTION.test(action)) || RELOAD_COMMAND.test(script.replace(TRAP_PATTERN, ''));
  return hasEffect && BACKGROUND_JOB.test(script);
}

function listTrapActions(script: string, name: NodeJS.Signals): string[] {
  const spellings = [name, name.slice(3), String(constants.signals[name])];
  return [...script.matchAll(TRAP_PATTERN)].flatMap(([, action, signals]) =>
    signals!.split(/\s+/).some((signal) => spellings.includes(signal.toUpperCase())) ? action! : [],
  );
}

function readSource(pid: number): string {
  const [command = '', ...rest] = readArguments(pid);
  const args = basename(command) === 'busybox' ? rest.slice(1) : rest;
  // The arguments after the first operand belong to the script. The value of -o is not an operand.
  const operand = args.findIndex((arg, i) => !/^[-+]/.test(arg) && !/^[-+][a-z]*o$/i.test(args[i - 1] ?? ''));
  if (args.slice(0, operand).some((arg) => /^-[a-z]*c[a-z]*$/.test(arg))) return args[operand] ?? '';
  // Shells keep their script open: bash as descriptor 255, and the others as 10 or 11.
  const open = [255, 10, 11].map((descriptor) => `/proc/${pid}/fd/${descriptor}`);
  const named = operand === -1 ? [] : [resolve(`/proc/${pid}/cwd`, args[operand]!)];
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
