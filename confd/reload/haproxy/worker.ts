/** Identifies the HAProxy worker behind a runtime socket and detects whether a reload is about to replace it. */
import { sleep } from '../../../lib/async/wait.ts';
import {
  hasSignal,
  listProcesses,
  readArguments,
  readProcess,
  readStatus,
} from '../../../lib/process/process-table.ts';
import { POLL_MS } from '../observe/observation.ts';
import { HaproxySession } from './session.ts';

export interface Worker {
  readonly pid: number;
  /** May exclude the time that the worker spent loading its files. */
  readonly uptimeMs: number;
  /** When the worker started loading its files, in epoch milliseconds. On older HAProxy versions, the latest possible time. */
  readonly startMs: number;
}

export async function readWorker(session: HaproxySession): Promise<Worker | undefined> {
  const [response = ''] = await session.run(['show info float']);
  const field = (name: string): number => Number(new RegExp(`^${name}: ([\\d.]+)$`, 'm').exec(response)?.[1]);
  const [pid, uptimeMs] = [field('Pid'), field('Uptime_sec') * 1_000];
  if (Number.isNaN(pid + uptimeMs)) return undefined;
  // Older versions count the seconds that have begun, so a worker can report one second right after its start.
  return { pid, uptimeMs, startMs: field('Start_time_sec') * 1_000 || Date.now() - Math.max(0, uptimeMs - 1_000) };
}

/** Resolves with undefined if no worker responds, as can happen during a reload. */
export async function queryWorker(socketPath: string): Promise<Worker | undefined> {
  const session = new HaproxySession(socketPath);
  try {
    await session.open();
    return await readWorker(session);
  } catch {
    return undefined;
  } finally {
    session.close();
  }
}

/** Also compares uptime, because a restarted container reuses its PIDs. */
export function isSameWorker(earlier: Worker | undefined, later: Worker | undefined): boolean {
  if (earlier === undefined || later === undefined) return earlier === later;
  return earlier.pid === later.pid && earlier.uptimeMs <= later.uptimeMs;
}

/**
 * Waits for any reload in progress, which may have read the previous files and causes the master to drop reload
 * signals. Resolves with the surviving worker, if any. Cannot detect a reload in another PID namespace.
 */
export async function waitForWorker(socketPath: string, timeoutMs: number): Promise<Worker | undefined> {
  const endMs = performance.now() + timeoutMs;
  do {
    const worker = await queryWorker(socketPath);
    const isBusy = worker !== undefined && isReloading(worker);
    // Query again, because a reload may have finished since the first response.
    if (!isBusy && isSameWorker(worker, await queryWorker(socketPath))) return worker;
    await sleep(POLL_MS);
  } while (performance.now() < endMs);
  throw new Error(`HAProxy was still busy with another reload after ${timeoutMs / 1_000} s`);
}

/** Returns undefined if HAProxy runs without a master, or in another PID namespace. */
export function findMaster(worker: Worker): number | undefined {
  const parent = readProcess(worker.pid)?.parent;
  return parent !== undefined && isHaproxy(parent) ? parent : undefined;
}

export function isHaproxy(pid: number): boolean {
  return readStatus(pid)('Name').startsWith('haproxy');
}

function isReloading(worker: Worker): boolean {
  const master = findMaster(worker);
  return (master !== undefined && isMasterBusy(master)) || hasSuccessor(worker, master);
}

/** An idle master sleeps and catches SIGUSR2. It blocks the signal while it loads, and then ignores it for a moment. */
function isMasterBusy(master: number): boolean {
  const field = readStatus(master);
  return field('State') !== 'S' || ['ShdPnd', 'SigBlk', 'SigIgn'].some((mask) => hasSignal(field(mask), 'SIGUSR2'));
}

/** A new HAProxy process, whether started by a master or a script, lists the PIDs that it replaces after -sf or -st. */
function hasSuccessor(worker: Worker, master: number | undefined): boolean {
  const own = readProcess(worker.pid);
  if (own === undefined || !isHaproxy(own.pid)) return false;
  return listProcesses().some(({ pid, startTime }) => {
    if (startTime < own.startTime || pid === master) return false;
    const replaced = / -s[ft]((?: \d+)+)/.exec(readArguments(pid).join(' '))?.[1]?.trim().split(' ') ?? [];
    return (
      replaced.map(Number).some((replacedPid) => replacedPid === own.pid || replacedPid === master) && isHaproxy(pid)
    );
  });
}
