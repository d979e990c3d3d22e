/**
 * Reconciles the store with the desired state. Writes only differences, re-registers the keys of a lost lease, and
 * retries until it succeeds. Never modifies a key on another agent's lease, except to claim a newly desired key.
 */

import type { CallOptions } from '../../client/kv/api.ts';
import { ignoreDenial, isDenial } from '../../client/kv/denial.ts';
import { hasCode, RosterError } from '../../core/errors.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import type { LayoutEntry } from '../layouts/entries.ts';
import type { Layout } from '../layouts/layout.ts';
import type { ServiceChange } from '../service/service.ts';
import { ChangeCursor } from '../service/tracked-map.ts';
import { ChangeAnnouncer } from './announcer.ts';
import { AgentConflictDetector } from './conflict-detector.ts';
import { DiffWriter } from './diff-writer.ts';
import { KeyWatches } from './key-watches.ts';
import { Leases } from './leases.ts';
import { type MarkerOptions, Markers } from './markers.ts';
import { PassScheduler, type PassTiming } from './pass-scheduler.ts';
import { PermissionFilter } from './permission-filter.ts';
import { planWrites } from './plan.ts';
import { PreviousRun, type SweepOptions } from './previous-run.ts';
import { isRecordKey, type RecordSource, RecordWriter } from './records.ts';
import { listLeasedKeys, type Registry } from './registries/registry.ts';
import { describeStoreError } from './store-errors.ts';
import { StoredKeys } from './stored-keys.ts';
import { TransactionWriter } from './transactions.ts';
import type { CloseMode, Writer, WriteStatus } from './writer.ts';

export interface ReconcilerOptions extends SweepOptions, PassTiming {
  layouts: readonly Layout[];
  ttlSeconds: number;
  /**
   * Set if the desired state is complete at startup, so inherited leases are resumed and their obsolete keys deleted.
   */
  adoptsLeases?: boolean;
  /**
   * Set if the user is known to be a valid agent user, so a denial is attributed to a service even if no other service
   * is permitted.
   */
  isUserVerified?: boolean;
  /** Timeout for a single store call, and for removing the keys on shutdown. */
  callTimeoutMs: number;
}

/** A part of the desired state that is itself read from the store. */
export interface RemoteInput {
  /** Whether the input has been read for all current services. Nothing is written until it has. */
  isComplete(): boolean;
  /** Rereads the input. Also called before writing keys after an outage. */
  refresh(options: CallOptions): Promise<void>;
}

export interface ReconcilerDeps {
  registry: Registry;
  log: Logger;
  /**
   * Returns the keys that the store should hold. Called before every comparison. If the result is a `TrackedMap`, only
   * this call may modify it, and it must change all of a service's keys together.
   */
  desired: (layouts: readonly Layout[]) => ReadonlyMap<string, LayoutEntry>;
  remoteInput?: () => RemoteInput | undefined;
  /** Whether all of this host's services are known, so that obsolete keys from a previous run can be removed. */
  isComplete: () => boolean;
  onChange?: ((change: ServiceChange) => void) | undefined;
  /** Additional records to write about the services. */
  records?: RecordSource | undefined;
  markers?: MarkerOptions | undefined;
}

/**
 * Reasons why the store may differ from the reconciler's cache. Several can apply at once; if none applies, a pass
 * performs no reads. A state is cleared only after it has been handled successfully, so a failed pass leaves it for the
 * next pass.
 *
 * - `unverified`: known keys may have changed, because a lease or marker is suspect or periodic verification is due.
 *   The pass rereads them.
 * - `unlisted`: the leases may hold unknown keys, for example after a write with an unknown outcome. The pass lists
 *   their keys.
 * - `unswept`: a previous run may have left keys behind. The first pass that knows all services removes them.
 * - `reset`: a restore or rebuild has lost acknowledged writes and may have revived keys from previous runs. The pass
 *   discards the cache and proceeds as for `unlisted` and `unswept`.
 */
type SyncState = 'unverified' | 'unlisted' | 'unswept' | 'reset';

