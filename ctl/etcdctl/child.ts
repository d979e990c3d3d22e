/** Runs the user-supplied commands for watch, exec-watch and lock, with additional environment variables. */
import { type ChildProcess, spawn } from 'node:child_process';
import { textToBytes } from '../../lib/text/byte-text.ts';
import type { Context } from '../context/context.ts';
import { humanBytes } from '../output/text.ts';

export type Variables = Readonly<Record<string, string>>;

export interface Ended {
  /** Null if the process was terminated by a signal. */
  code: number | null;
  signal: NodeJS.Signals | null;
}

/** Strings may encode non-UTF-8 bytes (see input.ts). Rejects if the command cannot be started. */
export async function runCommand(context: Context, command: readonly string[], variables: Variables): Promise<Ended> {
  return ended(context, start(context, command, variables));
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
): Promise<Ended> {
  try {
    return await runCommand(context, command, variables);
  } catch (error) {
    if (!isUnfit(error)) throw error;
  }
  const { ETCD_WATCH_VALUE: _, ...others } = variables;
  context.warn(
    `ETCD_WATCH_VALUE cannot hold this value (${humanBytes(value.length)}); passing it to the\n` +
      'command on standard input',
  );
  return ended(context, start(context, command, others, value));
}

const isUnfit = (error: unknown): boolean =>
  ['E2BIG', 'ERR_INVALID_ARG_VALUE'].includes((error as NodeJS.ErrnoException).code ?? '');

function start({ io }: Context, command: readonly string[], variables: Variables, input?: Uint8Array): ChildProcess {
  const env = { ...io.env, ...variables };
  const exact = Object.entries(env).filter(([, value]) => value !== undefined && !isText(value));
  const [file, ...args] =
    exact.length > 0 || !command.every(isText)
      ? byShell(['env', ...exact.map(([name, value]) => `${name}=${value}`), ...command])
      : command;
  const child = spawn(file!, args, {
    stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    env,
    signal: io.signal,
  });
  // Ignore write errors, because the command may not read its input.
  child.stdin?.on('error', () => {}).end(input);
  child.stdout?.on('data', (chunk: Buffer) => io.stdout.write(chunk));
  child.stderr?.on('data', (chunk: Buffer) => io.stderr.write(chunk));
  return child;
}

const isText = (text: string): boolean => !/\p{Surrogate}/u.test(text);

/** Node.js can pass only UTF-8 to a child process, so a shell rebuilds the raw bytes from octal escapes. */
function byShell(words: readonly string[]): string[] {
  const octal = (text: string) =>
    Array.from(textToBytes(text), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
  // The trailing dot preserves trailing newlines, which $( ) would strip.
  const lines = words.map((word) => `w=$(printf '${octal(word)}.'); set -- "$@" "\${w%.}"`);
  return ['sh', '-c', `${lines.join('\n')}\nexec "$@"`];
}

function ended({ io }: Context, child: ChildProcess): Promise<Ended> {
  return new Promise((resolve, reject) => {
    // An interrupt kills the child, which is not an error.
    child.once('error', (error) => (io.signal.aborted ? resolve({ code: null, signal: null }) : reject(error)));
    child.once('close', (code, signal) => resolve({ code, signal }));
  });
}
