/**
 * Replicates changes from the source to the target in order, with one transaction per revision if it fits the target's
 * limits. When the target is far behind, several revisions are merged into one transaction. This skips intermediate
 * states but never produces a state that the source did not have.
 */

import type { Event, RequestOp, WatchItem } from '../../../client/index.ts';
import { del, put } from '../../../client/kv/txn.ts';
import { tail } from '../../../client/mirror/mirror.ts';
import { Checkpoint } from '../../../client/watch/checkpoint.ts';
import { LagError } from '../../../client/watch/lag-error.ts';
import { RosterError } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { EventType } from '../../../core/wire/messages.ts';
import { Notifier } from '../../../lib/async/notifier.ts';
import { MIGRATION_PREFIX } from '../../../model/prefixes.ts';
import { type BatchItem, OP_OVERHEAD_BYTES } from '../../../model/transfer/batches.ts';
import { Batcher } from '../../changes/batches.ts';
import { CommandError } from '../../context/context.ts';
import { formatCount, type Migration } from './migration.ts';
import { buildReasons } from './reasons.ts';
import { rewriteKey } from './side.ts';

/** Above this backlog, pending revisions with the same reason are merged. */
const MERGE_BACKLOG_REVISIONS = 50;
/** Above this backlog, all revisions that fit in a transaction are merged, and authors are not copied. */
const FULL_MERGE_BACKLOG_REVISIONS = 500;
/** Maximum number of watch items buffered for the target. Additional changes stay on the source until there is room. */
const PENDING_ITEMS_MAX = 2_000;
const PENDING_BYTES_MAX = 32 * 1024 * 1024;
const COMBINED_BYTES_MAX = 512 * 1024;
/** Interval between watch progress requests to the source. */
const PROGRESS_INTERVAL_MS = 200;
/**
 * Before 3.5, etcd may report progress ahead of earlier events, so progress is trusted only after this long without
 * events.
 */
const QUIET_PERIOD_MS = 1_000;
const REPORT_INTERVAL_MS = 30_000;
/** The migration is reported as stale if writing one revision to the target takes longer than this. */
const STALL_THRESHOLD_MS = 8_000;

type Change = BatchItem & { event: Event };

/** One or more revisions to write in a single transaction. */
interface ReplicationStep {
  revision: number;
  changes: Map<ByteString, Change>;
  bytes: number;
  /** Undefined to use the migration's default reason. */
  reason: string | undefined;
}

export interface ReplicationResult {
  /** The source revision that the target is synced to. */
  revision: number;
  changes: number;
  /** Whether changes were lost because the source compacted them or was restored or rebuilt. */
  compacted: boolean;
}

/**
 * Replicates all changes after revision `after` until `goal` is reached or, if there is no goal, until `signal` aborts.
 */
export async function replicate(
  migration: Migration,
  after: number,
  goal: number | undefined,
  signal: AbortSignal,
): Promise<ReplicationResult> {
  const { from, context } = migration;
  const result: ReplicationResult = { revision: after, changes: 0, compacted: false };
  if (goal !== undefined && after >= goal) return result;
  const buffer = new WatchBuffer(migration, after, goal === undefined, signal);
  let quietSince = performance.now();
  let lastReport = { at: performance.now(), revision: after };
  try {
    while (!signal.aborted) {
      const items = await buffer.take();
      const steps = await buildSteps(migration, items);
      for (const step of steps) {
        await reportStall(migration, write(migration, step));
        result.revision = step.revision;
        result.changes += step.changes.size;
      }
      const last = items.at(-1);
      if (last === undefined) break;
      if (last.kind === 'compacted') {
        if (last.reset) confirmReset(migration);
        return { ...result, compacted: true };
      }
      const now = performance.now();
      if (steps.length > 0) quietSince = now;
      else if (last.kind === 'progress' && now - quietSince >= QUIET_PERIOD_MS)
        result.revision = Math.max(result.revision, last.revision);
      if (goal !== undefined && result.revision >= goal) break;
      if (now - lastReport.at < REPORT_INTERVAL_MS || result.revision === lastReport.revision) continue;
      lastReport = { at: now, revision: result.revision };
      const backlog = buffer.size > 0 ? `, ${formatCount(buffer.size, 'revision')} pending` : '';
      context.print(`Replicated ${from.name} up to revision ${result.revision}${backlog}.`);
    }
  } finally {
    await buffer.close();
    // Stop tracking the watch: copying and comparing can take a long time and report their own progress.
    migration.tracker.forget(undefined);
  }
  return result;
}

/** Reports a slow write as lag. The source can confirm only that the watch is current, not that the target is. */
async function reportStall({ tracker, to }: Migration, writing: Promise<void>): Promise<void> {
  const stall = () =>
    tracker.fail(
      to,
      new LagError(`the target ${to.name} has not completed a write for ${STALL_THRESHOLD_MS / 1_000} s`),
    );
  const timer = setTimeout(stall, STALL_THRESHOLD_MS);
  try {
    await writing;
  } finally {
    clearTimeout(timer);
    tracker.forget(to);
  }
}

/**
 * Requires --overwrite after a source reset, because syncing from an empty, rebuilt source would delete the only copy
 * of the keys.
 */
function confirmReset({ context, from, to, overwrite }: Migration): void {
  if (!overwrite) {
    const failure = new CommandError(
      `${from.name} was restored or rebuilt; ${to.name} still has the keys copied before that`,
    );
    failure.hint = 'run the command again with --overwrite to make the target match the source';
    throw failure;
  }
  context.warn(`${from.name} was restored or rebuilt`);
}

