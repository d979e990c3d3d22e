/**
 * The interface between the node driver and the replicated state machine (implemented by core/apply). Applying entries
 * is deterministic: the same entries in the same order give the same state and results on every member.
 */
import type { RosterError } from '../errors.ts';
import type { ConfChange } from '../raft/conf-change.ts';
import type { ConfState } from '../raft/messages.ts';
import type { ByteString } from '../util/bytes.ts';
import type { V2Refusal } from '../v2/errors.ts';
import type { V2Answer } from '../v2/node.ts';
import type * as m from '../wire/messages.ts';
import type { InternalRequest, LeaseCheckpoint, MemberChange } from '../wire/stored.ts';

/** What applying an entry answers, by the field of its request that is set. Headers have only their `revision`. */
export interface Results {
  put: m.PutResponse;
  delete_range: m.DeleteRangeResponse;
  txn: m.TxnResponse;
  compaction: m.CompactionResponse;
  v2: V2Answer | V2Refusal;
  lease_grant: m.LeaseGrantResponse;
  lease_revoke: m.LeaseRevokeResponse;
  lease_checkpoint: Done;
  add: m.MemberAddResponse;
  promote: m.MemberPromoteResponse;
  remove: m.MemberRemoveResponse;
  member_update: m.MemberUpdateResponse;
  member_attributes: Done;
  cluster_version: Done;
  alarm: m.AlarmResponse;
  downgrade: Done;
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
  auth_login: Done & { index: number };
  auth_tokens_renew: Done;
  auth_tokens_end: Done;
}

export interface Done {
  header: m.ResponseHeader;
}

/** A request as it is proposed: the node adds the id. */
export type ProposedRequest = Omit<InternalRequest, 'id'>;

/** The result of a request or a membership change, or the error that every replica computes. */
export type ResultOf<Request> = Results[keyof Request & keyof Results] | RosterError;
export type ApplyResult = ResultOf<Results>;

/** A position in the log, and the configuration there. */
export interface StatePoint {
  readonly index: number;
  readonly term: number;
  readonly conf: ConfState;
}

/** What only the leader knows about the members, itself included. */
export interface ClusterView {
  /** The last entry in the leader's log. */
  readonly lastIndex: number;
  /** Whether the member has sent a message within an election timeout. */
  isActive(id: bigint): boolean;
  /** The last entry that the member is known to have. */
  match(id: bigint): number;
}

/** A reader of one durable state. It is not affected by later changes. */
export interface StateReader {
  readonly point: StatePoint;
  /**
   * Returns the rows from position `from` on ('' is the start), about `bytesMax` bytes but at least one row, in the
   * form that {@link StateWriter.write} takes. `next` is where to continue; `undefined` at the end.
   */
  read(from: ByteString, bytesMax: number): { rows: Uint8Array; next: ByteString | undefined };
  close(): void;
}

/** A state that is being received, separate from the current one. */
export interface StateWriter {
  /** Writes rows in the order in which they were read. Returns DATA_LOSS when they are damaged. */
  write(rows: Uint8Array): RosterError | undefined;
  /** Whether the disk is behind, so that no more rows should be requested. */
  readonly congested: boolean;
  /** Drops the received rows. Not allowed after {@link Machine.install}. */
  discard(): void;
}

/**
 * What background work needs from the next commit before it can continue: nothing, a commit that yields to other
 * requests, or one now.
 */
export type CommitWish = 'none' | 'due' | 'now';

export interface Machine {
  /** Index and term of the last applied entry (after a restart: the last one in the backend). */
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** The configuration after entry `appliedIndex`. */
  readonly confState: ConfState;
  /**
   * Whether entries get the time at which they are proposed, and writes say who made them: all members understand that.
   */
  readonly keepsAuthors: boolean;
  /** Applies entry `index` of `term`; index is appliedIndex + 1. `request` is undefined for empty entries. */
  apply(index: number, term: number, request: InternalRequest | undefined): ApplyResult | undefined;
  /**
   * Applies an entry that changes the configuration to `conf`. Returns a MemberAddResponse, MemberPromoteResponse or
   * MemberRemoveResponse, or `undefined` when the entry has no context (it leaves a joint configuration).
   */
  applyConfChange(index: number, term: number, change: ConfChange, conf: ConfState): ApplyResult | undefined;
  /** Called after each batch of applied entries: sends their events to the watchers, together. */
  endBatch(): void;
  /**
   * Validates `change` by etcd's rules on the leader, before it is proposed. After that nothing rejects it. No other
   * change is pending.
   */
  checkMemberChange(change: MemberChange, view: ClusterView): RosterError | undefined;
  /** This node has become the leader (true) or has lost leadership: leases start or stop expiring. */
  setLeader(leading: boolean): void;
  /** Writes since the last commit, which are not durable in the backend yet. */
  readonly pendingWrites: number;
  /** The ones among them that only remove compacted revisions. Losing them in a crash does no harm. */
  readonly pendingRemovals: number;
  readonly commitWish: CommitWish;
  /** Makes the state up to appliedIndex durable in the background. An error is fatal. */
  commit(done: (error?: Error) => void): void;
  /** Leader only: at most `limit` expired leases, each once per retry interval. The node proposes their revocation. */
  expiredLeases(limit: number): bigint[];
  /**
   * Leader only: the remaining time of at most `limit` long leases, each once per checkpoint interval. The node
   * proposes it.
   */
  leaseCheckpoints(limit: number): LeaseCheckpoint[];
  /**
   * Leader only: resets the lease to its full time, which is returned in seconds; `undefined` if it does not exist or
   * has expired.
   */
  renewLease(id: bigint): number | undefined;
  /** Leader only, because only the leader tracks the remaining time: the response of LeaseTimeToLive. */
  leaseTimeToLive(id: bigint, keys: boolean): m.LeaseTimeToLiveResponse;
  /** Runs one short slice of background work (compaction, watchers that catch up). Returns true if there is more. */
  work(): boolean;

  // ---- snapshots

  /** Reads the state of the last completed commit. */
  read(): StateReader;
  /** Starts receiving a state. One at a time. */
  receive(): StateWriter;
  /**
   * Replaces the current state with the one received by `writer`: makes it durable, loads it, and calls `done` when it
   * is in force and appliedIndex is `point.index`. Until then the old state can be read. The new state is marked as not
   * followed by the log until {@link installed}. An error is fatal.
   */
  install(writer: StateWriter, point: StatePoint, done: (error?: Error) => void): void;
  /** The log now begins after the installed state: the next commit removes the mark. */
  installed(): void;
}
