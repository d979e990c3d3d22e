/**
 * Runs check and reload commands: a string through `/bin/sh -c`, a list without a shell. Each command has its own
 * process group, a timeout and a limit on its output.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { messageOf } from '../host/log.ts';
import { killGroup, noteEnded, noteStarted } from './process-groups.ts';

export type Command = string | readonly string[];

/** Limit on the output kept for the log, in bytes. The rest is discarded. */
export const OUTPUT_BYTES_MAX = 16_384;
/** Delay between SIGTERM and SIGKILL for a stopped command. */
export const KILL_GRACE_MS = 1_000;

export interface CommandResult {
  ok: boolean;
  /** The result in words: `exit status 1`, `killed by SIGSEGV`, `timed out after 30 s`, `cannot start: ...`. */
  outcome: string;
  /** Standard output and standard error, in order of arrival. */
  output: string;
}

/** Formats a command as one line for the log. */
export function commandText(command: Command): string {
  return typeof command === 'string'
    ? command
    : command.map((part) => (/^[\w@%+=:,./-]+$/.test(part) ? part : JSON.stringify(part))).join(' ');
}

/**
 * Collects output up to the limit. The pipes stay open after the command has ended, because a daemon may have inherited
 * them.
 */
function collectOutput(child: ChildProcess): () => string {
  const chunks: Buffer[] = [];
  let size = 0;
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on('data', (chunk: Buffer) => {
      if (size >= OUTPUT_BYTES_MAX) return;
      chunks.push(chunk.subarray(0, OUTPUT_BYTES_MAX - size));
      size += chunk.length;
    });
    stream?.on('error', () => {});
  }
  return () => {
    for (const stream of [child.stdout, child.stderr]) (stream as { unref?: () => void } | null)?.unref?.();
    return Buffer.concat(chunks).toString('utf8');
  };
}

/**
 * Runs a command until it ends; never rejects. After `timeoutMs`, or when `signal` fires, its whole process group
 * receives SIGTERM and then SIGKILL.
 */
export function runCommand(command: Command, timeoutMs: number, signal?: AbortSignal): Promise<CommandResult> {
  if (signal?.aborted)
    return Promise.resolve({ ok: false, outcome: 'the command was canceled before it started', output: '' });
  const [program = '', ...args] = typeof command === 'string' ? ['/bin/sh', '-c', command] : command;
  return new Promise((resolve) => {
    let child: ChildProcess;
    try {
      child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], detached: true });
    } catch (error) {
      resolve({ ok: false, outcome: `cannot start: ${messageOf(error)}`, output: '' });
      return;
    }
    if (child.pid !== undefined) noteStarted(child);
    const output = collectOutput(child);
    let stopped: string | undefined;
    let killTimer: NodeJS.Timeout | undefined;
    const stop = (why: string) => {
      if (stopped !== undefined) return;
      stopped = why;
      killGroup(child, 'SIGTERM');
      killTimer = setTimeout(() => killGroup(child, 'SIGKILL'), KILL_GRACE_MS);
    };
    const timer = setTimeout(() => stop(`timed out after ${timeoutMs / 1_000} s`), timeoutMs);
    const onAbort = () => stop('stopped');
    signal?.addEventListener('abort', onAbort);
    const finish = (ok: boolean, outcome: string) => {
      noteEnded(child);
      clearTimeout(timer);
      clearTimeout(killTimer);
      signal?.removeEventListener('abort', onAbort);
      // Kill processes that the stopped command has left in its group.
      if (stopped !== undefined && child.pid !== undefined) killGroup(child, 'SIGKILL');
      // Wait for one turn, so that output already in the pipe is included.
      setImmediate(() => resolve({ ok, outcome, output: output() }));
    };
    child.once('error', (error) => finish(false, `cannot start: ${error.message}`));
    child.once('exit', (code, killedBy) => {
      const how = killedBy === null ? `exit status ${code}` : `killed by ${killedBy}`;
      finish(stopped === undefined && code === 0, stopped ?? how);
    });
  });
}

/** Describes a failed command, including its output. */
export function failureText(command: string, { outcome, output }: Pick<CommandResult, 'outcome' | 'output'>): string {
  const said = output.trim();
  return `${command}: ${outcome}${said === '' ? '' : `: ${said}`}`;
}
