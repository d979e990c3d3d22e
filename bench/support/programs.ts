/** Agents and their peers, as child processes that do not outlive the benchmark. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

/** The compiled `roster` of this build. */
export const ROSTER_MAIN = fileURLToPath(new URL('../../server/main.js', import.meta.url));

const running = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export interface Program {
  readonly pid: number;
  stop(): Promise<void>;
}

export interface ProgramOptions {
  /** Its standard input. */
  readonly input?: string;
  /** Variables in addition to those of this process. */
  readonly env?: Readonly<Record<string, string>>;
  /** Discards the log of a program that has no level for errors only. */
  readonly quiet?: boolean;
}

/** Rejects if there is no such program. */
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
  running.add(child);
  const ended = once(child, 'exit').then(() => running.delete(child));
  child.stdin!.end(input);
  return {
    pid: child.pid!,
    async stop() {
      // consul-template ignores SIGTERM.
      child.kill('SIGINT');
      await ended;
    },
  };
}

/** Starts a command of `roster`. */
export function startRoster(args: readonly string[], options?: ProgramOptions): Promise<Program> {
  return startProgram(process.execPath, [...profilingFlags(), ROSTER_MAIN, ...args], options);
}

/** `ROSTER_BENCH_NODE_FLAGS="--cpu-prof"` profiles Roster's programs. */
export function profilingFlags(): string[] {
  return (process.env.ROSTER_BENCH_NODE_FLAGS ?? '').split(' ').filter((flag) => flag !== '');
}
