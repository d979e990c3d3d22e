/**
 * The replicated state machine. Applies log entries and returns their results, identically on every replica. Holds a
 * node's keys, leases, members, users, and watches, and records the last applied entry in the same commit as its
 * effects. The result of an entry never depends on a clock.
 */

import { AuthStore } from '../auth/auth-store.ts';
import { authorizeEntry } from '../auth/authorization.ts';
import { isActive } from '../auth/credential-rules.ts';
import { INITIAL_TOKEN_LIMITS, TOKEN_LIMITS } from '../auth/login-tokens.ts';
import { RosterError, rosterError } from '../errors.ts';
import type { Lessor } from '../lease/lessor.ts';
import type {
  ApplyResult,
  ClusterView,
  CommitUrgency,
  EmptyResult,
  Machine,
  StatePoint,
  StateWriter,
} from '../machine/machine.ts';
import {
  AUTHORS_MIN_VERSION,
  CREDENTIALS_MIN_VERSION,
  TOKEN_LIMITS_MIN_VERSION,
} from '../membership/feature-versions.ts';
import { Membership } from '../membership/membership.ts';
import { compareRosterVersions, minRosterVersion, parseRosterVersion } from '../membership/roster-versions.ts';
import { checkMemberChange, type MembershipLimits } from '../membership/rules.ts';
import type { Backend } from '../mvcc/backend.ts';
import type { HashRule, KvHashResult } from '../mvcc/kv-hash.ts';
import type { RevisionEvents } from '../mvcc/kv-store.ts';
import type { StoreSource } from '../mvcc/pinned-store.ts';
import type { Staging } from '../mvcc/staging.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { ConfChange } from '../raft/conf-change.ts';
import type { ConfState } from '../raft/messages.ts';
import { LEASE_BYTES } from '../rpc/cost.ts';
import { assert } from '../util/assert.ts';
import { V2Counts } from '../v2/counts.ts';
import { type V2Query, V2Reader } from '../v2/reader.ts';
import { applyV2, expireNode, findLeasedNode } from '../v2/write.ts';
import type { WatchHub } from '../watch/watch-hub.ts';
import { decode } from '../wire/binary.ts';
import type {
  CompactionRequest,
  CompactionResponse,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseTimeToLiveResponse,
  Member,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../wire/messages.ts';
import {
  type CredentialChange,
  type DowngradeTarget,
  type InternalRequest,
  type LeaseCheckpoint,
  type LeaseCheckpointRequest,
  MemberChange,
  type V2Request,
} from '../wire/stored.ts';
import { Alarms } from './alarms.ts';
import { type AppliedState, createEmptyAppliedState, writeAppliedState } from './applied.ts';
import { applyAuthRequest } from './auth-requests.ts';
import { resolveAuthor } from './author.ts';
import { applyDeleteRange, applyPut } from './changes.ts';
import { ChildrenReader, type ChildrenRequest } from './children-reader.ts';
import { CompactionPacer } from './compaction-pacer.ts';
import { applyCredentialChange } from './credential-requests.ts';
import { HashQueue } from './hashes.ts';
import { createHeader } from './header.ts';
import {
  applyClusterVersion,
  applyDowngrade,
  applyMemberAttributes,
  applyMemberChange,
  applyMemberUpdate,
} from './member-requests.ts';
import { executeBoundedRange, executeRange } from './range.ts';
import { RangeReader } from './range-reader.ts';
import { clearSnapshotMark, type SnapshotMark } from './snapshot-mark.ts';
import { Snapshots } from './snapshots.ts';
import { type OpenState, type RestoredPosition, restoreState, type State } from './state.ts';
import type { ViewReader } from './state-reader.ts';
import { applyTxn, readTxn } from './txn.ts';

export interface StateMachineOptions {
  state: State;
  /** Opens the state of another backend, which may replace the current one later. */
  open: OpenState;
  staging: Staging | undefined;
  hub: WatchHub;
  /** Added to every lease's TTL when this node becomes the leader: one election timeout. */
  leaseExtensionMs: number;
  /** See STAGED_COMMIT_BYTES. */
  stagedCommitBytes: number;
  membershipLimits: MembershipLimits;
}

/** Indicates that the state written by {@link StateMachine.bootstrap} has not been recorded yet. */
const NEVER_RECORDED = -1;

export class StateMachine implements Machine {
  readonly hub: WatchHub;
  /** This object keeps its identity when a snapshot replaces the state. */
  readonly membership: Membership;
  /** Keeps its identity across snapshots, like {@link membership}. */
  readonly auth: AuthStore;
  /** Keeps its identity across snapshots, like {@link membership}. */
  readonly alarms: Alarms;
  /** Called when {@link work} has more work to do. */
  onWork: (() => void) | undefined;
  /** Called when a compaction starts removing revisions and when it finishes. */
  onCompaction: ((inProgress: boolean) => void) | undefined;
  /** Called with the changes of each revision. Not called when a snapshot replaces {@link store}. */
  onRevision: ((batch: RevisionEvents) => void) | undefined;
  /** Called with the TTL of each lease that is granted. */
  onLeaseGranted: ((ttlSeconds: number) => void) | undefined;
  /** Lease operations in this process, for metrics. */
  readonly leaseCounts = { granted: 0, revoked: 0, renewed: 0 };
  /** v2 operations in this process, for metrics. */
  readonly v2Counts = new V2Counts();
  readonly #leaseExtensionMs: number;
  readonly #membershipLimits: MembershipLimits;
  readonly #snapshots: Snapshots;
  readonly #hashes = new HashQueue();
  readonly #compaction = new CompactionPacer({
    state: () => this.#state,
    commit: (done) => this.commit(done),
    onWork: () => this.onWork?.(),
    onInProgressChange: (underWay) => this.onCompaction?.(underWay),
  });
  #state: State;
  #applied: AppliedState = createEmptyAppliedState();
  /** See {@link Machine.keepsAuthors}. */
  keepsAuthors = false;
  #snapshotMark: SnapshotMark | undefined;
  /** The index recorded by the last commit. */
  #recordedIndex = 0;
  /** Background tasks. {@link work} runs them round-robin so that no task starves the others. */
  readonly #backgroundTasks: readonly { hasWork(): boolean; work(): void }[];
  #taskIndex = 0;
  readonly #source: StoreSource = { store: () => this.store, pin: () => this.#compaction.pin() };

  /** See createStateMachine. If the backend is not empty, run {@link restore} to completion before use. */
  constructor(options: StateMachineOptions) {
    this.#state = options.state;
    this.hub = options.hub;
    this.membership = new Membership(options.state.backend);
    this.auth = new AuthStore(options.state.backend);
    this.alarms = new Alarms(options.state.backend);
    this.#leaseExtensionMs = options.leaseExtensionMs;
    this.#membershipLimits = options.membershipLimits;
    this.#snapshots = new Snapshots(options.state.backend, {
      staging: options.staging,
      open: options.open,
      commitBytes: options.stagedCommitBytes,
      onInstalled: (state, restored) => this.#replaceState(state, restored),
      onWork: () => this.onWork?.(),
    });
    this.#backgroundTasks = [
      { hasWork: () => this.#snapshots.hasWork, work: () => this.#snapshots.work() },
      { hasWork: () => this.#compaction.hasWork, work: () => this.#compaction.work() },
      { hasWork: () => this.hub.hasPendingWork, work: () => void this.hub.work() },
      { hasWork: () => this.#hashes.hasWork, work: () => this.#hashes.work(this.#state) },
    ];
  }

  /** The current backend. A snapshot replaces it along with the store and the lessor, so do not keep a reference. */
  get backend(): Backend {
    return this.#state.backend;
  }

  /** See {@link backend}. */
  get store(): MvccStore {
    return this.#state.store;
  }

  /** See {@link backend}. */
  get lessor(): Lessor {
    return this.#state.lessor;
  }

  /**
   * Loads the state from the backend, for a few milliseconds per step, and yields the number of rows read in the
   * current bucket. Throws a RosterError when the data is inconsistent.
   */
  *restore(): Generator<number, void> {
    assert(this.#applied.index === 0, 'a state is restored once, before any entry is applied');
    this.#activate(yield* restoreState(this.#state));
  }

  /**
   * Writes the initial members and voters for a member that has no log yet. Both are empty if a snapshot will supply
   * them. Must be committed before the log is created.
   */
  bootstrap(members: readonly Member[], conf: ConfState): void {
    assert(this.#applied.conf.voters.length === 0, 'a member is bootstrapped once');
    this.membership.bootstrap(members);
    this.#applied.conf = conf;
    this.#recordedIndex = NEVER_RECORDED;
  }

  get appliedIndex(): number {
    return this.#applied.index;
  }

  /** Term of the last applied entry. */
  get appliedTerm(): number {
    return this.#applied.term;
  }

  get confState(): ConfState {
    return this.#applied.conf;
  }

  /** The minimum version across all members, as agreed in the log. Empty until the members have agreed. */
  get agreedVersion(): string {
    return this.#applied.release;
  }

  /**
   * Whether all members support the features introduced in version `release`. Until they do, those features must not be
   * written to the log or the store, because older members would halt.
   */
  allMembersSupport(release: string): boolean {
    return compareRosterVersions(this.#applied.release, release) >= 0;
  }

  /** Set between installing a snapshot and resetting the log; see core/log/after-snapshot.ts. */
  get snapshotMark(): SnapshotMark | undefined {
    return this.#snapshotMark;
  }

  // ---- Machine

  apply(index: number, term: number, request: InternalRequest | undefined): ApplyResult | undefined {
    this.#assertNextEntry(index, term);
    const { revision } = this.store;
    const result = request === undefined ? undefined : this.#run(request, index);
    if (this.store.revision > revision && request?.time_ms !== undefined)
      this.store.recordAuthor(resolveAuthor(request, this.auth.credentials));
    this.#applied.index = index;
    this.#applied.term = term;
    return result;
  }

  applyConfChange(index: number, term: number, change: ConfChange, conf: ConfState): ApplyResult | undefined {
    this.#assertNextEntry(index, term);
    const { context } = change;
    const result = context.length === 0 ? undefined : applyMemberChange(this.membership, decode(MemberChange, context));
    this.#applied = { index, term, conf, release: this.#applied.release };
    this.#dropRemovedMemberAlarms();
    return result;
  }

  endBatch(): void {
    this.hub.deliver();
  }

  checkMemberChange(change: MemberChange, view: ClusterView): RosterError | undefined {
    return checkMemberChange(this.membership, change, view, this.#membershipLimits);
  }

  setLeader(isLeader: boolean): void {
    this.lessor.setPrimary(isLeader, this.#leaseExtensionMs);
  }

  get pendingWrites(): number {
    return this.backend.pendingWrites + (this.#applied.index === this.#recordedIndex ? 0 : 1);
  }

  get pendingRemovals(): number {
    return this.#compaction.pendingRemovals;
  }

  get commitWish(): CommitUrgency {
    return this.#compaction.commitWish;
  }

  commit(done: (error?: Error) => void): void {
    if (this.#applied.index !== this.#recordedIndex) {
      writeAppliedState(this.backend, this.#applied);
      this.#recordedIndex = this.#applied.index;
    }
    this.store.authors.flush();
    this.backend.commit(done);
    this.#compaction.onCommit();
  }

  expiredLeases(limit: number): bigint[] {
    return this.lessor.takeExpiredLeases(limit);
  }

  leaseCheckpoints(limit: number): LeaseCheckpoint[] {
    return this.lessor.checkpoints(limit);
  }

  renewLease(id: bigint): number | undefined {
    this.leaseCounts.renewed++;
    return this.lessor.renew(id);
  }

  leaseTimeToLive(id: bigint, keys: boolean): LeaseTimeToLiveResponse {
    const lease = this.lessor.timeToLive(id);
    return {
      header: createHeader(this.store.revision),
      ID: id,
      TTL: lease?.remainingSeconds ?? -1,
      grantedTTL: lease?.ttlSeconds ?? 0,
      keys: lease !== undefined && keys ? lease.keys() : [],
    };
  }

  work(): boolean {
    const tasks = this.#backgroundTasks;
    for (let tried = 0; tried < tasks.length; tried++) {
      this.#taskIndex = (this.#taskIndex + 1) % tasks.length;
      const task = tasks[this.#taskIndex]!;
      if (!task.hasWork()) continue;
      task.work();
      break;
    }
    return tasks.some((task) => task.hasWork());
  }

  read(): ViewReader {
    return this.#snapshots.read();
  }

  receive(): StateWriter {
    return this.#snapshots.receive();
  }

  install(writer: StateWriter, point: StatePoint, done: (error?: Error) => void): void {
    this.#snapshots.install(writer, point, done);
  }

  installed(): void {
    assert(this.#snapshotMark !== undefined, 'a snapshot has been installed');
    this.#snapshotMark = undefined;
    clearSnapshotMark(this.backend);
  }

  /** Whether a compaction still has revisions to remove. */
  get compacting(): boolean {
    return this.#compaction.inProgress;
  }

  /** Total size of all rows that grow with use, including history. The quota applies to this value. */
  get usedBytes(): number {
    const { live, history } = this.store.bytes;
    return live + history + this.store.authors.bytes + this.lessor.size * LEASE_BYTES;
  }

  // ---- reads for the RPC handlers

  /** See {@link executeRange}. */
  range(request: RangeRequest): RangeResponse | RosterError {
    return executeRange(this.store, request);
  }

  /** See {@link executeBoundedRange}. */
  boundedRange(request: RangeRequest, bytesMax: number, opaque: boolean): RangeResponse | RosterError | undefined {
    return executeBoundedRange(this.store, request, bytesMax, opaque);
  }

  /** Incremental version of {@link range}; see {@link RangeReader}. */
  rangeReader(request: RangeRequest): RangeReader | RosterError {
    return RangeReader.open(this.#source, request);
  }

  /** Opens an incremental reader for the direct children of a prefix; see {@link ChildrenReader}. */
  openChildrenReader(request: ChildrenRequest): ChildrenReader | RosterError {
    return ChildrenReader.open(this.#source, request);
  }

  /** `request` must have passed checkTxn and isReadOnly. */
  readTxn(request: TxnRequest): TxnResponse | RosterError {
    return readTxn(this.store, request);
  }

  /** Opens an incremental reader for a v2 API file or directory; see {@link V2Reader}. The caller must close it. */
  openV2Reader(query: V2Query): V2Reader {
    return new V2Reader(this.#source, query);
  }

  /** Calls `done` once all removals from the applied compaction at `revision` are durable. */
  whenCompacted(revision: number, done: (error?: Error) => void): void {
    assert(revision <= this.store.compactRevision, 'the compaction has been applied');
    this.#compaction.whenDone(done);
  }

  /**
   * See KvHash. A `revision` of 0 means the current revision. May fail with Compacted, FutureRev, or
   * RequestTooManyRequests.
   */
  hashKeys(revision: number, done: (result: KvHashResult | RosterError) => void, rule: HashRule = 'etcd'): void {
    if (this.#hashes.isFull) done(rosterError('RequestTooManyRequests'));
    else this.#addHash(() => this.#hashes.add({ kind: 'keys', revision, rule, done }));
  }

  /** See BackendHash: a hash of everything applied so far. May fail with RequestTooManyRequests. */
  hashBackend(done: (result: number | RosterError) => void): void {
    this.commit((error) => {
      if (error !== undefined) done(rosterError('Stopped'));
      else if (this.#hashes.isFull) done(rosterError('RequestTooManyRequests'));
      else this.#addHash(() => this.#hashes.add({ kind: 'backend', done }));
    });
  }

  // ---- internals

  #addHash(add: () => void): void {
    add();
    this.onWork?.();
  }

  #assertNextEntry(index: number, term: number): void {
    assert(index === this.#applied.index + 1, 'entries are applied once each, in order');
    assert(term >= this.#applied.term, 'terms never go back');
  }

  /** Activates a restored state, resuming after the entry recorded in its backend. */
  #activate({ applied, pending }: RestoredPosition): void {
    this.#applied = applied;
    this.#recordedIndex = applied.index;
    this.#setAgreedVersion(applied.release);
    this.#snapshotMark = pending;
    this.membership.restore(this.backend);
    this.auth.restore(this.backend);
    this.alarms.restore(this.backend);
    this.#compaction.resume();
  }

  #replaceState(state: State, restored: RestoredPosition): void {
    assert(restored.applied.index > this.#applied.index, 'a snapshot never takes the state back');
    assert(!this.lessor.primary, 'a leader installs no snapshot');
    this.#state = state;
    this.#activate(restored);
    this.hub.replaceStore(state.store);
    this.#hashes.restart();
    this.onWork?.();
  }

  /** Drops the alarms of removed members. */
  #dropRemovedMemberAlarms(): void {
    for (const { memberID } of this.alarms.list()) {
      if (this.membership.isRemoved(memberID)) this.alarms.clearMemberAlarms(memberID);
    }
  }

  /** Permissions are checked at apply time, in log order, so that all replicas agree. */
  #run(request: InternalRequest, index: number): ApplyResult {
    const authError = this.auth.enabled ? authorizeEntry(this.auth, request, this.lessor) : undefined;
    return authError ?? this.alarms.refusal(request) ?? this.#dispatch(request, index);
  }

  #dispatch(request: InternalRequest, index: number): ApplyResult {
    if (request.put !== undefined) return this.#put(request.put);
    if (request.txn !== undefined) return applyTxn(this.store, this.lessor, request.txn);
    if (request.delete_range !== undefined) return this.#deleteRange(request.delete_range);
    if (request.lease_grant !== undefined) return this.#leaseGrant(request.lease_grant);
    if (request.lease_revoke !== undefined) return this.#leaseRevoke(request.lease_revoke);
    if (request.v2 !== undefined) return this.#applyV2(request.v2, request.id);
    if (request.compaction !== undefined) return this.#compact(request.compaction);
    if (request.lease_checkpoint !== undefined) return this.#leaseCheckpoint(request.lease_checkpoint);
    if (request.member_update !== undefined) return applyMemberUpdate(this.membership, request.member_update);
    if (request.member_attributes !== undefined)
      return applyMemberAttributes(this.membership, request.member_attributes);
    if (request.alarm !== undefined) return this.alarms.apply(request.alarm, this.store.revision);
    if (request.downgrade !== undefined) return this.#downgrade(request.downgrade, request.time_ms ?? 0);
    if (request.credential_change !== undefined)
      return this.#changeCredentials(request.credential_change, request, index);
    if (request.cluster_version !== undefined) {
      this.#setAgreedVersion(request.cluster_version.release);
      return applyClusterVersion(this.membership, request.cluster_version);
    }
    const result = applyAuthRequest(this.auth, request, index, this.store.revision);
    assert(result !== undefined, 'an entry holds a request this version knows');
    return result;
  }

  #changeCredentials(change: CredentialChange, { time_ms, requester }: InternalRequest, index: number): ApplyResult {
    // A downgrade may have begun since the entry was proposed.
    if (time_ms === undefined || !this.allMembersSupport(CREDENTIALS_MIN_VERSION))
      return rosterError('TokensUnsupported');
    const memberIds = this.membership.members.map(({ ID }) => ID);
    const outcome = applyCredentialChange({ auth: this.auth, index, timeMs: time_ms, requester, memberIds }, change);
    return outcome instanceof RosterError ? outcome : { header: createHeader(this.store.revision), ...outcome };
  }

  /** From this entry on, nothing is written that the target version cannot read. */
  #downgrade(target: DowngradeTarget, timeMs: number): EmptyResult | RosterError {
    // The API rejects such a target, but stored logs can contain one.
    if (predatesCredentials(target.version)) {
      const { credentials, tokens } = this.auth;
      const isLossless =
        credentials.revokedCertificates.size === 0 && credentials.filter((each) => isActive(each, timeMs)).length === 0;
      if (!isLossless && target.force !== true) return rosterError('DowngradeLosesCredentials');
      credentials.clear();
      tokens.revokeDerived();
    }
    const release = parseRosterVersion(target.version);
    if (release !== undefined) this.#setAgreedVersion(minRosterVersion(this.#applied.release, release));
    return applyDowngrade(this.membership, target);
  }

  /** Records that every member runs at least version `release`. */
  #setAgreedVersion(release: string): void {
    this.#applied.release = release;
    this.keepsAuthors = this.allMembersSupport(AUTHORS_MIN_VERSION);
    this.auth.tokens.limits = this.allMembersSupport(TOKEN_LIMITS_MIN_VERSION) ? TOKEN_LIMITS : INITIAL_TOKEN_LIMITS;
  }

  #put(request: PutRequest): PutResponse | RosterError {
    if (request.lease !== 0n && !this.lessor.has(request.lease)) return rosterError('LeaseNotFound');
    const writer = this.store.write();
    const result = applyPut(writer, request);
    writer.end();
    return result;
  }

  #deleteRange(request: DeleteRangeRequest): DeleteRangeResponse {
    const begin = this.store.revision;
    const writer = this.store.write();
    const result = applyDeleteRange(writer, request, begin);
    writer.end();
    return result;
  }

  #applyV2(request: V2Request, id: bigint): object {
    const result = applyV2(this.#state, request, id);
    this.v2Counts.recordWrite(request.op, !(result instanceof RosterError) && 'action' in result);
    return result;
  }

  #compact({ revision }: CompactionRequest): CompactionResponse | RosterError {
    const error = this.store.compact(revision);
    if (error !== undefined) return rosterError(error);
    this.#compaction.begin();
    return { header: createHeader(this.store.revision) };
  }

  #leaseGrant(request: LeaseGrantRequest): LeaseGrantResponse | RosterError {
    const granted = this.lessor.grant(request.ID, request.TTL);
    if (granted instanceof RosterError) return granted;
    this.leaseCounts.granted++;
    this.onLeaseGranted?.(granted.ttlSeconds);
    return { header: createHeader(this.store.revision), ID: granted.id, TTL: granted.ttlSeconds, error: '' };
  }

  #leaseCheckpoint({ checkpoints }: LeaseCheckpointRequest): EmptyResult {
    for (const checkpoint of checkpoints) this.lessor.checkpoint(checkpoint);
    return { header: createHeader(this.store.revision) };
  }

  /** Deletes the lease's keys in byte order and in one revision. A lease without keys creates no revision. */
  #leaseRevoke(request: LeaseRevokeRequest): LeaseRevokeResponse | RosterError {
    const v2 = findLeasedNode(this.store, request.ID, this.lessor.getKeys(request.ID));
    const keys = this.lessor.revoke(request.ID);
    if (keys instanceof RosterError) return keys;
    this.leaseCounts.revoked++;
    if (v2 !== undefined) {
      expireNode(this.#state, v2, keys);
      this.v2Counts.expired++;
    } else if (keys.length > 0) {
      const writer = this.store.write();
      for (const key of keys) writer.deleteRange(key, '');
      writer.end();
    }
    return { header: createHeader(this.store.revision) };
  }
}

function predatesCredentials(version: string): boolean {
  const release = parseRosterVersion(version);
  return release !== undefined && compareRosterVersions(release, CREDENTIALS_MIN_VERSION) < 0;
}
