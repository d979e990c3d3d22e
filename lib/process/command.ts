/**
 * Runs one-shot commands, such as checks, reloads and probes, with a timeout and a limit on their output. The command's
 * process group is killed only on a timeout or cancellation, so a daemon that it starts survives.
 */
import type { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { withTimeout } from '../async/wait.ts';
import { attachLifeline } from './lifeline.ts';
import { type Command, describeExit, type Exit, ProcessGroup } from './process-group.ts';

export { type Command, formatCommand } from './process-group.ts';

/** Limit on the output kept for the log, in bytes. The rest is discarded. */
export const OUTPUT_BYTES_MAX = 16_384;
/** Default delay between SIGTERM and SIGKILL. */
const KILL_GRACE_MS = 1_000;

export interface CommandResult {
  ok: boolean;
  /** Human-readable result: `exit status 1`, `killed by SIGSEGV`, `timed out after 30 s`, `cannot start: ...`. */
  outcome: string;
  /** Standard output and standard error, in order of arrival. */
  output: string;
  /** Absent after a timeout or cancellation. */
  exit?: Exit;
}

export interface CommandOptions {
  readonly killGraceMs?: number;
  /** Replaces this process's environment. */
  readonly env?: NodeJS.ProcessEnv;
  /** Also waits for background processes that hold the command's output open. They then count toward the timeout. */
  readonly waitForOutput?: boolean;
  /** Kills the command if this process dies, because nothing would enforce the timeout. */
  readonly diesWithParent?: boolean;
}

/** Keeps reading after the command has exited, because a daemon may have inherited the pipes. */
function collectOutput(streams: readonly Readable[]): () => string {
  const chunks: Buffer[] = [];
  let size = 0;
  for (const stream of streams) {
    stream.on('data', (chunk: Buffer) => {
      if (size >= OUTPUT_BYTES_MAX) return;
      chunks.push(chunk.subarray(0, OUTPUT_BYTES_MAX - size));
      size += chunk.length;
    });
    stream.on('error', () => {});
  }
  return () => {
    for (const stream of streams) (stream as Socket).unref();
    return Buffer.concat(chunks).toString('utf8');
  };
}

async function waitForClose({ output, exited }: ProcessGroup): Promise<Exit> {
  await Promise.all(output.map((stream) => new Promise((resolve) => void stream.once('close', resolve))));
  return exited;
}

/** Runs a command until it exits, `timeoutMs` elapses or `signal` fires. Never rejects. */
export async function runCommand(
  command: Command,
  timeoutMs: number,
  signal?: AbortSignal,
  { killGraceMs = KILL_GRACE_MS, waitForOutput = false, diesWithParent = false, env }: CommandOptions = {},
): Promise<CommandResult> {
  if (signal?.aborted) return { ok: false, outcome: 'the command was canceled before it started', output: '' };
  const group = new ProcessGroup(command, { stdio: ['ignore', 'pipe', 'pipe'], env });
  if (diesWithParent && group.pid !== undefined) void group.exited.then(attachLifeline(group.pid));
  const readOutput = collectOutput(group.output);
  const ended = waitForOutput && group.pid !== undefined ? waitForClose(group) : group.exited;
  const exit = await withTimeout(ended, timeoutMs, signal);
  if (exit === undefined) {
    const outcome = signal?.aborted ? 'stopped' : `timed out after ${timeoutMs / 1_000} s`;
    // A process that hangs in the kernel, for example on NFS, cannot be killed. The timeout must still be reported.
    await withTimeout(group.terminate(killGraceMs), killGraceMs + KILL_GRACE_MS);
    return { ok: false, outcome, output: readOutput() };
  }
  group.release();
  // The exit can be reported before the pipes have been polled. Only the second immediate follows another poll phase.
  await setImmediate();
  await setImmediate();
  return { ok: exit.kind === 'exited' && exit.status === 0, outcome: describeExit(exit), output: readOutput(), exit };
}

/** Describes a failed command, including its output. */
export function describeCommandFailure(
  command: string,
  { outcome, output }: Pick<CommandResult, 'outcome' | 'output'>,
): string {
  const trimmedOutput = output.trim();
  return `${command}: ${outcome}${trimmedOutput === '' ? '' : `: ${trimmedOutput}`}`;
}
