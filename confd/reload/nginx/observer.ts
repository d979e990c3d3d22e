/**
 * Confirms an nginx reload by inspecting its processes. A master that accepts a configuration starts new workers and
 * then retires all the old ones. A master that rejects it logs the reason and keeps its workers.
 */
import { sleep } from '../../../lib/async/wait.ts';
import type { CommandResult } from '../../../lib/process/command.ts';
import type { LogTail } from '../observe/log-tail.ts';
import { CONFIRMED, LoggedErrors, type Observation, POLL_MS } from '../observe/observation.ts';
import type { Master, NginxProcesses } from './processes.ts';

/** A master that stays idle for this long after receiving a reload is considered to have rejected it. */
export const IDLE_MS_MAX = 3_000;

/** Access to an nginx instance, wherever it runs. */
export interface NginxTarget {
  /** Location text that completes the message "no nginx master process ...". */
  readonly place: string;
  read(): Promise<NginxProcesses>;
  tailLog(master: Master): Promise<LogTail>;
  /** Whether the reload action signals the master directly. A command or wrapper may forward the reload much later. */
  signalsMaster(master: Master, pids: readonly number[]): boolean;
  /** Whether the process that starts nginx is running. Known only for `exec_cmd`. */
  isAlive?(): boolean;
}

/** Rejects if the processes cannot be read. */
export async function observeNginx(target: NginxTarget, timeoutMs: number): Promise<Observation> {
  const { master, pids } = await waitUntilIdle(target, timeoutMs);
  const tracker = master && new WorkerTracker(master, await target.tailLog(master));
  const errors = tracker?.errors ?? new LoggedErrors();
  const isSignaled = master !== undefined && target.signalsMaster(master, pids);
  return async (sent) => {
    if (!sent.ok) return sent;
    const endMs = performance.now() + timeoutMs;
    let activeMs = performance.now();
    let current: Master | undefined;
    for (; performance.now() < endMs; await sleep(POLL_MS)) {
      current = (await target.read()).master;
      if (target.isAlive?.() === false) return errors.toFailure('nginx exited; see its output');
      if (current === undefined) continue;
      const result = current.pid === master?.pid ? await tracker?.evaluate(current) : evaluateNewMaster(current, pids);
      if (result !== undefined) return result;
      const isReceived = current.pid === master?.pid && (isSignaled || tracker?.hasReacted);
      if (!isReceived || current.isBusy || tracker?.isRetiring(current)) activeMs = performance.now();
      else if (performance.now() - activeMs >= IDLE_MS_MAX) {
        return errors.toFailure('nginx rejected or did not receive the reload; see its error log');
      }
    }
    if (current === undefined) return errors.toFailure(`found no nginx master process ${target.place}`);
    return errors.toFailure(`nginx did not complete the reload within ${timeoutMs / 1_000} s; see its error log`);
  };
}

/**
 * Waits for any startup or reload in progress, which may have read the previous files, so its workers would prove
 * nothing.
 */
async function waitUntilIdle(target: NginxTarget, timeoutMs: number): Promise<NginxProcesses> {
  for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; await sleep(POLL_MS)) {
    const processes = await target.read();
    if (!processes.master?.isBusy) return processes;
  }
  throw new Error(`nginx was still busy with an earlier reload after ${timeoutMs / 1_000} s`);
}

/** `earlier` lists the PIDs that existed before the reload action. */
function evaluateNewMaster({ pid, isBusy, workers }: Master, earlier: readonly number[]): CommandResult | undefined {
  if (isBusy || workers.length === 0) return undefined;
  if (!earlier.includes(pid)) return CONFIRMED;
  return { ok: false, outcome: 'nginx was still starting and may have read the previous files', output: '' };
}

/** Tracks one master's workers through a reload. */
class WorkerTracker {
  readonly errors = new LoggedErrors();
  readonly #previousWorkerPids: readonly number[];
  readonly #log: LogTail;
  /**
   * Whether a new worker was seen alongside all the previous workers, which rules out that it replaced a crashed one.
   */
  #hasOverlapped = false;
  #hasCrashed = false;
  #isRejected = false;
  #wasBusy = false;
  #hasReacted = false;
  /** The master's state when it last reaped a retired worker, or before the reload if it has not. */
  #baseline: Master;

  constructor(master: Master, log: LogTail) {
    this.#previousWorkerPids = master.workers;
    this.#baseline = master;
    this.#log = log;
  }

  /** Whether the master has been seen processing a reload or has logged an error. */
  get hasReacted(): boolean {
    return this.#hasReacted;
  }

  /** Whether new workers are running while old workers are still accepting connections. */
  isRetiring({ workers }: Master): boolean {
    return this.#hasOverlapped && workers.some((pid) => this.#previousWorkerPids.includes(pid));
  }

  /** Returns undefined while the result is still undetermined. */
  async evaluate(master: Master): Promise<CommandResult | undefined> {
    const { isBusy, workers, retiring } = master;
    const added = workers.filter((pid) => !this.#previousWorkerPids.includes(pid));
    this.#hasOverlapped ||=
      added.length > 0 && this.#previousWorkerPids.every((pid) => workers.includes(pid) || retiring.includes(pid));
    // A single busy poll may only mean that the master is reaping a retired worker.
    this.#hasReacted ||= isBusy && this.#wasBusy;
    this.#wasBusy = isBusy;
    if (isBusy) return undefined;
    // A rejection can complete between two polls, but it still shows up as an otherwise unexplained wakeup of the
    // master.
    if (retiring.length !== this.#baseline.retiring.length) this.#baseline = master;
    this.#hasReacted ||= master.wakeups !== this.#baseline.wakeups;
    for (const line of await this.#log()) this.#recordLogLine(line);
    const isReplaced = added.length > 0 && added.length === workers.length;
    if (isReplaced && this.#hasOverlapped) return CONFIRMED;
    if (this.#isRejected) return this.errors.toFailure('nginx rejected the reload');
    return isReplaced && !this.#hasCrashed ? CONFIRMED : undefined;
  }

  #recordLogLine(line: string): void {
    // Strip the timestamp and PID, so that a repeated failure produces the same message. The pattern is anchored,
    // because other lines quote requests.
    const [, level, text = ''] = /^[\d/ :]*\[(emerg|alert)\] \d+#\d+: (.*)/.exec(line) ?? [];
    if (level === undefined) return;
    this.#hasReacted = true;
    this.errors.add(`[${level}] ${text}`);
    this.#hasCrashed ||= /^worker process \d+ exited/.test(text);
    // nginx retries bind() for 2.5 s, and logs "still could not bind()" if it gives up.
    this.#isRejected ||= level === 'emerg' && !/^(?:bind|listen)\(\) .* \(98: /.test(text);
  }
}
