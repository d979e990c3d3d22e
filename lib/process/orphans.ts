/**
 * Reaps orphaned processes if Roster is process 1 of a container, for example daemons started by a reload.
 * Node.js reaps only its own children, so this module calls libc's waitpid through koffi.
 */
import { readdir, readFile } from 'node:fs/promises';
import type { Logger } from '../host/log.ts';

/** Pause before a zombie counts as an orphan. Node.js reaps its own children much sooner. */
const SETTLE_MS = 50;
const WNOHANG = 1;

/** Returns the zombie children of this process. */
async function zombies(): Promise<number[]> {
  const found: number[] = [];
  for (const name of await readdir('/proc')) {
    if (!/^\d+$/.test(name)) continue;
    const stat = await readFile(`/proc/${name}/stat`, 'utf8').catch(() => '');
    // The name of the program, in parentheses, may contain any character.
    const [state, parent] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (state === 'Z' && Number(parent) === process.pid) found.push(Number(name));
  }
  return found;
}

/** Starts to reap orphans if this is process 1. Returns a function that stops it. */
export async function collectOrphans(log: Logger): Promise<() => void> {
  if (process.pid !== 1) return () => {};
  const koffi = await import('koffi').catch(() => undefined);
  if (koffi === undefined) {
    log.warn({}, 'cannot reap orphaned processes; run the container with --init or install the koffi package');
    return () => {};
  }
  const wait = koffi.load(null).func('int waitpid(int pid, void *status, int options)') as (
    pid: number,
    status: null,
    options: number,
  ) => number;
  let seen = new Set<number>();
  let timer: NodeJS.Timeout | undefined;
  const look = async () => {
    timer = undefined;
    const now = await zombies().catch(() => []);
    for (const pid of now) if (seen.has(pid)) wait(pid, null, WNOHANG);
    seen = new Set(now.filter((pid) => !seen.has(pid)));
    if (seen.size > 0) lookSoon();
  };
  const lookSoon = (): void => {
    timer ??= setTimeout(() => void look(), SETTLE_MS).unref();
  };
  process.on('SIGCHLD', lookSoon);
  lookSoon();
  return () => {
    process.off('SIGCHLD', lookSoon);
    clearTimeout(timer);
  };
}
