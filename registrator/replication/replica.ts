/**
 * One of several agent replicas for a Kubernetes cluster. The instance leases belong to the cluster: every replica
 * renews them, even if it cannot reach the API server, and each new leader adopts them. A failover therefore rewrites
 * no instances.
 *
 * A replica campaigns for leadership while its Kubernetes cache is current. If no replica is current, a replica whose
 * cache includes every written change takes over.
 */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import type { Client } from '../../client/etcd/client.ts';
import type { CallOptions } from '../../client/kv/api.ts';
import { ignoreDenial } from '../../client/kv/denial.ts';
import type { NodeReporter } from '../../client/presence/node-reporter.ts';
import { campaign, type Leadership } from '../../client/recipes/election.ts';
import { RosterError } from '../../core/errors.ts';
import { onAbort, sleep, waitForAbort } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { formatKubernetesElectionKey } from '../../model/fleet/kubernetes-record.ts';
import { formatNodePrefix } from '../../model/fleet/node-record.ts';
import type { KubernetesSource } from '../sources/kubernetes/source.ts';
import type { Reconciler } from '../write/reconcile.ts';
import { EtcdRegistry } from '../write/registries/etcd-registry.ts';
import { describeStoreError } from '../write/store-errors.ts';
import type { Writer, WriteStatus, WriteTarget } from '../write/writer.ts';
import { WriteCoverage } from './coverage.ts';
import { type FencedClient, fenceClient } from './fence.ts';
import {
  findNameConflict,
  publishRecord,
  readLastWrite,
  readSharedState,
  recordClusterName,
  type SharedState,
} from './shared-state.ts';

/** How long changes go unregistered after the leader crashes. */
const ELECTION_TTL_SECONDS = 5;
const POLL_MS = 1_000;
const RENEWALS_PER_TTL = 5;
/**
 * How long a stale leader waits before yielding to another candidate. If the API server is down for every replica, the
 * other candidates will have withdrawn by then, so the leader stays on and keeps applying overrides.
 */
const YIELD_AFTER_MS = 7_000;

export interface ReplicaDeps {
  readonly client: Client;
  readonly source: Pick<KubernetesSource, 'uid' | 'digest' | 'freshness' | 'resync' | 'isResyncing'>;
  readonly createReconciler: (target: WriteTarget) => Reconciler;
  readonly reporter: Pick<NodeReporter, 'pruneDeadSiblings'> | undefined;
  readonly cluster: string;
  readonly ttlSeconds: number;
  readonly callTimeoutMs: number;
  readonly log: Logger;
}

/** Spans a campaign and, if it succeeds, the resulting term. */
interface Candidacy {
  readonly end: AbortController;
  readonly ended: Promise<void>;
  /** True if the campaign started with a stale cache. Such a candidate skips the resync when elected. */
  readonly isResuming: boolean;
}

interface Term {
  readonly key: string;
  readonly client: FencedClient;
  readonly reconciler: Reconciler;
  readonly end: AbortController;
}

export class Replica implements Writer {
  readonly #deps: ReplicaDeps;
  /** The UUID distinguishes this process from earlier ones on the same host, whose caches it does not share. */
  readonly #name = `${hostname()}/${randomUUID()}`;
  readonly #stopController = new AbortController();
  /** Resolvers for pending {@link written} calls. */
  readonly #writeWaiters = new Set<() => void>();
  readonly #pollLoop: Promise<void>;
  #candidacy: Candidacy | undefined;
  #term: Term | undefined;
  #sharedState: SharedState | undefined;
  readonly #errors = { poll: '', election: '' };
  readonly #coverage = new WriteCoverage();
  /** Whether this replica was the most recent leader, in which case no other replica has written since. */
  #isLastLeader = false;
  #yieldAtMs = 0;
  #renewAtMs = 0;

  /** Starts polling immediately, because the leases may be about to expire. */
  constructor(deps: ReplicaDeps) {
    this.#deps = deps;
    this.#pollLoop = this.#run();
  }

  get isLeader(): boolean {
    return this.#term !== undefined;
  }

  get status(): WriteStatus {
    const status = this.#term?.reconciler.status;
    const trouble = status?.trouble || this.#errors.poll || this.#errors.election || this.#describeVacancy();
    return { denials: new Map(), transactions: 0, keys: 0, leases: 0, ...status, trouble };
  }

  start(): void {
    this.#updateCandidacy();
  }

  trigger(): void {
    this.#term?.reconciler.trigger();
  }

