/**
 * A single table of all operational errors: the code, the gRPC status, and etcd's exact message, which clients match as
 * a string. Each transport renders them in its own format.
 */

/** gRPC status codes (grpc/grpc doc/statuscodes.md). */
export const GrpcStatus = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;
export type GrpcStatus = (typeof GrpcStatus)[keyof typeof GrpcStatus];

const S = GrpcStatus;

/** Maps each code to its status and message (etcd v3.7 api/v3/v3rpc/rpctypes/error.go). */
const ERROR_TABLE = {
  EmptyKey: [S.INVALID_ARGUMENT, 'etcdserver: key is not provided'],
  KeyNotFound: [S.INVALID_ARGUMENT, 'etcdserver: key not found'],
  ValueProvided: [S.INVALID_ARGUMENT, 'etcdserver: value is provided'],
  LeaseProvided: [S.INVALID_ARGUMENT, 'etcdserver: lease is provided'],
  TooManyOps: [S.INVALID_ARGUMENT, 'etcdserver: too many operations in txn request'],
  DuplicateKey: [S.INVALID_ARGUMENT, 'etcdserver: duplicate key given in txn request'],
  InvalidClientAPIVersion: [S.INVALID_ARGUMENT, 'etcdserver: invalid client api version'],
  InvalidSortOption: [S.INVALID_ARGUMENT, 'etcdserver: invalid sort option'],
  Compacted: [S.OUT_OF_RANGE, 'etcdserver: mvcc: required revision has been compacted'],
  FutureRev: [S.OUT_OF_RANGE, 'etcdserver: mvcc: required revision is a future revision'],
  NoSpace: [S.RESOURCE_EXHAUSTED, 'etcdserver: mvcc: database space exceeded'],
  LeaseNotFound: [S.NOT_FOUND, 'etcdserver: requested lease not found'],
  LeaseExist: [S.FAILED_PRECONDITION, 'etcdserver: lease already exists'],
  LeaseTTLTooLarge: [S.OUT_OF_RANGE, 'etcdserver: too large lease TTL'],
  WatchCanceled: [S.CANCELLED, 'etcdserver: watch canceled'],
  MemberExist: [S.FAILED_PRECONDITION, 'etcdserver: member ID already exist'],
  PeerURLExist: [S.FAILED_PRECONDITION, 'etcdserver: Peer URLs already exists'],
  MemberNotEnoughStarted: [S.UNKNOWN, 'etcdserver: re-configuration failed due to not enough started members'],
  MemberBadURLs: [S.INVALID_ARGUMENT, 'etcdserver: given member URLs are invalid'],
  MemberNotFound: [S.NOT_FOUND, 'etcdserver: member not found'],
  MemberNotLearner: [S.FAILED_PRECONDITION, 'etcdserver: can only promote a learner member'],
  LearnerNotReady: [
    S.FAILED_PRECONDITION,
    'etcdserver: can only promote a learner member which is in sync with leader',
  ],
  TooManyLearners: [S.FAILED_PRECONDITION, 'etcdserver: too many learner members in cluster'],
  ClusterIDMismatch: [S.FAILED_PRECONDITION, 'etcdserver: cluster ID mismatch'],
  RequestTooLarge: [S.INVALID_ARGUMENT, 'etcdserver: request is too large'],
  RequestTooManyRequests: [S.UNKNOWN, 'etcdserver: too many requests'],
  RootUserNotExist: [S.FAILED_PRECONDITION, 'etcdserver: root user does not exist'],
  RootRoleNotExist: [S.FAILED_PRECONDITION, 'etcdserver: root user does not have root role'],
  UserAlreadyExist: [S.FAILED_PRECONDITION, 'etcdserver: user name already exists'],
  UserEmpty: [S.INVALID_ARGUMENT, 'etcdserver: user name is empty'],
  UserNotFound: [S.FAILED_PRECONDITION, 'etcdserver: user name not found'],
  RoleAlreadyExist: [S.FAILED_PRECONDITION, 'etcdserver: role name already exists'],
  RoleNotFound: [S.FAILED_PRECONDITION, 'etcdserver: role name not found'],
  RoleEmpty: [S.INVALID_ARGUMENT, 'etcdserver: role name is empty'],
  AuthFailed: [S.INVALID_ARGUMENT, 'etcdserver: authentication failed, invalid user ID or password'],
  PermissionNotGiven: [S.INVALID_ARGUMENT, 'etcdserver: permission not given'],
  PermissionDenied: [S.PERMISSION_DENIED, 'etcdserver: permission denied'],
  RoleNotGranted: [S.FAILED_PRECONDITION, 'etcdserver: role is not granted to the user'],
  PermissionNotGranted: [S.FAILED_PRECONDITION, 'etcdserver: permission is not granted to the role'],
  AuthNotEnabled: [S.FAILED_PRECONDITION, 'etcdserver: authentication is not enabled'],
  InvalidAuthToken: [S.UNAUTHENTICATED, 'etcdserver: invalid auth token'],
  InvalidAuthMgmt: [S.INVALID_ARGUMENT, 'etcdserver: invalid auth management'],
  AuthOldRevision: [S.INVALID_ARGUMENT, 'etcdserver: revision of auth store is old'],
  NoLeader: [S.UNAVAILABLE, 'etcdserver: no leader'],
  NotLeader: [S.FAILED_PRECONDITION, 'etcdserver: not leader'],
  LeaderChanged: [S.UNAVAILABLE, 'etcdserver: leader changed'],
  NotCapable: [S.FAILED_PRECONDITION, 'etcdserver: not capable'],
  Stopped: [S.UNAVAILABLE, 'etcdserver: server stopped'],
  Timeout: [S.UNAVAILABLE, 'etcdserver: request timed out'],
  TimeoutDueToLeaderFail: [S.UNAVAILABLE, 'etcdserver: request timed out, possibly due to previous leader failure'],
  TimeoutDueToConnectionLost: [S.UNAVAILABLE, 'etcdserver: request timed out, possibly due to connection lost'],
  TimeoutWaitAppliedIndex: [
    S.UNAVAILABLE,
    'etcdserver: request timed out, waiting for the applied index took too long',
  ],
  Unhealthy: [S.UNAVAILABLE, 'etcdserver: unhealthy cluster'],
  Corrupt: [S.DATA_LOSS, 'etcdserver: corrupt cluster'],
  NotSupportedForLearner: [S.FAILED_PRECONDITION, 'etcdserver: rpc not supported for learner'],
  BadLeaderTransferee: [S.FAILED_PRECONDITION, 'etcdserver: bad leader transferee'],
  WrongDowngradeVersionFormat: [S.INVALID_ARGUMENT, 'etcdserver: wrong downgrade target version format'],
  InvalidDowngradeTargetVersion: [S.INVALID_ARGUMENT, 'etcdserver: invalid downgrade target version'],
  ClusterVersionUnavailable: [S.FAILED_PRECONDITION, 'etcdserver: cluster version not found during downgrade'],
  DowngradeInProcess: [S.FAILED_PRECONDITION, 'etcdserver: cluster has a downgrade job in progress'],
  NoInflightDowngrade: [S.FAILED_PRECONDITION, 'etcdserver: no inflight downgrade job'],
  Canceled: [S.CANCELLED, 'etcdserver: request canceled'],
  DeadlineExceeded: [S.DEADLINE_EXCEEDED, 'etcdserver: context deadline exceeded'],
  /** Roster-specific: a conditional write from the Roster client did not match its key's revision. */
  ConditionFailed: [S.FAILED_PRECONDITION, 'condition not met'],
  // Roster-specific: tokens and enrollment.
  TokenUnknown: [S.UNAUTHENTICATED, 'the token is not known to this cluster'],
  TokenExpired: [S.UNAUTHENTICATED, 'the token has expired'],
  TokenRevoked: [S.UNAUTHENTICATED, 'the token has been revoked'],
  TokenNotFound: [S.NOT_FOUND, 'no token has this name'],
  TokenAlreadyExist: [S.ALREADY_EXISTS, 'a token with this name already exists'],
  TokensUnsupported: [S.FAILED_PRECONDITION, 'tokens and revocation require a Roster cluster that has fully started'],
  /** Results only from replaying a stored log entry. */
  DowngradeLosesCredentials: [
    S.FAILED_PRECONDITION,
    'the target version would reject all tokens and enrolled hosts, and accept revoked certificates',
  ],
  PoolHasRootRole: [S.PERMISSION_DENIED, 'the user of a join token or host must not have the root role'],
  HostNameInUse: [S.ALREADY_EXISTS, 'another host has this node name; it becomes free after a minute without use'],
  HostRevoked: [S.PERMISSION_DENIED, 'this node name has been revoked'],
  HostLimitReached: [S.RESOURCE_EXHAUSTED, 'the join token has reached its host limit'],
  CertificateRequired: [S.UNAUTHENTICATED, 'a client certificate is required while authentication is disabled'],
} as const satisfies Record<string, readonly [GrpcStatus, string]>;

