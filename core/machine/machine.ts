/**
 * The interface between the node driver and the replicated state machine (implemented by core/apply). Applying entries
 * is deterministic: the same entries in the same order produce the same state and results on every member.
 */
import type { RosterError } from '../errors.ts';
import type { ConfChange } from '../raft/conf-change.ts';
import type { ConfState } from '../raft/messages.ts';
import type { ByteString } from '../util/bytes.ts';
import type { V2StoreError } from '../v2/errors.ts';
import type { V2Result } from '../v2/node.ts';
import type { CredentialResponse } from '../wire/credentials.ts';
import type * as m from '../wire/messages.ts';
import type { InternalRequest, LeaseCheckpoint, MemberChange } from '../wire/stored.ts';

/** The result of applying an entry, keyed by the request field that is set. Headers contain only `revision`. */
export interface ApplyResults {
  put: m.PutResponse;
  delete_range: m.DeleteRangeResponse;
  txn: m.TxnResponse;
  compaction: m.CompactionResponse;
  v2: V2Result | V2StoreError;
  lease_grant: m.LeaseGrantResponse;
  lease_revoke: m.LeaseRevokeResponse;
  lease_checkpoint: EmptyResult;
  add: m.MemberAddResponse;
  promote: m.MemberPromoteResponse;
  remove: m.MemberRemoveResponse;
  member_update: m.MemberUpdateResponse;
  member_attributes: EmptyResult;
  cluster_version: EmptyResult;
  alarm: m.AlarmResponse;
  downgrade: EmptyResult;
  auth_enable: m.AuthEnableResponse;
  auth_disable: m.AuthDisableResponse;
  auth_user_add: m.AuthUserAddResponse;
  auth_user_delete: m.AuthUserDeleteResponse;
  auth_user_change_password: m.AuthUserChangePasswordResponse;
  auth_user_grant_role: m.AuthUserGrantRoleResponse;
  auth_user_revoke_role: m.AuthUserRevokeRoleResponse;
  auth_role_add: m.AuthRoleAddResponse;
  auth_role_delete: m.AuthRoleDeleteResponse;
  auth_role_grant_permission: m.AuthRoleGrantPermissionResponse;
  auth_role_revoke_permission: m.AuthRoleRevokePermissionResponse;
  /** `index` becomes part of the token. */
  auth_login: EmptyResult & { index: number };
  auth_tokens_renew: EmptyResult;
  auth_tokens_end: EmptyResult;
  credential_change: CredentialResponse;
}

export interface EmptyResult {
  header: m.ResponseHeader;
}

/** A request as submitted for proposal. The node adds the ID. */
export type ProposedRequest = Omit<InternalRequest, 'id'>;

/** The result of a request or a membership change, or the error that every replica computes. */
export type ResultOf<Request> = ApplyResults[keyof Request & keyof ApplyResults] | RosterError;
export type ApplyResult = ResultOf<ApplyResults>;

/** A log position and the cluster configuration at that position. */
export interface StatePoint {
  readonly index: number;
  readonly term: number;
  readonly conf: ConfState;
}

/** The leader's view of all members, including itself. */
export interface ClusterView {
  /** The last entry in the leader's log. */
  readonly lastIndex: number;
  /** Whether the member has sent a message within an election timeout. */
  isActive(id: bigint): boolean;
  /** The last entry that the member is known to have. */
  match(id: bigint): number;
}

/** Reads one durable state, unaffected by later changes. */
export interface StateReader {
  readonly point: StatePoint;
  /**
   * Returns about `bytesMax` bytes of rows (at least one row), starting at position `from` ('' is the start), in the
   * format that {@link StateWriter.write} accepts. `next` is the position to resume from, or `undefined` at the end.
   */
  read(from: ByteString, bytesMax: number): { rows: Uint8Array; next: ByteString | undefined };
  close(): void;
}

