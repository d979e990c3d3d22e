/** Finds the nginx master and its workers, on this host or in a container. nginx shows their roles in process titles. */
import { readFile } from 'node:fs/promises';
import type { DockerEngine } from '../../../lib/docker/engine.ts';
import {
  hasSignal,
  listProcesses,
  type ProcessInfo,
  readArguments,
  readStatus,
} from '../../../lib/process/process-table.ts';

export const MASTER_TITLE = 'nginx: master process';
export const WORKER_TITLE = 'nginx: worker process';
export const RETIRING_WORKER_TITLE = 'nginx: worker process is shutting down';

export interface Master {
  readonly pid: number;
  readonly parent: number;
  /** The process title, which includes the command line. */
  readonly title: string;
  /** Whether the master is starting, reloading or about to reload. */
  readonly isBusy: boolean;
  /** Workers that accept connections. */
  readonly workers: readonly number[];
  /** Workers that are only draining their open connections. */
  readonly retiring: readonly number[];
  /** The number of voluntary context switches. Unavailable in a container. */
  readonly wakeups?: number;
}

export interface NginxProcesses {
  readonly master: Master | undefined;
  /** The PIDs of all processes that were searched for the master. */
  readonly pids: readonly number[];
}

interface TitledProcess {
  readonly pid: number;
  readonly parent: number;
  readonly title: string;
}

/**
 * The master blocks SIGHUP except while it sleeps in sigsuspend(), so its signal masks show whether it has work in
 * progress. `state` is as in ps(1).
 */
function isBusy(state: string, masks: readonly string[]): boolean {
  return !state.startsWith('S') || masks.some((mask) => hasSignal(mask, 'SIGHUP'));
}

/** A worker briefly has the master's title after the fork. */
function findMaster<T extends TitledProcess>(processes: readonly T[]): T | undefined {
  const titled = processes.filter(({ title }) => title.startsWith(MASTER_TITLE));
  return titled.find(({ parent }) => !titled.some(({ pid }) => pid === parent));
}

function describeMaster(
  { pid, parent, title }: TitledProcess,
  busy: boolean,
  processes: readonly TitledProcess[],
): Master {
  const listChildPids = (role: string): number[] =>
    processes.filter((each) => each.parent === pid && each.title === role).map((each) => each.pid);
  return {
    pid,
    parent,
    title,
    isBusy: busy,
    workers: listChildPids(WORKER_TITLE),
    retiring: listChildPids(RETIRING_WORKER_TITLE),
  };
}

/** `select` returns the processes that may be the master. */
function readLocalProcesses(select: (table: readonly ProcessInfo[]) => ProcessInfo[]): NginxProcesses {
  const table = listProcesses();
  if (table.length === 0) throw new Error('confirm_reload = "nginx" requires Linux with /proc; use probe_cmd instead');
  const withTitle = ({ pid, parent }: { pid: number; parent: number }): TitledProcess => ({
    pid,
    parent,
    title: readArguments(pid).join(' ').trim(),
  });
  const pids = table.map(({ pid }) => pid);
  const master = findMaster(select(table).map(withTitle));
  if (master === undefined) return { master, pids };
  const field = readStatus(master.pid);
  const busy = isBusy(field('State'), [field('SigBlk'), field('ShdPnd')]);
  // List processes again, because the master may have started workers and gone idle since the first listing.
  const children = listProcesses().filter(({ parent }) => parent === master.pid);
  const wakeups = Number(field('voluntary_ctxt_switches')) || 0;
  return { master: { ...describeMaster(master, busy, children.map(withTitle)), wakeups }, pids };
}

export async function readByPidFile(path: string): Promise<NginxProcesses> {
  // The file is missing while nginx is stopped.
  const masterPid = Number.parseInt(await readFile(path, 'utf8').catch(() => ''), 10);
  return readLocalProcesses((table) => table.filter(({ pid }) => pid === masterPid));
}

/** Searches the leader's group and its descendants, because a launcher such as tini starts a new group. */
export function readByProcessGroup(leader: number | undefined): NginxProcesses {
  return readLocalProcesses((table) => {
    const found = new Set(table.filter(({ group }) => group === leader));
    for (const { pid } of found) for (const candidate of table) if (candidate.parent === pid) found.add(candidate);
    return [...found];
  });
}

export async function readContainerProcesses(
  engine: DockerEngine,
  name: string,
  signal: AbortSignal,
): Promise<NginxProcesses> {
  const rows = await engine.top(name, ['pid', 'ppid', 'stat', 'blocked', 'pending', 'args'], signal);
  const processes = rows.map(([pid, parent, state = '', blocked = '', pending = '', title = '']) => ({
    pid: Number(pid),
    parent: Number(parent),
    title: title.trim(),
    busy: isBusy(state, [blocked, pending]),
  }));
  const master = findMaster(processes);
  return { master: master && describeMaster(master, master.busy, processes), pids: processes.map(({ pid }) => pid) };
}
