/** Watches the workers that reloads leave behind, and stops those that budget.ts selects. */
import { ScheduledTask } from '../../../lib/async/scheduled-task.ts';
import { readMemoryLimit } from '../../../lib/host/memory-limit.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { isRunning, type ProcessInfo } from '../../../lib/process/process-table.ts';
import { BUDGET_SHARE, type GenerationStop, groupGenerations, type OldWorker, planStops, sumBytes } from './budget.ts';
import { findWorkers, measureWorker, type ProxyLocation, type Workers } from './processes.ts';

const TICK_MS = 1_000;
/** How long a worker may take to exit after SIGTERM. */
export const KILL_AFTER_MS = 10_000;

const STOP_MESSAGES = {
  timeout: 'closing the connections of old proxy workers, which have reached --proxy-old-worker-timeout',
  memory: 'closing the connections of the oldest proxy workers, because old workers exceed their memory budget',
} as const;

export interface KeptProxy {
  readonly location: ProxyLocation;
  readonly oldWorkerTimeoutMs: number;
  /** The longest timeout that a route sets. Undefined while the routes are unknown. */
  readonly routeTimeoutMs: number | undefined;
}

export interface KeeperSource {
  readonly keptProxies: readonly KeptProxy[];
  /** Called after each check. See `isOverloaded` in budget.ts. */
  setOverloaded(isOverloaded: boolean): void;
}

export interface OldWorkerUsage {
  readonly count: number;
  readonly bytes: number;
  readonly budgetBytes: number;
}

interface WorkerRecord {
  readonly process: ProcessInfo;
  routeTimeoutMs?: number | undefined;
  /** When it was first seen as an old worker, which is never before its reload. */
  retiredMs?: number | undefined;
  stoppedMs?: number;
  isKilled?: boolean;
}

type Candidate = OldWorker & { readonly record: WorkerRecord };

export class OldWorkerKeeper {
  /** The number of workers that have been stopped. */
  readonly stops = { timeout: 0, memory: 0 };
  readonly #now: () => number;
  readonly #readLimit: (pid: number) => number;
  readonly #task = new ScheduledTask(() => this.#tick(), { unref: true });
  /** One per running worker, keyed by PID and start time, because PIDs are reused. */
  readonly #records = new Map<string, WorkerRecord>();
  #session: { readonly source: KeeperSource; readonly log: Logger } | undefined;
  #usage: OldWorkerUsage | undefined;
  #wasOverloaded = false;

  constructor(now = (): number => performance.now(), readLimit: (pid: number) => number = readMemoryLimit) {
    this.#now = now;
    this.#readLimit = readLimit;
  }

  /** Undefined unless the last check found a proxy. */
  get usage(): OldWorkerUsage | undefined {
    return this.#usage;
  }

  /** Replaces the source, and keeps what is known about the workers. */
  watch(source: KeeperSource, log: Logger): void {
    this.#session = { source, log };
    this.#task.runIn(TICK_MS);
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  async #tick(): Promise<void> {
    await this.check();
    this.#task.runIn(TICK_MS);
  }

  /** Runs once per tick. Never rejects. */
  async check(): Promise<void> {
    if (this.#session === undefined) return;
    const { source, log } = this.#session;
    const found = new Map<number, Candidate[]>();
    for (const proxy of source.keptProxies) {
      const workers = await findWorkers(proxy.location);
      if (workers !== undefined) found.set(workers.master, this.#observe(workers, proxy));
    }
    for (const [key, { process }] of this.#records) if (!isRunning(process)) this.#records.delete(key);
    const old = [...found.values()].flat();
    const budgetBytes = Math.floor(BUDGET_SHARE * Math.min(...found.keys().map((pid) => this.#readLimit(pid))));
    this.#usage =
      found.size === 0 ? undefined : { count: old.length, bytes: sumBytes(groupGenerations(old)), budgetBytes };
    const remaining = old.filter(({ record }) => record.stoppedMs === undefined);
    const { stops, isOverloaded } = planStops(remaining, budgetBytes);
    for (const stop of stops) this.#stop(stop, log);
    this.#killOverdue(log);
    // HAProxy may not respond during a reload, which says nothing about its workers.
    if (found.size === 0 && this.#records.size > 0) return;
    if (isOverloaded && !this.#wasOverloaded)
      log.warn(
        { ...this.#usage },
        'recent reloads have used up the memory for old proxy workers; delaying new instances',
      );
    this.#wasOverloaded = isOverloaded;
    source.setOverloaded(isOverloaded);
  }

  /** Returns the old workers. */
  #observe({ current, old }: Workers, { routeTimeoutMs, oldWorkerTimeoutMs }: KeptProxy): Candidate[] {
    const nowMs = this.#now();
    for (const process of current) {
      const record = this.#getRecord(process);
      record.retiredMs = undefined;
      // The routes change before the reload, so the latest ones are not necessarily this worker's.
      if (routeTimeoutMs !== undefined) record.routeTimeoutMs = Math.max(record.routeTimeoutMs ?? 0, routeTimeoutMs);
    }
    return old.map((process) => {
      const record = this.#getRecord(process);
      record.retiredMs ??= nowMs;
      record.routeTimeoutMs ??= routeTimeoutMs;
      const graceMs = record.routeTimeoutMs ?? Number.POSITIVE_INFINITY;
      return {
        ...measureWorker(process),
        ageMs: nowMs - record.retiredMs,
        graceMs,
        ageMsMax: oldWorkerTimeoutMs,
        record,
      };
    });
  }

  #getRecord(process: ProcessInfo): WorkerRecord {
    const key = `${process.pid} ${process.startTime}`;
    const record = this.#records.get(key) ?? { process };
    this.#records.set(key, record);
    return record;
  }

  #stop({ workers, bytes, reason }: GenerationStop<Candidate>, log: Logger): void {
    const pids = workers.map(({ record }) => record.process.pid);
    const ageSeconds = Math.round(workers[0]!.ageMs / 1_000);
    log.warn({ pids, ageSeconds, bytes, budgetBytes: this.#usage?.budgetBytes }, STOP_MESSAGES[reason]);
    for (const { record } of workers) {
      record.stoppedMs = this.#now();
      if (signalWorker(record.process, 'SIGTERM', log)) this.stops[reason]++;
    }
  }

  #killOverdue(log: Logger): void {
    for (const record of this.#records.values()) {
      if (record.isKilled || record.stoppedMs === undefined || this.#now() - record.stoppedMs < KILL_AFTER_MS) continue;
      record.isKilled = true;
      signalWorker(record.process, 'SIGKILL', log);
    }
  }
}

function signalWorker(worker: ProcessInfo, signal: NodeJS.Signals, log: Logger): boolean {
  try {
    return isRunning(worker) && process.kill(worker.pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
    const message = 'cannot stop an old proxy worker; run the renderer as the same user, or with CAP_KILL';
    log.error({ pid: worker.pid, reason: toErrorMessage(error) }, message);
    return false;
  }
}