/** Writes an incoming state, separately from the current state. */
export interface StateWriter {
  /** Writes rows in the order in which they were read. Returns DATA_LOSS if they are corrupt. */
  write(rows: Uint8Array): RosterError | undefined;
  /** Whether the disk is falling behind, in which case no more rows should be requested. */
  readonly congested: boolean;
  /** Called when the disk has stored some of the rows, so that the writer may no longer be congested. */
  onDrain?: () => void;
  /** Drops the received rows. Not allowed after {@link Machine.install}. */
  discard(): void;
}

/**
 * How urgently background work needs a commit before it can continue: not at all (`none`), when other requests allow
 * (`due`), or immediately (`now`).
 */
export type CommitUrgency = 'none' | 'due' | 'now';

export interface Machine {
  /** Index and term of the last applied entry (after a restart: the last one in the backend). */
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** The configuration after entry `appliedIndex`. */
  readonly confState: ConfState;
  /** Whether entries record their proposal time and writes record their author. True once a version is agreed. */
  readonly keepsAuthors: boolean;
  /** Applies entry `index` of `term`; index is appliedIndex + 1. `request` is undefined for empty entries. */
  apply(index: number, term: number, request: InternalRequest | undefined): ApplyResult | undefined;
  /**
   * Applies an entry that changes the configuration to `conf`. Returns a MemberAddResponse, MemberPromoteResponse or
   * MemberRemoveResponse, or `undefined` when the entry has no context (it leaves a joint configuration).
   */
  applyConfChange(index: number, term: number, change: ConfChange, conf: ConfState): ApplyResult | undefined;
  /** Called after each batch of applied entries to deliver the batch's events to watchers together. */
  endBatch(): void;
  /**
   * Validates `change` against etcd's rules on the leader, before it is proposed. It cannot be rejected after that. No
   * other change is pending when this is called.
   */
  checkMemberChange(change: MemberChange, view: ClusterView): RosterError | undefined;
  /** Called when this node gains (true) or loses leadership. Starts or stops lease expiry. */
  setLeader(isLeader: boolean): void;
  /** Number of writes since the last commit, which are not yet durable in the backend. */
  readonly pendingWrites: number;
  /** Number of pending writes that only remove compacted revisions. Losing them in a crash is harmless. */
  readonly pendingRemovals: number;
  readonly commitWish: CommitUrgency;
  /** Makes the state up to appliedIndex durable in the background. An error is fatal. */
  commit(done: (error?: Error) => void): void;
  /**
   * Leader only. Returns up to `limit` expired leases, each at most once per retry interval. The node proposes their
   * revocation.
   */
  expiredLeases(limit: number): bigint[];
  /**
   * Leader only. Returns the remaining TTLs of up to `limit` long leases, each at most once per checkpoint interval,
   * for the node to propose.
   */
  leaseCheckpoints(limit: number): LeaseCheckpoint[];
  /**
   * Leader only. Resets the lease to its full TTL and returns that TTL in seconds, or `undefined` if the lease does not
   * exist or has expired.
   */
  renewLease(id: bigint): number | undefined;
  /** Builds the LeaseTimeToLive response. Leader only, because only the leader tracks the remaining TTL. */
  leaseTimeToLive(id: bigint, keys: boolean): m.LeaseTimeToLiveResponse;
  /**
   * Runs one short slice of background work, such as compaction or watcher catch-up. Returns true if more work remains.
   */
  work(): boolean;

  // ---- snapshots

  /** Reads the state as of the last completed commit. */
  read(): StateReader;
  /** Starts receiving a state. Only one state can be received at a time. */
  receive(): StateWriter;
  /**
   * Replaces the current state with the one received by `writer`. Makes the new state durable, loads it, and calls
   * `done` once it is active and appliedIndex is `point.index`. The old state stays readable until then. The new state
   * carries a snapshot mark, which shows that the log has not been reset to it, until {@link installed} is called. An
   * error is fatal.
   */
  install(writer: StateWriter, point: StatePoint, done: (error?: Error) => void): void;
  /**
   * Called once the log has been reset to start after the installed state. The next commit removes the snapshot mark.
   */
  installed(): void;
}