/** Buffers watch items while writes to the target are in flight. */
class WatchBuffer {
  readonly #items: WatchItem[] = [];
  readonly #stop = new AbortController();
  readonly #timer: NodeJS.Timeout;
  readonly #pump: Promise<void>;
  #ended = false;
  #failure: { error: unknown } | undefined;
  #bytes = 0;
  readonly #itemsAdded = new Notifier();
  readonly #itemsTaken = new Notifier();

  /** With `isEndless`, keeps retrying even if the source rejects the requests. */
  constructor({ from, tracker }: Migration, after: number, isEndless: boolean, signal: AbortSignal) {
    // Start one revision early, because the change at `after` identifies the source's history.
    const checkpoint = new Checkpoint(from.client, from.range, { revision: after - 1 });
    const options = { signal: AbortSignal.any([signal, this.#stop.signal]), tracker, isFatal: () => !isEndless };
    this.#timer = setInterval(() => from.client.requestProgress(), PROGRESS_INTERVAL_MS);
    this.#pump = this.#run(tail(from.client, checkpoint, options), after);
  }

  get size(): number {
    return this.#items.length;
  }

  /** Waits for at least one item and drains the buffer. Returns an empty array once the watch has ended. */
  async take(): Promise<WatchItem[]> {
    await this.#itemsAdded.waitUntil(() => this.#items.length > 0 || this.#ended);
    if (this.#items.length === 0 && this.#failure !== undefined) throw this.#failure.error;
    this.#bytes = 0;
    this.#itemsTaken.notify();
    return this.#items.splice(0);
  }

  async close(): Promise<void> {
    this.#stop.abort();
    clearInterval(this.#timer);
    await this.#pump;
  }

  async #run(items: AsyncIterable<WatchItem>, after: number): Promise<void> {
    try {
      for await (const item of items) {
        if (item.kind === 'events' && item.revision <= after) continue;
        this.#items.push(item);
        if (item.kind === 'events') this.#bytes += item.events.reduce((sum, { kv }) => sum + kv!.value.length, 0);
        this.#itemsAdded.notify();
        const isFull = this.#items.length >= PENDING_ITEMS_MAX || this.#bytes >= PENDING_BYTES_MAX;
        if (isFull) await this.#itemsTaken.next({ signal: this.#stop.signal });
      }
    } catch (error) {
      this.#failure = { error };
    }
    this.#ended = true;
    this.#itemsAdded.notify();
  }
}

async function buildSteps({ from, to, opsMax }: Migration, items: readonly WatchItem[]): Promise<ReplicationStep[]> {
  const shouldMerge = items.length > MERGE_BACKLOG_REVISIONS;
  const received = items.filter((item) => item.kind === 'events');
  const firstEvents = received.map(({ revision, events }) => ({ key: events[0]!.kv!.key, mod_revision: revision }));
  const reasons =
    items.length > FULL_MERGE_BACKLOG_REVISIONS ? [] : await buildReasons(from, firstEvents, to.call.reason ?? '');
  const steps: ReplicationStep[] = [];
  for (const [i, item] of received.entries()) {
    const step: ReplicationStep = { revision: item.revision, changes: new Map(), bytes: 0, reason: reasons[i] };
    for (const event of item.events) {
      if (event.kv!.key.startsWith(MIGRATION_PREFIX)) continue;
      const key = rewriteKey(from, to.prefix, event.kv!.key);
      const change = { key, event, bytes: key.length + event.kv!.value.length + OP_OVERHEAD_BYTES };
      step.changes.set(key, change);
      step.bytes += change.bytes;
    }
    const last = steps.at(-1);
    const fits =
      shouldMerge &&
      last !== undefined &&
      last.reason === step.reason &&
      last.changes.size + step.changes.size < opsMax &&
      last.bytes + step.bytes <= COMBINED_BYTES_MAX;
    if (!fits) steps.push(step);
    else {
      // The last change to each key wins.
      for (const [key, change] of step.changes) last.changes.set(key, change);
      last.revision = step.revision;
      last.bytes += step.bytes;
    }
  }
  return steps;
}

/**
 * Writes a step, splitting it into several transactions if the target requires it. The last transaction marks the
 * revision as complete.
 */
async function write(migration: Migration, step: ReplicationStep): Promise<void> {
  const { mark, source, opsMax, context } = migration;
  const previousRevision = mark.position?.revision ?? 0;
  let written = 0;
  let transactions = 0;
  // Reserve one operation for the progress record.
  const batches = new Batcher<Change>(opsMax - 1, 1, async (batch) => {
    const isLast = written + batch.length === step.changes.size;
    await withLeases(migration, batch, (ops) =>
      mark.write({ source, revision: isLast ? step.revision : previousRevision }, ops, step.reason),
    );
    written += batch.length;
    transactions++;
  });
  await batches.add([...step.changes.values()]);
  await batches.flush();
  if (transactions > 1) {
    context.print(`Revision ${step.revision} is too large for one transaction and was split into ${transactions}.`);
  }
}

async function withLeases(
  { leases }: Migration,
  batch: readonly Change[],
  send: (ops: RequestOp[]) => Promise<void>,
): Promise<void> {
  const ids = batch.map(({ event }) => event.kv!.lease);
  for (let attempt = 1; ; attempt++) {
    await leases.mirror(ids);
    try {
      return await send(batch.map((change) => toOperation(change, leases.has(change.event.kv!.lease))));
    } catch (error) {
      if (!(error instanceof RosterError) || error.code !== 'LeaseNotFound' || attempt === 3) throw error;
      for (const id of ids) leases.forget(id);
    }
  }
}

/** A key whose lease has expired on the source is written without a lease, because its delete event will follow. */
function toOperation({ key, event }: Change, hasLease: boolean): RequestOp {
  if (event.type === EventType.values.DELETE) return del({ key });
  const { value, lease } = event.kv!;
  return put({ key }, value, hasLease ? lease : 0n);
}
