/** Runs agents and the tools they are compared with as child processes that do not outlive the benchmark. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

/** This build's compiled `roster` entry point. */
export const ROSTER_MAIN = fileURLToPath(new URL('../../server/main.js', import.meta.url));

const runningProcesses = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of runningProcesses) child.kill('SIGKILL');
});

export interface Program {
  readonly pid: number;
  stop(): Promise<void>;
}

export interface ProgramOptions {
  /** Data to write to stdin. */
  readonly input?: string;
  /** Environment variables to add to the inherited environment. */
  readonly env?: Readonly<Record<string, string>>;
  /** Discards stderr, for programs that have no error-only log level. */
  readonly quiet?: boolean;
}

/** Rejects if the executable is not found. */
export async function startProgram(
  program: string,
  args: readonly string[],
  { input = '', env, quiet = false }: ProgramOptions = {},
): Promise<Program> {
  const child = spawn(program, args, {
    stdio: ['pipe', 'ignore', quiet ? 'ignore' : 'inherit'],
    env: { ...process.env, ...env },
  });
  await once(child, 'spawn');
  runningProcesses.add(child);
  const exited = once(child, 'exit').then(() => runningProcesses.delete(child));
  child.stdin!.end(input);
  return {
    pid: child.pid!,
    async stop() {
      // consul-template ignores SIGTERM.
      child.kill('SIGINT');
      await exited;
    },
  };
}

/** Starts a `roster` subcommand. */
export function startRoster(args: readonly string[], options?: ProgramOptions): Promise<Program> {
  return startProgram(process.execPath, [...readProfilingFlags(), ROSTER_MAIN, ...args], options);
}

/** Set `ROSTER_BENCH_NODE_FLAGS="--cpu-prof"` to profile the Roster processes. */
export function readProfilingFlags(): string[] {
  return (process.env.ROSTER_BENCH_NODE_FLAGS ?? '').split(' ').filter((flag) => flag !== '');
}