/** Identifies a specific failure, such as `LeaseNotFound`, independently of its message. */
export type ErrorCode = keyof typeof ERROR_TABLE;

/**
 * What an error means to the caller:
 * - `cancelled`: the caller aborted the call or closed the client.
 * - `unreachable`: no server responded in time. A write may still have been applied.
 * - `refused`: the request was rejected and cannot succeed as is.
 */
export type ErrorKind = 'cancelled' | 'unreachable' | 'refused';

/**
 * An operational error, caused by a request or the environment rather than a bug in Roster. `code` is the key in the
 * error table, or `Other` for an error with no etcd equivalent. `status` is the gRPC status, and `message` is the text
 * that clients see.
 */
export class RosterError extends Error {
  /** Distinguishes this class from other errors in logs and stack traces. */
  override name = 'RosterError';
  /** The specific failure, or `Other` if it has no code of its own. */
  readonly code: ErrorCode | 'Other';
  /** The gRPC status, one of the values of `GrpcStatus`. */
  readonly status: GrpcStatus;

  /** Creates an error, for example to simulate a failure in a test. */
  constructor(code: ErrorCode | 'Other', status: GrpcStatus, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.status = status;
  }

  /** Whether the call was canceled, no server was reachable, or the request was rejected. */
  get kind(): ErrorKind {
    if (this.status === GrpcStatus.CANCELLED) return 'cancelled';
    const unreachable = this.status === GrpcStatus.UNAVAILABLE || this.status === GrpcStatus.DEADLINE_EXCEEDED;
    return unreachable ? 'unreachable' : 'refused';
  }
}

