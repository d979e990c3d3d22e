/**
 * Reaps orphaned processes, such as daemons started by a reload, when Roster is PID 1 in a container. Node.js reaps
 * only its own children, so this module calls libc's waitpid through koffi.
 */
import type { Logger } from '../log/log.ts';
import { listProcesses } from './process-table.ts';

/** Delay before a zombie counts as an orphan. Node.js reaps its own children much sooner. */
const SETTLE_MS = 50;
const WNOHANG = 1;
const PR_SET_CHILD_SUBREAPER = 36;

function listZombieChildren(): number[] {
  return listProcesses().flatMap(({ pid, parent, isZombie }) => (isZombie && parent === process.pid ? pid : []));
}

/**
 * Starts reaping orphans if this process is PID 1. With `adopt`, a process with any other PID becomes the subreaper for
 * its orphaned descendants. Returns a function that stops reaping.
 */
export async function startOrphanReaper(log: Logger, { adopt = false } = {}): Promise<() => void> {
  const isInit = process.pid === 1;
  if (!isInit && !adopt) return () => {};
  const koffi = await import('koffi').catch(() => undefined);
  if (koffi === undefined) {
    if (isInit)
      log.warn({}, 'cannot reap orphaned processes; run the container with --init or install the koffi package');
    return () => {};
  }
  const libc = koffi.load(null);
  if (!isInit) libc.func('int prctl(int option, unsigned long value)')(PR_SET_CHILD_SUBREAPER, 1);
  const wait = libc.func('int waitpid(int pid, void *status, int options)') as (
    pid: number,
    status: null,
    options: number,
  ) => number;
  let seen = new Set<number>();
  let timer: NodeJS.Timeout | undefined;
  const reap = (): void => {
    timer = undefined;
    const zombies = listZombieChildren();
    for (const pid of zombies) if (seen.has(pid)) wait(pid, null, WNOHANG);
    seen = new Set(zombies.filter((pid) => !seen.has(pid)));
    if (seen.size > 0) reapSoon();
  };
  const reapSoon = (): void => {
    timer ??= setTimeout(reap, SETTLE_MS).unref();
  };
  process.on('SIGCHLD', reapSoon);
  reapSoon();
  return () => {
    process.off('SIGCHLD', reapSoon);
    clearTimeout(timer);
  };
}
