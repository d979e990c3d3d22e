/**
 * Confirms that a stream's watches are not missing events, because a dead stream looks the same as an idle store. One
 * linearizable read per interval covers all watches: it requires a quorum and valid credentials, and returns the
 * store's revision. If the stream has not reported that revision yet, it must also respond to a probe.
 *
 * Progress requests are no substitute: etcd's gRPC proxy does not support them, and a server ignores them while any
 * watch on the stream starts at a future revision.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { GrpcStatus, otherError, RosterError } from '../../core/errors.ts';
import type { ByteString } from '../../core/util/bytes.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { Backoff, sleep, withChildSignal } from '../../lib/async/wait.ts';
import type { CallOptions, HeartbeatGroup } from '../kv/api.ts';
import { isDenial } from '../kv/denial.ts';
import { HEARTBEAT_INTERVAL_MS, type RevisionSample, type Watch } from './watch.ts';

/**
 * Short enough to leave time to try another member. The timeout grows with each failure, because a slow login counts
 * against it.
 */
const READ_TIMEOUT_MS = 2_000;
const READ_TIMEOUT_MS_MAX = 10_000;
const PROBE_TIMEOUT_MS = 1_500;
const SLOW_READ_FACTOR = 3;
/** Lets the other watches of a reopened stream resume before the first heartbeat. */
const RESUME_DELAY_MS = 100;
/** Delay before rechecking a lagging watch. */
const RECHECK_MS = 1_000;

export interface HeartbeatHost {
  /** Resolves with the store's revision. The key does not have to exist. */
  readRevision(key: ByteString, options: CallOptions): Promise<number>;
  /** The highest revision that the stream has reported; 0 if it reports none. */
  readonly revision: number;
  readonly isAwaitingResponse: boolean;
  /** The number of responses so far. */
  readonly responseCount: number;
  /** Resolves when the stream responds to a request for `key`, or when `signal` aborts. */
  probe(key: ByteString, signal: AbortSignal): Promise<void>;
  /** Replaces the stream. */
  restart(reason: RosterError): void;
}

/** Runs for the lifetime of one stream. */
export class Heartbeat {
  readonly #host: HeartbeatHost;
  readonly #signal: AbortSignal;
  readonly #backoff = new Backoff(100, 2_000);
  /** Watches that every heartbeat checks individually. */
  readonly #ungroupedWatches = new Set<Watch>();
  /** Idle watches, which are checked individually only when a heartbeat fails. The sets are never empty. */
  readonly #groupedWatches = new Map<HeartbeatGroup, Set<Watch>>();
  /** Watches added after the latest heartbeat began, which it therefore cannot confirm. */
  readonly #newWatches = new Set<Watch>();
  readonly #heartbeatTask = new ScheduledTask(() => this.#runHeartbeat(), { unref: true });
  #isHeartbeatRunning = false;
  /** The shortest delay requested by watches added during the current heartbeat. */
  #deferredMs = Number.POSITIVE_INFINITY;
  #failures = 0;
  /** The sample from the previous heartbeat. Any healthy member has reached this revision by now. */
  #sample: RevisionSample = { revision: 0, atMs: 0 };