  /** On a standby, resolves once it is ready to take over. */
  written(): Promise<void> {
    const written = new Promise<void>((resolve) => this.#writeWaiters.add(resolve));
    if (this.#term !== undefined) void this.#awaitWrite(this.#term);
    return written;
  }

  /** Always leaves the instances and their hold markers in place, because the pods outlive the agent. */
  async close(): Promise<bigint[]> {
    this.#stopController.abort();
    this.#candidacy?.end.abort();
    await Promise.all([this.#pollLoop, this.#candidacy?.ended]);
    return [];
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopController;
    while (!signal.aborted) {
      await this.#poll().catch((error: unknown) => this.#handleError('poll', error));
      this.#updateCandidacy();
      await sleep(POLL_MS, signal);
    }
  }

  async #poll(): Promise<void> {
    const term = this.#term;
    const { record, candidates } = await this.#readShared(this.#stopController.signal);
    const conflict = this.#findConflict();
    // Do not renew leases that belong to another Kubernetes cluster with the same name.
    if (conflict !== undefined) return this.#setError('poll', conflict);
    await this.#renew(record?.leases ?? []);
    // Step down if this term's key is no longer first in the election.
    if (term !== undefined && candidates[0]?.key !== term.key) term.end.abort();
    else if (term !== undefined) await this.#publish(term, term.end.signal);
    else if (record !== undefined && candidates[0]?.replica !== this.#name) {
      if (candidates.some(({ replica }) => replica === this.#name)) this.#standBy();
    }
    this.#errors.poll = '';
    // Once a standby is present, any dead replica has been replaced, so its node record can be removed.
    if (term && candidates.length > 1) await this.#deps.reporter?.pruneDeadSiblings(this.#callOptions(term.end.signal));
  }

  #standBy(): void {
    if (this.#writeWaiters.size > 0)
      this.#deps.log.info({ leader: this.#sharedState?.candidates[0]?.replica }, 'standing by');
    this.#errors.election = '';
    this.#resolveWaiters([...this.#writeWaiters]);
  }

  async #renew(leases: readonly bigint[]): Promise<void> {
    const { client, ttlSeconds } = this.#deps;
    const nowMs = performance.now();
    if (nowMs < this.#renewAtMs) return;
    const options = this.#callOptions(this.#stopController.signal);
    await Promise.all(leases.map((id) => client.leaseKeepAliveOnce(id, options).catch(ignoreDenial)));
    this.#renewAtMs = nowMs + (ttlSeconds * 1_000) / RENEWALS_PER_TTL;
  }

  /**
   * Starts or withdraws this replica's candidacy. With a stale cache, a replica campaigns only if there are no other
   * candidates and it would not revert any write.
   */
  #updateCandidacy(): void {
    if (this.#sharedState === undefined || this.#stopController.signal.aborted) return;
    if (this.#findConflict() !== undefined) this.#candidacy?.end.abort();
    else if (this.#deps.source.freshness.state === 'current') {
      this.#yieldAtMs = performance.now() + YIELD_AFTER_MS;
      this.#startCampaign(false);
    } else if (!this.#deps.source.isResyncing) {
      const hasRival = this.#sharedState.candidates.some(({ replica }) => replica !== this.#name);
      if (this.isLeader) {
        if (hasRival && performance.now() > this.#yieldAtMs) this.#candidacy?.end.abort();
      } else if (this.#mayResume && !hasRival && (this.#candidacy?.isResuming ?? true)) this.#startCampaign(true);
      else this.#candidacy?.end.abort();
    }
  }

  /**
   * Whether this replica can lead from a stale cache without reverting a write. Having been the last leader is not
   * sufficient after a restore, which may have erased another leader's writes.
   */
  get #mayResume(): boolean {
    return this.#coverage.isComplete || (this.#isLastLeader && !this.#coverage.isStoreBehind);
  }

  #startCampaign(isResuming: boolean): void {
    const end = new AbortController();
    this.#candidacy ??= { end, isResuming, ended: this.#campaign(end, isResuming) };
  }

  async #campaign(end: AbortController, isResuming: boolean): Promise<void> {
    const { client, cluster } = this.#deps;
    try {
      const options = { signal: end.signal, ttlSeconds: ELECTION_TTL_SECONDS };
      const leadership = await campaign(client, formatKubernetesElectionKey(cluster), this.#name, options);
      this.#errors.election = '';
      onAbort(leadership.lost, () => end.abort());
      try {
        await this.#lead(leadership, end, isResuming);
      } finally {
        await leadership.resign(this.#callOptions());
      }
    } catch (error) {
      if (error !== end.signal.reason) this.#handleError('election', error);
    } finally {
      this.#candidacy = undefined;
    }
  }

  async #lead(leadership: Leadership, end: AbortController, isResuming: boolean): Promise<void> {
    const { source, createReconciler, cluster, log } = this.#deps;
    // Resync first: the previous leader may have seen newer state, and an older cache would resurrect deleted pods.
    if (!isResuming) await Promise.race([source.resync(), waitForAbort(end.signal)]);
    const { record } = await this.#readShared(end.signal);
    // Check again, because the shared state may have changed during the campaign.
    if (end.signal.aborted || this.#findConflict() !== undefined || (isResuming && !this.#mayResume)) return;
    const client = fenceClient(this.#deps.client, leadership, () => end.abort());
    const options = this.#callOptions(end.signal);
    // Record the new leader before any other write, so that the previous leader cannot resume and revert it. If the
    // user has lost permission for one of the lease's services, this write is denied and the reconciler replaces the
    // lease.
    if (record) await publishRecord(client, cluster, { ...record, leader: this.#name }, options).catch(ignoreDenial);
    await this.#warnIfRenamed(options);
    this.#isLastLeader = true;
    this.#yieldAtMs = performance.now() + YIELD_AFTER_MS;
    const reconciler = createReconciler({
      registry: new EtcdRegistry(client),
      markerClient: client,
      inheritedLeases: record?.leases ?? [],
      readDigest: () => source.digest,
    });
    const term = { key: leadership.key, client, reconciler, end };
    this.#term = term;
    log.info({ cluster }, 'elected leader');
    reconciler.start();
    void this.#awaitWrite(term);
    await waitForAbort(end.signal);
    this.#term = undefined;
    log.info({ cluster }, 'stepping down as leader');
    // The `restart` policy leaves the keys and hold markers in place for the next leader.
    await Promise.all([this.#publish(term), reconciler.close('keep')]);
  }

  async #warnIfRenamed(options: CallOptions): Promise<void> {
    const { client, source, cluster, log } = this.#deps;
    const previous = source.uid && (await recordClusterName(client, source.uid, cluster, options));
    if (previous)
      log.warn(
        { previous, cluster },
        'this cluster was registered under another name; repeat its drains and weight overrides',
      );
  }

  async #awaitWrite(term: Term): Promise<void> {
    // Take a snapshot, because callers that arrive later must wait for a later write.
    const waiting = [...this.#writeWaiters];
    await term.reconciler.written();
    await this.#publish(term, term.end.signal).catch((error: unknown) => this.#handleError('poll', error));
    this.#resolveWaiters(waiting);
  }

  #resolveWaiters(waiting: readonly (() => void)[]): void {
    for (const resolve of waiting) if (this.#writeWaiters.delete(resolve)) resolve();
  }

  /** Publishes the leader's lease IDs, so that standbys can renew them and the next leader can adopt them. */
  async #publish({ client, reconciler }: Term, signal?: AbortSignal): Promise<void> {
    const { cluster, source } = this.#deps;
    if (source.uid === undefined || reconciler.status.leases === 0) return;
    const record = { uid: source.uid, leader: this.#name, leases: reconciler.leaseIds };
    if (isDeepStrictEqual(record, this.#sharedState?.record)) return;
    await publishRecord(client, cluster, record, this.#callOptions(signal));
  }

  async #readShared(signal: AbortSignal): Promise<SharedState> {
    const { client, cluster, source } = this.#deps;
    this.#coverage.observe(await readLastWrite(client, cluster, this.#callOptions(signal)), source.digest);
    this.#sharedState = await readSharedState(client, cluster, this.#callOptions(signal));
    const { record } = this.#sharedState;
    if (record !== undefined && !this.isLeader) this.#isLastLeader = record.leader === this.#name;
    return this.#sharedState;
  }

  #describeVacancy(): string {
    const { freshness } = this.#deps.source;
    const isVacant = freshness.state === 'stale' && this.#sharedState?.candidates.length === 0;
    return isVacant ? `no replica can lead while kubernetes is stale: ${freshness.reason}` : '';
  }

  #findConflict(): string | undefined {
    return this.#sharedState && findNameConflict(this.#deps.cluster, this.#deps.source.uid, this.#sharedState);
  }

  #handleError(step: 'poll' | 'election', error: unknown): void {
    if (!(error instanceof RosterError)) throw error;
    if (error.kind !== 'cancelled')
      this.#setError(step, describeStoreError(error, [formatNodePrefix(this.#deps.cluster)]));
  }

  #setError(step: 'poll' | 'election', reason: string): void {
    if (!Object.values(this.#errors).includes(reason)) {
      this.#deps.log.warn({ reason }, 'cannot register Kubernetes Services; retrying');
    }
    this.#errors[step] = reason;
  }

  #callOptions(signal?: AbortSignal): CallOptions {
    return { timeoutMs: this.#deps.callTimeoutMs, ...(signal && { signal }) };
  }
}
