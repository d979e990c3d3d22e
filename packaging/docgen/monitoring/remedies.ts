/** What each error means and how to fix it, as Markdown. The compiler requires an entry for every code. */
import type { ErrorCode } from '../../../core/errors.ts';

type Remedies = Partial<Record<ErrorCode, string>>;

export const KEY_REMEDIES = {
  EmptyKey: 'Specify a key. To select all keys, use a range.',
  KeyNotFound: '`ignore_value` and `ignore_lease` require an existing key.',
  ValueProvided: '`ignore_value` requires an empty value.',
  LeaseProvided: 'Do not combine `lease` with `ignore_lease`.',
  TooManyOps: 'Split the transaction or raise `--max-txn-ops`.',
  DuplicateKey: 'Write each key only once. A range delete counts as a write.',
  InvalidSortOption: 'Use a sort order and sort target that the API defines.',
  ConditionFailed: 'The key has changed; reread it.',
  Compacted: 'Reread the keys and watch from the new revision.',
  FutureRev: 'The revision is probably from another cluster.',
  NoSpace:
    '[Delete keys, raise the quota](../operations.md#manage-space) or [free disk space](../recovery.md#the-disk-is-full).',
  RequestTooLarge: 'Send less data or raise `--max-request-bytes`.',
  RequestTooManyRequests: 'The member is overloaded or throttling failed logins. Retry with backoff.',
  InvalidClientAPIVersion: 'Send the `client-api-version` metadata as valid UTF-8, or omit it.',
  LeaseNotFound: 'Recreate the keys with a new lease.',
  LeaseExist: 'Use another ID, or 0 to generate one.',
  LeaseTTLTooLarge: 'The maximum is 9,000,000,000 seconds.',
  WatchCanceled: 'The last response gives the reason.',
} satisfies Remedies;

export const AUTH_REMEDIES = {
  RootUserNotExist: 'Run `user add root`.',
  RootRoleNotExist: 'Run `user grant-role root root`.',
  UserAlreadyExist: 'Choose another name, or change the existing user.',
  UserEmpty: 'Log in.',
  UserNotFound: 'Check the name with `user list`.',
  RoleAlreadyExist: 'Choose another name, or change the existing role.',
  RoleNotFound: 'Check the name with `role list`.',
  RoleEmpty: 'Specify a name for the role.',
  AuthFailed: 'Also returned for passwordless users.',
  PermissionNotGiven: 'Include the permission to grant in the request.',
  PermissionDenied: 'Check `user get NAME --detail`.',
  RoleNotGranted: "Check the user's roles with `user get NAME`.",
  PermissionNotGranted: 'Specify the key range exactly as granted.',
  AuthNotEnabled: 'Connect without credentials, or run `auth enable`.',
  InvalidAuthToken: 'Log in again; clients do this automatically.',
  InvalidAuthMgmt:
    "Either the permission's key range is invalid, or you tried to remove the root user or role while authentication is enabled.",
  AuthOldRevision: 'Users or roles changed during the request. Retry.',
} satisfies Remedies;

export const CLUSTER_REMEDIES = {
  NoLeader: 'Run `rosterctl doctor` to find unreachable members.',
  NotLeader: 'Send the request to the leader.',
  LeaderChanged: 'It is safe to retry.',
  Timeout: 'Run `rosterctl doctor` to check for lost quorum or a slow disk.',
  TimeoutDueToLeaderFail: 'Wait for the election to finish.',
  TimeoutDueToConnectionLost: 'Check the network between the members.',
  DeadlineExceeded: "The caller's timeout expired.",
  TimeoutWaitAppliedIndex: 'Use another member.',
  Stopped: 'Use another member.',
  Canceled: 'The caller aborted the call or closed the client.',
  Corrupt: 'See [data corruption](../recovery.md#data-corruption).',
  Unhealthy: 'Restart unreachable members before changing membership.',
  NotCapable: 'Finish upgrading all members.',
  MemberExist: 'Check `member list`; the member has already been added.',
  PeerURLExist: 'Check `member list`.',
  MemberNotEnoughStarted: 'Start the missing members first.',
  MemberBadURLs: 'Use `http://`, `https://` or `unix://`.',
  MemberNotFound: 'Check the ID with `member list`.',
  MemberNotLearner: 'The member already votes.',
  LearnerNotReady: 'Wait for the learner to catch up.',
  TooManyLearners: 'Promote or remove a learner, or raise `--max-learners`.',
  ClusterIDMismatch: 'Check the endpoints.',
  NotSupportedForLearner: 'Learners serve only serializable reads.',
  BadLeaderTransferee: 'Choose an up-to-date voting member.',
  WrongDowngradeVersionFormat: 'Use `3.6` or `3.6.0`.',
  InvalidDowngradeTargetVersion: "Use the previous Roster version or etcd's previous minor version.",
  ClusterVersionUnavailable: 'Retry when all members are running.',
  DowngradeInProcess: 'Finish or cancel the downgrade.',
  NoInflightDowngrade: 'There is no downgrade to cancel.',
} satisfies Remedies;

export const TOKEN_REMEDIES = {
  TokenUnknown: 'The token belongs to another cluster, or is newer than a restored snapshot. Create a new one.',
  TokenExpired: 'Create a new token, or log in again.',
  TokenRevoked: 'The token or host was revoked, its user was deleted, or the password changed. Create a new token.',
  TokenNotFound: 'Check the name in the list of tokens.',
  TokenAlreadyExist: 'Choose another name, or revoke the existing token first.',
  TokensUnsupported: 'Start every member of a new cluster. With etcd, use a password or certificate.',
  DowngradeLosesCredentials: 'No action is needed. This error arises only when a member replays a stored log entry.',
  PoolHasRootRole: 'Use separate users for hosts and for administration.',
  HostNameInUse: 'Give each host its own name. A reinstalled host only has to retry.',
  HostRevoked: 'To allow the name again, run `rosterctl node forget`.',
  HostLimitReached: 'Revoke hosts that no longer exist, or create a join token with a higher limit.',
  CertificateRequired: 'Connect with a client certificate, and enable authentication.',
} satisfies Remedies;

export const REMEDIES: Readonly<Record<ErrorCode, string>> = {
  ...KEY_REMEDIES,
  ...AUTH_REMEDIES,
  ...TOKEN_REMEDIES,
  ...CLUSTER_REMEDIES,
};

/** The codes that only the HTTP API returns, with their statuses. A test compares them with the source. */
export const HTTP_CODES: Readonly<Record<string, readonly [status: string, remedy: string]>> = {
  BadParameter: ['400', 'A query parameter is unknown or has an invalid value.'],
  BadHeader: ['400', 'A request header has an invalid value.'],
  BadBody: ['400', 'The request body could not be read. Retry the request.'],
  BadEncoding: ['400', 'The URL has invalid percent-encoding. Encode a literal percent sign as `%25`.'],
  BadPath: ['400, 404', 'The configuration path is invalid or does not exist.'],
  BadMethod: ['405', 'The path does not support this method.'],
  SchemaRefused: ['400', 'The value violates a [schema](../schemas.md).'],
  TooDeep: ['400', 'A configuration key is nested too deeply. Shorten it, or request the `.properties` format.'],
  TooLarge: [
    '400, 413',
    'The configuration is too large, or its placeholders exceed a limit. Split it, or add `?resolvePlaceholders=false`.',
  ],
};