  constructor(host: HeartbeatHost, signal: AbortSignal) {
    this.#host = host;
    this.#signal = signal;
    signal.addEventListener('abort', () => void this.#heartbeatTask.close());
  }

  /** Must be called when a watch that needs confirmations is created on the stream. */
  add(watch: Watch): void {
    this.#ungroupedWatches.add(watch);
    this.#newWatches.add(watch);
    this.#schedule(watch.isConfirmed ? watch.heartbeatIntervalMs : RESUME_DELAY_MS);
  }

  /** Must be called when a watch leaves the stream. */
  delete(watch: Watch): void {
    this.ungroup(watch);
    this.#ungroupedWatches.delete(watch);
    this.#newWatches.delete(watch);
  }

  /** Must be called when a watch receives events, because it may be lagging. */
  ungroup(watch: Watch): void {
    const group = watch.heartbeat?.group;
    const members = group && this.#groupedWatches.get(group);
    if (group === undefined || !members?.delete(watch)) return;
    if (members.size === 0) this.#groupedWatches.delete(group);
    this.#ungroupedWatches.add(watch);
    watch.heartbeat?.onGrouped?.(false);
  }

  #groupIfIdle(watch: Watch): void {
    const group = watch.heartbeat?.group;
    if (group === undefined || !watch.isIdleSince(this.#sample) || !this.#ungroupedWatches.delete(watch)) return;
    this.#groupedWatches.set(group, (this.#groupedWatches.get(group) ?? new Set<Watch>()).add(watch));
    watch.heartbeat?.onGrouped?.(true);
  }

  #schedule(delayMs: number): void {
    if (this.#isHeartbeatRunning) this.#deferredMs = Math.min(this.#deferredMs, delayMs);
    else if (!this.#signal.aborted) this.#heartbeatTask.runIn(delayMs);
  }

  async #runHeartbeat(): Promise<void> {
    this.#newWatches.clear();
    const [someGroup = []] = this.#groupedWatches.values();
    const [first] = this.#ungroupedWatches.size > 0 ? this.#ungroupedWatches : someGroup;
    if (first === undefined) return;
    this.#isHeartbeatRunning = true;
    const earlier = this.#sample;
    const error = await this.#check(first.key);
    if (this.#signal.aborted) return;
    this.#failures = error === undefined ? 0 : this.#failures + 1;
    let delayMs = error === undefined ? this.#confirm(earlier) : this.#handleFailure(first, error);
    for (const watch of this.#ungroupedWatches) delayMs = Math.min(delayMs, watch.heartbeatIntervalMs);
    if (this.#groupedWatches.size > 0) delayMs = Math.min(delayMs, HEARTBEAT_INTERVAL_MS);
    this.#isHeartbeatRunning = false;
    this.#schedule(Math.min(delayMs, this.#deferredMs));
    this.#deferredMs = Number.POSITIVE_INFINITY;
  }

  /** Returns the delay until a lagging watch should be checked again. */
  #confirm(earlier: RevisionSample): number {
    this.#backoff.reset();
    const watches = [...this.#ungroupedWatches].filter((watch) => !this.#newWatches.has(watch));
    for (const watch of watches) {
      watch.confirm(earlier);
      this.#groupIfIdle(watch);
    }
    for (const group of this.#groupedWatches.keys()) group.onConfirmed();
    return watches.every(({ isConfirmed }) => isConfirmed) ? Number.POSITIVE_INFINITY : RECHECK_MS;
  }

  /**
   * Returns the delay before an early retry. Rejections are not retried early, because each attempt may cost the server
   * a login.
   */
  #handleFailure(checked: Watch, error: RosterError): number {
    // etcd keeps serving a watch after its permission is revoked. End only this watch, because the others may still be
    // permitted.
    if (isDenial(error)) checked.end(error);
    else {
      for (const members of this.#groupedWatches.values()) for (const watch of members) this.ungroup(watch);
      for (const watch of [...this.#ungroupedWatches]) watch.markUnconfirmed(error);
    }
    return error.kind === 'unreachable' ? this.#backoff.next() : Number.POSITIVE_INFINITY;
  }

  /** Resolves with an error if the stream may be missing changes. */
  async #check(key: ByteString): Promise<RosterError | undefined> {
    const host = this.#host;
    const reported = host.revision;
    const timeoutMs = Math.min(READ_TIMEOUT_MS * Math.max(this.#failures, 1), READ_TIMEOUT_MS_MAX);
    const startMs = performance.now();
    let revision: number;
    try {
      revision = await host.readRevision(key, { timeoutMs, signal: this.#signal });
    } catch (error) {
      if (error instanceof RosterError) return error;
      throw error;
    }
    const atMs = performance.now();
    // A proxy keeps the stream open while the store behind it is replaced.
    if (revision < reported) return this.#restart(`the store revision decreased from ${reported} to ${revision}`);
    const needsProbe = host.revision < revision || host.isAwaitingResponse;
    // Allow a slow member extra time, because reopening its stream would only add load.
    const probeTimeoutMs = PROBE_TIMEOUT_MS + SLOW_READ_FACTOR * (atMs - startMs);
    if (needsProbe && !(await this.#isResponsive(key, probeTimeoutMs)))
      return this.#restart('the watch stream is not responding');
    if (host.revision > 0 && host.revision < this.#sample.revision) {
      return this.#restart(`the member serving the watch is stuck at revision ${host.revision}`);
    }
    this.#sample = { revision, atMs };
    return undefined;
  }

  /** Any response counts, because the probe response may be queued behind many events. */
  async #isResponsive(key: ByteString, timeoutMs: number): Promise<boolean> {
    const before = this.#host.responseCount;
    await withChildSignal(this.#signal, (until) =>
      Promise.race([this.#host.probe(key, until), sleep(timeoutMs, until)]),
    );
    // After a process stall, timers run before sockets are read, so give a pending response a chance to arrive.
    await nextTurn();
    return this.#host.responseCount > before;
  }

  #restart(reason: string): RosterError {
    const error = otherError(GrpcStatus.UNAVAILABLE, reason);
    if (!this.#signal.aborted) this.#host.restart(error);
    return error;
  }
}