export function hasCode(error: unknown, ...codes: readonly RosterError['code'][]): boolean {
  return error instanceof RosterError && codes.includes(error.code);
}

/**
 * Whether the same request might succeed later because the cluster is unreachable or overloaded. This does not make a
 * write safe to retry, because an unreachable cluster may have applied it.
 */
export function isTransient(error: unknown): boolean {
  return error instanceof RosterError && (error.kind === 'unreachable' || error.code === 'RequestTooManyRequests');
}

/** Whether the store has rejected the request for a reason other than overload. */
export function isPermanent(error: unknown): error is RosterError {
  return error instanceof RosterError && error.kind === 'refused' && !isTransient(error);
}

/** Creates the error for `code`, with etcd's message. */
export function rosterError(code: ErrorCode): RosterError {
  const [status, text] = ERROR_TABLE[code];
  return new RosterError(code, status, text);
}

/** Creates an error that has no etcd equivalent, with a custom status and message. */
export function otherError(status: GrpcStatus, text: string, options?: ErrorOptions): RosterError {
  return new RosterError('Other', status, text, options);
}

const codesByMessage: ReadonlyMap<string, ErrorCode> = new Map(
  (Object.keys(ERROR_TABLE) as ErrorCode[]).map((code) => [ERROR_TABLE[code][1], code]),
);

/**
 * Reconstructs an error received from a server. Looks up `text` in the error table, and falls back to a generic error
 * with `status` and `text`.
 */
export function errorFromText(status: GrpcStatus, text: string, options?: ErrorOptions): RosterError {
  const code = codesByMessage.get(text);
  if (code === undefined) return otherError(status, text, options);
  return new RosterError(code, ERROR_TABLE[code][0], text, options);
}
