/** Finds and measures the workers of an nginx or HAProxy on this host. */
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { listChildren, type ProcessInfo, readArguments, readStatus } from '../../../lib/process/process-table.ts';
import { findMaster, isHaproxy, queryWorker } from '../haproxy/worker.ts';
import { MASTER_TITLE, RETIRING_WORKER_TITLE, WORKER_TITLE } from '../nginx/processes.ts';
import type { OldWorker } from './budget.ts';

/** Linux reports start times in hundredths of a second. */
const CLOCK_TICK_MS = 10;
const PAGE_BYTES = 4_096;

export type ProxyLocation =
  { readonly kind: 'nginx'; readonly pidFile: string } | { readonly kind: 'haproxy'; readonly socket: string };

export interface Workers {
  readonly master: number;
  readonly current: readonly ProcessInfo[];
  /** These no longer accept connections. */
  readonly old: readonly ProcessInfo[];
}

/** Resolves with undefined if the proxy is not running, does not respond, or is in another PID namespace. */
export async function findWorkers(location: ProxyLocation): Promise<Workers | undefined> {
  return location.kind === 'nginx' ? findNginxWorkers(location.pidFile) : findHaproxyWorkers(location.socket);
}

function findNginxWorkers(pidFile: string): Workers | undefined {
  const readTitle = (pid: number): string => readArguments(pid).join(' ').trim();
  const master = Number.parseInt(readFileOrEmpty(pidFile), 10);
  if (!readTitle(master).startsWith(MASTER_TITLE)) return undefined;
  const byTitle = Map.groupBy(listChildren(master), ({ pid }) => readTitle(pid));
  return { master, current: byTitle.get(WORKER_TITLE) ?? [], old: byTitle.get(RETIRING_WORKER_TITLE) ?? [] };
}

/** A worker that is younger than the one behind the socket is still loading. */
async function findHaproxyWorkers(socket: string): Promise<Workers | undefined> {
  const worker = await queryWorker(socket);
  const master = worker && findMaster(worker);
  if (master === undefined) return undefined;
  const children = listChildren(master).filter(({ pid }) => isHaproxy(pid));
  const current = children.find(({ pid }) => pid === worker?.pid);
  if (current === undefined) return undefined;
  return { master, current: [current], old: children.filter(({ startTime }) => startTime < current.startTime) };
}

/** A process takes a page fault for each page that it stops sharing with its parent. */
export function measureWorker(worker: ProcessInfo): Pick<OldWorker, 'startMs' | 'bytes' | 'writtenBytes'> {
  const field = readStatus(worker.pid);
  return {
    startMs: worker.startTime * CLOCK_TICK_MS,
    bytes: (Number(field('RssAnon')) + Number(field('VmSwap'))) * 1_024,
    writtenBytes: worker.minorFaults * PAGE_BYTES,
  };
}
