/**
 * Maintains the node record and liveness key of one process (`model/fleet/node-record.ts`). The process does not depend
 * on them.
 *
 * A starting process takes over the keys for its name, so a restart leaves nothing behind. If the previous owner is
 * still running, it moves to `<name>#2`, and so on. There is therefore one record per process.
 */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { ROSTER_VERSION } from '../../core/util/roster-version.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { encodeUtf8 } from '../../model/byte-text.ts';
import {
  formatNodeKey,
  NODE_RECORD_RENEWAL_SECONDS,
  NODE_RECORD_TTL_SECONDS,
  NODES_PREFIX,
  type NodeRecord,
  type NodeRole,
  parseNodeKey,
  type ReportedStaleness,
  serializeNodeRecord,
} from '../../model/fleet/node-record.ts';
import { sha256 } from '../../model/sha256.ts';
import type { Client } from '../etcd/client.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { DENIED_RETRY_MS, isDenial } from '../kv/denial.ts';
import { decodeText } from '../kv/key.ts';
import { absent, del, get, getKeyValueAt, hasLease, put } from '../kv/txn.ts';
import { RETRY_MAX_MS } from '../mirror/mirror.ts';
import type { Readers } from '../mirror/report.ts';
import { KEEP_TTL_SECONDS, ManagedKeys } from './kept-keys.ts';
import type { DesiredKeys } from './lease-writer.ts';
import { pruneNodeRecords } from './prune-nodes.ts';
import { revokeLeases, waitForRound } from './prune-round.ts';

/** Maximum number of processes with the same name on one node. */
export const NAME_SLOTS_MAX = 100;
/** Also the minimum interval between record updates, except for changes to its details. */
const POLL_MS = 1_000;
const RENEWAL_MS = NODE_RECORD_RENEWAL_SECONDS * 750;

type ReporterClient = EtcdClient & Pick<Client, 'leaseGrant' | 'leaseKeepAliveOnce' | 'leaseRevoke'>;

export interface NodeReporterOptions {
  readonly node: string;
  readonly role: NodeRole;
  /** Distinguishes this process from others on the node, and is stable across restarts. Only its hash is stored. */
  readonly identity: string;
  /** Overrides the source of the same name, for the services that it lists. */
  readonly reads?: NodeRecord['reads'];
  readonly ttlSeconds?: number | undefined;
  readonly log: Logger;
  /** How long a reader may remain stale after the store responds again. Readers retry at least this often. */
  readonly recoveryMs?: number;
}

/** Functions that return the current values of the record. */
export interface ReportSources {
  readonly services?: () => NodeRecord['services'];
  readonly uses?: () => NodeRecord['uses'];
  readonly certificateGroup?: () => NodeRecord['certificateGroup'];
  readonly reads?: () => NodeRecord['reads'];
  readonly holds?: () => NodeRecord['holds'];
  readonly problems?: () => NodeRecord['problems'];
  readonly details?: () => NodeRecord['details'];
  readonly readers?: () => Readers;
}

export class NodeReporter extends ManagedKeys {
  protected override readonly title = 'the node record';
  readonly #client: ReporterClient;
  readonly #options: NodeReporterOptions;
  readonly #name: string;
  readonly #startedMs = Date.now();
  #sources: ReportSources = {};
  #slot = 1;
  /** A key that another process has taken over must be left out of one reconciliation before it can be reclaimed. */
  #isReclaiming = false;
  /** Set while this process owns the keys. */
  #liveLease: bigint | undefined;
  #recordLease: bigint | undefined;
  #value = '';
  /** When the store first responded while a reader was stale, on the `performance.now()` clock. */
  #respondedWhileStaleMs: number | undefined;
  #wasStale = false;
  #timers: NodeJS.Timeout[] | undefined;
  #isDenied = false;
  #hasWarned = false;
  #hasPruned = false;

  /** The caller closes the client after {@link close}. */
  constructor(client: ReporterClient, options: NodeReporterOptions) {
    super(client, { ttlSeconds: options.ttlSeconds ?? KEEP_TTL_SECONDS }, { backoff: new Backoff(250, RETRY_MAX_MS) });
    this.#client = client;
    this.#options = options;
    this.#name = `${options.role}-${sha256(encodeUtf8(options.identity)).slice(0, 8)}`;
  }