/** Above this many keys, periodic verification is slow enough that changes interrupt it instead of waiting for it. */
const BLOCKING_VERIFY_KEYS_MAX = 1_000;
/** Maximum time that continuous changes can postpone periodic verification. */
export const UNVERIFIED_MS_MAX = 300_000;

/** Excludes the shared node record, which Kubernetes agents attach to one of the reconciler's leases. */
const isManagedKey = (key: string): boolean => !key.startsWith(NODES_PREFIX);

export class Reconciler implements Writer {
  readonly #options: ReconcilerOptions;
  readonly #deps: ReconcilerDeps;
  readonly #stopController = new AbortController();
  readonly #scheduler: PassScheduler;
  readonly #leases: Leases;
  readonly #storedKeys: StoredKeys;
  readonly #watches: KeyWatches;
  /** Detects evicted markers and deletion of the hold prefix. Periodic verification finds any other damage. */
  readonly #markerWatch: KeyWatches;
  readonly #announcer: ChangeAnnouncer;
  readonly #conflictDetector: AgentConflictDetector;
  readonly #transactions: TransactionWriter;
  readonly #diffWriter: DiffWriter;
  readonly #records: RecordWriter | undefined;
  readonly #markers: Markers | undefined;
  readonly #permissions: PermissionFilter;
  readonly #inheritedLeases: Set<bigint>;
  readonly #previousRun: PreviousRun;
  readonly #states = new Set<SyncState>(['unverified', 'unswept']);
  /**
   * A successful pass leaves nothing to write, so the next pass compares only the desired keys that have changed. Any
   * event that could break that rule resets the cursor: a verification, a failed pass, or incomplete sources.
   */
  readonly #cursor = new ChangeCursor<LayoutEntry>();
  /**
   * When to list the keys again, as a `Date.now()` timestamp. By then, a write with an unknown outcome has either been
   * applied or never will be.
   */
  #relistAtMs: number | undefined;
  #lastVerifiedMs = performance.now();
  #lastError = '';
  #runLoop: Promise<void> | undefined;

