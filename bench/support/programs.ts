/** Runs agents and the tools they are compared with as child processes that do not outlive the benchmark. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Returns the compiled entry point of `roster` or `rosterctl` in a built checkout, by default this one. */
export function resolveEntryPoint(program: 'server' | 'ctl', checkout?: string): string {
  if (checkout !== undefined) return resolve(checkout, 'dist', program, 'main.js');
  return fileURLToPath(new URL(`../../${program}/main.js`, import.meta.url));
}

export const ROSTER_MAIN = resolveEntryPoint('server');

const runningProcesses = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of runningProcesses) child.kill('SIGKILL');
});

export interface RunningProgram {
  readonly pid: number;
  stop(): Promise<void>;
}

export interface StartProgramOptions {
  /** Data to write to stdin. */
  readonly input?: string;
  /** Environment variables to add to the inherited environment. */
  readonly env?: Readonly<Record<string, string>>;
  /** Discards stderr, for programs that have no error-only log level. */
  readonly quiet?: boolean;
  /** A file descriptor that receives stderr. Overrides `quiet`. */
  readonly stderrFd?: number | undefined;
}

/** Rejects if the executable is not found. */
export async function startProgram(
  program: string,
  args: readonly string[],
  { input = '', env, quiet = false, stderrFd }: StartProgramOptions = {},
): Promise<RunningProgram> {
  const child = spawn(program, args, {
    stdio: ['pipe', 'ignore', stderrFd ?? (quiet ? 'ignore' : 'inherit')],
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

export interface RosterOptions extends StartProgramOptions {
  /** The built checkout to run instead of this one. */
  readonly checkout?: string | undefined;
}

/** Starts a `roster` subcommand. */
export function startRoster(args: readonly string[], options?: RosterOptions): Promise<RunningProgram> {
  const main = resolveEntryPoint('server', options?.checkout);
  return startProgram(process.execPath, [...readProfilingFlags(), main, ...args], options);
}

/** Set `ROSTER_BENCH_NODE_FLAGS="--cpu-prof"` to profile the Roster processes. */
export function readProfilingFlags(): string[] {
  return (process.env.ROSTER_BENCH_NODE_FLAGS ?? '').split(' ').filter((flag) => flag !== '');
}