  addSources(sources: ReportSources): void {
    this.#sources = { ...this.#sources, ...sources };
  }

  /** Starts reporting. Call this once the sources have their values, so that a restart does not change the record. */
  begin(): void {
    if (this.#timers !== undefined) return;
    this.#timers = [setInterval(() => this.#poll(), POLL_MS), setInterval(() => this.#renew(), RENEWAL_MS)];
    for (const timer of this.#timers) timer.unref();
    this.#poll();
  }

  /** Writes a change without waiting for the next poll. */
  refresh(): void {
    if (this.#timers?.length) this.#poll();
  }

  /** Removes the records of dead processes that share this name. Intended for interchangeable processes. */
  async pruneDeadSiblings(options: CallOptions): Promise<void> {
    const prefix = formatNodeKey({ node: this.#options.node, process: this.#name, isLiveness: false });
    const { kvs } = await this.#client.getPrefix(prefix, options);
    for (const pair of kvs) {
      const nodeKey = parseNodeKey(pair.key);
      const liveness = nodeKey && formatNodeKey({ ...nodeKey, isLiveness: true });
      if (liveness === undefined || kvs.some(({ key }) => key === liveness)) continue;
      const { succeeded } = await this.#client.txn({ compare: [absent(liveness)], success: [del(pair)] }, options);
      if (succeeded && pair.lease !== 0n) await revokeLeases(this.#client, [pair.lease], options);
    }
  }

  /**
   * Removes both keys. With `isRestart`, the keys remain, and the node is reported unreachable unless a successor
   * starts in time.
   */
  override close(isRestart = false): Promise<void> {
    for (const timer of this.#timers ?? []) clearInterval(timer);
    this.#timers = [];
    return isRestart ? this.handOver() : super.close();
  }

  protected override wanted(): DesiredKeys {
    if (this.#isReclaiming || this.#slot > NAME_SLOTS_MAX) return new Map();
    return new Map([[this.#key(true), Buffer.from(String(this.#startedMs))]]);
  }

  protected override async beforeWrite({ signal }: CallOptions): Promise<void> {
    if (this.#isDenied) await sleep(DENIED_RETRY_MS, signal);
    this.#isDenied = false;
  }

  protected override async afterWrite(lease: bigint | undefined, options: CallOptions): Promise<void> {
    if (this.#wasStale) this.#respondedWhileStaleMs ??= performance.now();
    if (this.#slot > NAME_SLOTS_MAX) return;
    if (!this.#isReclaiming && lease !== undefined) {
      await this.#writeRecord(lease, options);
      if (this.#hasPruned) return;
      this.#hasPruned = true;
      return waitForRound(pruneNodeRecords(this.#client, this.#options.node));
    }
    if (this.#isReclaiming) this.#isReclaiming = false;
    else await this.#resolveConflict(options);
    this.reconcile();
  }

  protected override async beforeRemoval(options: CallOptions): Promise<void> {
    if (this.#liveLease === undefined) return;
    try {
      const read = await this.#client.txn({ success: [get(this.#key(true)), get(this.#key(false))] }, options);
      const [liveness, record] = [getKeyValueAt(read, 0), getKeyValueAt(read, 1)];
      if (liveness !== undefined && liveness.lease !== this.#liveLease) return;
      const lease = record?.lease || this.#recordLease;
      if (lease !== undefined) await this.#client.leaseRevoke(lease, options);
    } catch (error) {
      this.#options.log.debug({ error: toErrorMessage(error) }, 'cannot remove the node record');
    }
  }

  /** Warns once, and only about permissions, because the process reports other store errors itself. */
  protected override reportProblem({ cause }: Error): void {
    const { log } = this.#options;
    if (cause instanceof RosterError && cause.status === GrpcStatus.ALREADY_EXISTS) return;
    this.#respondedWhileStaleMs = undefined;
    this.#isDenied = isDenial(cause);
    if (this.#isDenied && !this.#hasWarned) {
      const reason = `permission denied: the user needs readwrite permission on ${NODES_PREFIX}`;
      log.warn({ reason }, 'cannot report this node; rosterctl node list will not show its status');
      this.#hasWarned = true;
    } else log.debug({ error: toErrorMessage(cause) }, 'cannot report this node');
  }

  #key(isLiveness: boolean): string {
    const process = this.#slot === 1 ? this.#name : `${this.#name}#${this.#slot}`;
    return formatNodeKey({ node: this.#options.node, process, isLiveness });
  }

  #poll(): void {
    const { services = () => ({}), uses = () => [], holds = () => [], readers = () => ({}) } = this.#sources;
    const stale = findStaleReaders(readers());
    const hasBecomeStale = stale.length > 0 && !this.#wasStale;
    this.#wasStale = stale.length > 0;
    if (!this.#wasStale) this.#respondedWhileStaleMs = undefined;
    // Report only persistent staleness. Otherwise, every process would write twice after each store outage.
    const { role, recoveryMs = 2 * RETRY_MAX_MS } = this.#options;
    const isPersistent = performance.now() - (this.#respondedWhileStaleMs ?? Number.POSITIVE_INFINITY) >= recoveryMs;
    const counts: NodeRecord['services'] = services();
    const value = serializeNodeRecord({
      role,
      version: ROSTER_VERSION,
      instances: Object.values(counts).reduce((sum, count) => sum + count, 0),
      services: counts,
      uses: uses(),
      certificateGroup: this.#sources.certificateGroup?.(),
      reads: { ...this.#sources.reads?.(), ...this.#options.reads },
      stale: isPersistent ? stale : [],
      holds: holds(),
      problems: this.#sources.problems?.(),
      details: this.#sources.details?.(),
    });
    if (value === this.#value && !hasBecomeStale) return;
    this.#value = value;
    this.reconcile();
  }

  /** Errors are ignored because the next reconciliation detects them. */
  #renew(): void {
    if (this.#recordLease !== undefined) this.#client.leaseKeepAliveOnce(this.#recordLease).catch(() => {});
  }

  async #writeRecord(liveLease: bigint, options: CallOptions): Promise<void> {
    this.#liveLease = liveLease;
    const key = this.#key(false);
    const stored = getKeyValueAt(await this.#client.txn({ success: [get(key)] }, options), 0);
    if (stored === undefined || stored.lease !== this.#recordLease) {
      this.#recordLease = await this.#chooseLease([stored?.lease, this.#recordLease], options);
    }
    if (stored?.lease === this.#recordLease && decodeText(stored.value) === this.#value) return;
    const success = [put(key, Buffer.from(this.#value), this.#recordLease)];
    await this.#client.txn({ compare: [hasLease(this.#key(true), liveLease)], success }, options);
  }

  /** Reuses the predecessor's lease if possible, because it would otherwise linger in the store for days. */
  async #chooseLease(candidates: readonly (bigint | undefined)[], options: CallOptions): Promise<bigint> {
    for (const id of candidates) {
      if (id && (await this.#client.leaseKeepAliveOnce(id, options)).TTL === NODE_RECORD_TTL_SECONDS) return id;
    }
    return (await this.#client.leaseGrant(NODE_RECORD_TTL_SECONDS, options)).ID;
  }

  /** An older process can hold the key if it has just moved to this slot, or if a restore brought its key back. */
  async #resolveConflict(options: CallOptions): Promise<void> {
    const holder = getKeyValueAt(await this.#client.txn({ success: [get(this.#key(true))] }, options), 0);
    if (holder === undefined) return;
    this.#isReclaiming = Number(decodeText(holder.value)) < this.#startedMs;
    if (this.#isReclaiming) return;
    this.#liveLease = undefined;
    this.#recordLease = undefined;
    if (++this.#slot <= NAME_SLOTS_MAX) return;
    this.#options.log.warn({}, `cannot report this node: more than ${NAME_SLOTS_MAX} processes have the same name`);
  }
}

function findStaleReaders(readers: Readers): ReportedStaleness[] {
  return Object.entries(readers).flatMap(([reader, freshness]) =>
    freshness?.state === 'stale' ? { reader, cause: freshness.cause, since: freshness.confirmedAt?.toISOString() } : [],
  );
}
