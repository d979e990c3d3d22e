/** Runs the user-supplied commands for watch, exec-watch and lock, with additional environment variables. */
import { type ChildProcess, spawn } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { omitToken } from '../../client/flags/token-variable.ts';
import type { Exit } from '../../lib/process/process-group.ts';
import { startProcessTree } from '../../lib/process/process-tree.ts';
import { textToBytes } from '../../lib/text/byte-text.ts';
import type { Context } from '../context/context.ts';
import { humanizeBytes } from '../output/text.ts';

export type Variables = Readonly<Record<string, string>>;

export interface ExitStatus {
  /** Null if the process was terminated by a signal. */
  code: number | null;
  signal: NodeJS.Signals | null;
}

/** Strings may encode non-UTF-8 bytes (see input.ts). Rejects if the command cannot be started. */
async function runCommand(context: Context, command: readonly string[], variables: Variables): Promise<ExitStatus> {
  return waitForExit(context, spawnChild(context, command, variables));
}

/**
 * Like `runCommand`, but for a key change. Environment variables are limited in length and cannot contain NUL bytes, so
 * a value that violates either limit is passed on standard input instead.
 */
export async function runForChange(
  context: Context,
  command: readonly string[],
  variables: Variables & { ETCD_WATCH_VALUE: string },
  value: Uint8Array,
): Promise<ExitStatus> {
  try {
    return await runCommand(context, command, variables);
  } catch (error) {
    if (!isEnvValueError(error)) throw error;
  }
  const { ETCD_WATCH_VALUE: _, ...others } = variables;
  context.warn(
    `ETCD_WATCH_VALUE cannot hold this value (${humanizeBytes(value.length)}); passing it to the\n` +
      'command on standard input',
  );
  return waitForExit(context, spawnChild(context, command, others, value));
}

const isEnvValueError = (error: unknown): boolean =>
  ['E2BIG', 'ERR_INVALID_ARG_VALUE'].includes((error as NodeJS.ErrnoException).code ?? '');

export interface StoppableCommand {
  /** Resolves once the command has exited and its output has ended. */
  readonly ended: Promise<Exit>;
  /** Sends SIGTERM to the command and its descendants, and SIGKILL after `graceMs`. Resolves once they are gone. */
  terminate(graceMs: number): Promise<void>;
  /** Leaves any remaining descendants running. */
  release(): void;
}

/** `marker` names one of the `variables` whose value is unique to this run. */
export function startCommand(
  context: Context,
  command: readonly string[],
  variables: Variables,
  marker: string,
): StoppableCommand {
  const { words, env } = buildInvocation(context, command, variables);
  const tree = startProcessTree(words, { stdio: ['ignore', 'pipe', 'pipe'], env }, `${marker}=${variables[marker]}`);
  const [stdout = null, stderr = null] = tree.output;
  relayOutput(stdout, context.io.stdout);
  relayOutput(stderr, context.io.stderr);
  const drained = Promise.allSettled(tree.output.map((stream) => finished(stream)));
  return {
    ended: tree.exited.then((exit) => (exit.kind === 'not started' ? exit : drained.then(() => exit))),
    terminate: (graceMs) => tree.terminate(graceMs),
    release: () => tree.release(),
  };
}

function buildInvocation(
  { io }: Context,
  command: readonly string[],
  variables: Variables,
): { words: readonly string[]; env: NodeJS.ProcessEnv } {
  const env = { ...omitToken(io.env), ...variables };
  const binaryVariables = Object.entries(env).filter(([, value]) => value !== undefined && !isText(value));
  const words =
    binaryVariables.length > 0 || !command.every(isText)
      ? wrapInShell(['env', ...binaryVariables.map(([name, value]) => `${name}=${value}`), ...command])
      : command;
  return { words, env };
}

function spawnChild(
  context: Context,
  command: readonly string[],
  variables: Variables,
  input?: Uint8Array,
): ChildProcess {
  const { io } = context;
  const {
    words: [file, ...args],
    env,
  } = buildInvocation(context, command, variables);
  const child = spawn(file!, args, {
    stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    env,
    signal: io.signal,
  });
  // Ignore write errors, because the command may not read its input.
  child.stdin?.on('error', () => {}).end(input);
  relayOutput(child.stdout, io.stdout);
  relayOutput(child.stderr, io.stderr);
  return child;
}

/** If our reader has exited, the command's pipe closes too, as if the command had inherited the stream. */
function relayOutput(from: Readable | null, to: Writable): void {
  from?.on('data', (chunk: Buffer) => to.write(chunk, (error) => error && from.destroy()));
}

const isText = (text: string): boolean => !/\p{Surrogate}/u.test(text);

/** Node.js can pass only UTF-8 to a child process, so a shell rebuilds the raw bytes from octal escapes. */
function wrapInShell(words: readonly string[]): string[] {
  const escapeOctal = (text: string) =>
    Array.from(textToBytes(text), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
  // The trailing dot preserves trailing newlines, which $( ) would strip.
  const lines = words.map((word) => `w=$(printf '${escapeOctal(word)}.'); set -- "$@" "\${w%.}"`);
  return ['sh', '-c', `${lines.join('\n')}\nexec "$@"`];
}

function waitForExit({ io }: Context, child: ChildProcess): Promise<ExitStatus> {
  return new Promise((resolve, reject) => {
    // An interrupt kills the child, which is not an error.
    child.once('error', (error) => (io.signal.aborted ? resolve({ code: null, signal: null }) : reject(error)));
    child.once('close', (code, signal) => resolve({ code, signal }));
  });
}