  constructor(options: ReconcilerOptions, deps: ReconcilerDeps) {
    const { registry, log, onChange } = deps;
    this.#options = options;
    this.#deps = deps;
    this.#scheduler = new PassScheduler(options, this.#stopController.signal);
    const requestVerification = (): void => {
      this.#states.add('unverified');
      this.trigger();
    };
    this.#leases = new Leases(registry, options, log, requestVerification, (error) => this.#handleUnreachable(error));
    // A deleted key may mean that its lease has expired.
    this.#watches = new KeyWatches(
      registry,
      (lease) => this.#leases.isOwn(lease),
      () => this.#leases.markSuspect(),
    );
    this.#markerWatch = new KeyWatches(registry, () => true, requestVerification);
    this.#conflictDetector = new AgentConflictDetector(registry, options.hostname, log);
    this.#storedKeys = new StoredKeys(registry, options.hostname, this.#leases, log);
    this.#inheritedLeases = new Set(options.inheritedLeases);
    this.#previousRun = new PreviousRun(registry, options, this.#leases);
    const onReset = (): void => void this.#states.add('reset');
    const onRetry = (): void => this.trigger();
    this.#markers = deps.markers && new Markers(deps.markers, log, { onReset, onRetry });
    this.#announcer = new ChangeAnnouncer(log, onChange);
    const { signal } = this.#stopController;
    const { callTimeoutMs, hostname } = options;
    const onUncertain = ({ mayBeInFlight }: { mayBeInFlight: boolean }): void => {
      this.#states.add('unlisted');
      if (mayBeInFlight) this.#relistAtMs = Date.now() + 2 * callTimeoutMs;
    };
    const stored = this.#storedKeys;
    this.#transactions = new TransactionWriter({
      registry,
      leases: this.#leases,
      stored,
      signal,
      callTimeoutMs,
      onUncertain,
    });
    this.#diffWriter = new DiffWriter({
      stored,
      leases: this.#leases,
      transactions: this.#transactions,
      markers: this.#markers,
      conflictDetector: this.#conflictDetector,
      cursor: this.#cursor,
      callOptions: () => this.#callOptions(),
      verify: (desired) => this.#verify(desired, this.#callOptions()),
      onPlan: () => {
        if (this.#states.has('unswept')) this.#previousRun.recordLeases(stored.pairs);
      },
    });
    this.#records =
      deps.records && new RecordWriter(deps.records, registry, this.#leases, log, signal, { hostname, callTimeoutMs });
    this.#permissions = new PermissionFilter(options.layouts, {
      ...deps,
      isUserVerified: options.isUserVerified ?? false,
      stored,
      leases: this.#leases,
      markers: this.#markers,
      records: this.#records,
    });
  }

  get status(): WriteStatus {
    const keys = this.#storedKeys.pairs.size;
    return {
      trouble: this.#lastError,
      denials: this.#permissions.services.denials,
      contested: this.#conflictDetector.contestedServices,
      transactions: this.#transactions.count,
      keys,
      leases: this.#leases.live.length,
    };
  }

  /** The live leases, followed by the inherited leases that have not been examined yet. */
  get leaseIds(): bigint[] {
    return [...this.#leases.live.map(({ id }) => id), ...this.#inheritedLeases];
  }

  start(): void {
    this.#runLoop ??= this.#run();
  }

  trigger(): void {
    this.#scheduler.trigger();
  }

  written(): Promise<void> {
    return this.#scheduler.waitForPass();
  }

  async close(mode: CloseMode = 'release'): Promise<bigint[]> {
    this.#stopController.abort();
    await this.#runLoop;
    this.#watches.close();
    this.#markerWatch.close();
    // A write that is still in flight could add a key that the successor never learns about.
    const canHandOver = mode !== 'release' && Date.now() >= (this.#relistAtMs ?? 0);
    const leases = canHandOver ? this.leaseIds : [];
    await this.#release(mode);
    return leases;
  }

  async #release(mode: CloseMode): Promise<void> {
    try {
      if (mode === 'keep') return;
      await this.#markers?.release({ timeoutMs: this.#options.callTimeoutMs });
      if (this.#leases.live.length === 0) return;
      await this.#leases.revoke();
      this.#storedKeys.forgetAll();
      this.#announcer.compare(new Map(), this.#storedKeys.pairs);
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      this.#deps.log.warn(
        { reason: toErrorMessage(error), ttlSeconds: this.#options.ttlSeconds },
        "cannot remove this agent's keys; they will expire with their lease",
      );
    } finally {
      this.#markers?.close();
      this.#leases.close();
    }
  }

  /** Reports an outage that would otherwise go unnoticed because there is nothing to write. */
  #handleUnreachable(error: RosterError): void {
    if (this.#lastError !== '' || this.#stopController.signal.aborted) return;
    this.#lastError = describeStoreError(error);
    this.#deps.log.warn({ reason: this.#lastError }, 'the cluster is unreachable; retrying');
    // Force the next pass to read, because only a response proves that the outage is over.
    this.#states.add(this.#storedKeys.pairs.size > 0 ? 'unverified' : 'unlisted');
    this.trigger();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopController;
    const backoff = new Backoff();
    for (;;) {
      const isPeriodic = (await this.#scheduler.next()) === 'periodic';
      if (signal.aborted) return;
      const isOverdue = performance.now() - this.#lastVerifiedMs > this.#options.verifyMs + UNVERIFIED_MS_MAX;
      if (isOverdue) this.#states.add('unverified');
      const verify = isPeriodic || this.#states.has('unverified') || this.#states.has('unlisted');
      try {
        if (isPeriodic && this.#storedKeys.pairs.size > BLOCKING_VERIFY_KEYS_MAX) await this.#verifyWhileIdle();
        else if (isPeriodic) this.#states.add('unverified');
        await this.#runPassSkippingDenied(verify);
        backoff.reset();
        if (this.#lastError !== '') this.#deps.log.info({}, 'the cluster is accepting registrations again');
        this.#lastError = '';
        this.#scheduler.completePass();
        await this.#records?.update(verify);
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof RosterError)) throw error;
        this.trigger();
        const waitMs = Math.round(backoff.next());
        const reason = describeStoreError(error, this.#roots);
        const level = reason === this.#lastError ? 'debug' : 'warn';
        this.#lastError = reason;
        this.#deps.log[level]({ reason, waitMs }, 'cannot update registrations in the store; retrying');
        await sleep(waitMs, signal);
      }
    }
  }

  async #verifyWhileIdle(): Promise<void> {
    try {
      await this.#scheduler.runWhileIdle((signal) =>
        this.#compare(this.#permissions.listEntries(), { verify: true, relist: false }, this.#callOptions(signal)),
      );
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      // The regular pass repeats the verification and handles outages and denials.
      this.#states.add('unverified');
    }
  }

  async #runPass(isVerifying: boolean): Promise<void> {
    const { signal } = this.#stopController;
    const { pairs } = this.#storedKeys;
    await this.#resumeLeases();
    const countKeys = (lease: bigint): number =>
      this.#storedKeys.countKeys(lease) + (this.#records?.countKeys(lease) ?? 0);
    await this.#leases.refresh(countKeys, signal).catch(async (error: unknown) => {
      if (!hasCode(error, 'NoSpace')) throw error;
      // A full store grants no leases, but markers must still be retracted so that readers do not hold those
      // instances when they expire.
      const { isComplete, desired } = await this.#readDesired();
      await this.#markers?.retract(desired, pairs, { isComplete }, this.#callOptions());
      throw error;
    });
    if (isVerifying && (await this.#permissions.layouts.recheck(this.#callOptions()))) this.#states.add('unverified');
    // Continuous changes postpone periodic verification, but must not keep a newly permitted service excluded.
    await this.#permissions.services.recheck(isVerifying ? 0 : this.#options.verifyMs, this.#callOptions());
    let { isComplete, desired } = await this.#readDesired();
    await this.#read(desired);
    const mayBeBehind = isVerifying || this.#lastError !== '';
    if (mayBeBehind && planWrites(desired, pairs, this.#leases).some(({ kind }) => kind === 'put')) {
      // The instance may have been drained while this agent was disconnected.
      await this.#deps.remoteInput?.()?.refresh(this.#callOptions());
      const known = new Set(desired.keys());
      ({ isComplete, desired } = await this.#readDesired());
      if ([...desired.keys()].some((key) => !known.has(key))) await this.#verify(desired, this.#callOptions());
    }
    if (mayBeBehind) this.#cursor.reset();
    let changes = this.#cursor.advance(desired);
    if (!isComplete) this.#cursor.reset();
    this.#storedKeys.forgetForeignKeys(desired, changes);
    try {
      await this.#diffWriter.apply(desired, isComplete, changes);
    } finally {
      // A conflicting write leads to a verification, which may find differences in any key.
      if (this.#cursor.isReset) changes = undefined;
      this.#announcer.compare(desired, pairs, changes);
    }
    await this.#markers?.publish(desired, pairs, { isComplete, isVerifying, changes }, this.#callOptions());
    const sentinelKey = this.#markers?.sentinelKey;
    this.#markerWatch.update(new Map(sentinelKey === undefined ? [] : [[sentinelKey, {}]]));
    if (isComplete && this.#states.has('unswept')) await this.#sweep(desired);
  }

  /**
   * Without `adoptsLeases`, a lease is resumed only if all of its instances are still desired. Otherwise it is left to
   * expire, and the desired keys move to a new lease, as they do after a crash.
   */
  async #resumeLeases(): Promise<void> {
    for (const id of this.#inheritedLeases) {
      const keys = await listLeasedKeys(this.#deps.registry, [id], this.#callOptions());
      const { desired } = await this.#readDesired();
      const isDesired = (key: string): boolean =>
        isRecordKey(key) || (desired.get(key)?.service.state ?? 'starting') !== 'starting';
      const isCurrent = this.#options.adoptsLeases
        ? keys.length > 0
        : keys.some((key) => desired.has(key)) && keys.every(isDesired);
      if (isCurrent && (await this.#leases.resume(id, this.#stopController.signal).catch(ignoreDenial))) {
        for (const key of keys.filter(isManagedKey))
          (isRecordKey(key) ? this.#records : this.#storedKeys)?.assume(key, id);
      }
      this.#inheritedLeases.delete(id);
    }
  }

  /**
   * Reads both values together: a source that finishes reporting mid-pass must not make an earlier, partial state look
   * complete.
   */
  async #readDesired(): Promise<{ isComplete: boolean; desired: ReadonlyMap<string, LayoutEntry> }> {
    const input = this.#deps.remoteInput?.();
    while (input?.isComplete() === false) await input.refresh(this.#callOptions());
    const desired = this.#permissions.listEntries();
    this.#watches.update(desired);
    return { isComplete: this.#deps.isComplete(), desired };
  }

  async #runPassSkippingDenied(isVerifying: boolean): Promise<void> {
    try {
      await this.#runPass(isVerifying);
    } catch (error) {
      this.#cursor.reset();
      if (!isDenial(error) || !(await this.#permissions.handleDenial(error, this.#callOptions()))) throw error;
      await this.#runPassSkippingDenied(isVerifying);
    }
  }

  async #read(desired: ReadonlyMap<string, LayoutEntry>): Promise<void> {
    const relist = this.#relistAtMs !== undefined && Date.now() >= this.#relistAtMs;
    // Cleared before the read, so that a verification requested during the read triggers another.
    const verify = this.#states.delete('unverified');
    try {
      await this.#compare(desired, { verify, relist }, this.#callOptions());
    } catch (error) {
      if (verify) this.#states.add('unverified');
      throw error;
    }
  }

  async #compare(
    desired: ReadonlyMap<string, LayoutEntry>,
    { verify, relist }: { verify: boolean; relist: boolean },
    options: CallOptions,
  ): Promise<void> {
    if (verify || this.#lastError !== '') await this.#markers?.verify(options);
    if (this.#states.delete('reset')) {
      this.#states.add('unlisted').add('unswept');
      this.#previousRun.addLeases(this.#leases.ids);
      this.#storedKeys.forgetAll();
    }
    if (this.#states.has('unlisted') || relist) {
      const leases = this.#leases.live.map(({ id }) => id);
      const keys = (await listLeasedKeys(this.#deps.registry, leases, options)).filter(
        (key) => isManagedKey(key) && !isRecordKey(key) && this.#roots.some((root) => key.startsWith(root)),
      );
      await this.#verify(desired, options, keys);
      this.#states.delete('unlisted');
      if (relist) this.#relistAtMs = undefined;
    } else if (verify) {
      await this.#verify(desired, options);
      await this.#conflictDetector.check(options);
    }
    if (verify) this.#lastVerifiedMs = performance.now();
  }

  #verify(desired: ReadonlyMap<string, LayoutEntry>, options: CallOptions, others?: readonly string[]): Promise<void> {
    this.#cursor.reset();
    return this.#storedKeys.verify(desired, options, others);
  }

  async #sweep(desired: ReadonlyMap<string, LayoutEntry>): Promise<void> {
    const writes = await this.#previousRun.planSweep(this.#permissions.layouts.current, desired, this.#callOptions());
    // Keep the failure records of current instances.
    const continued = new Set(this.#deps.records?.listRestorableKeys());
    const records = writes.filter(({ key }) => isRecordKey(key) && !continued.has(key));
    // Instance keys and records need different permissions, so they are removed separately. Keys that the user cannot
    // remove expire with their lease.
    for (const group of [writes.filter(({ key }) => !isRecordKey(key)), records]) {
      if (group.length === 0 || !(await this.#transactions.write(group).catch(ignoreDenial))) continue;
      this.#deps.log.info({ keys: group.map(({ key }) => key) }, 'removed keys left by a previous run');
    }
    this.#states.delete('unswept');
  }

  get #roots(): string[] {
    return this.#permissions.layouts.current.map(({ root }) => root);
  }

  #callOptions(signal = this.#stopController.signal): CallOptions {
    return { signal, timeoutMs: this.#options.callTimeoutMs };
  }
}
