/** One-sentence hints for actionable errors. */

import { type ErrorCode, GrpcStatus, hasCode, type RosterError } from '../../core/errors.ts';
import { shell } from '../../core/util/shell-words.ts';
import { extractSchemaPrefix } from '../../lib/formats/schema/rejection.ts';

const HINTS: Partial<Record<ErrorCode, string>> = {
  NoSpace:
    'run rosterctl doctor to check for a full disk or an exceeded quota; if the quota is exceeded, delete keys or raise --quota-backend-bytes; on etcd, also run compaction REV, defrag and alarm disarm',
  Corrupt: 'run rosterctl doctor to find the inconsistent member, then replace that member',
  UserEmpty: 'authentication is enabled; pass --user NAME[:PASSWORD] or --token-file, or run rosterctl login',
  AuthFailed: 'check the username and password',
  InvalidAuthToken: 'the token may have expired; etcd does not accept API tokens',
  TokenUnknown: 'check --endpoints; a restore from an older snapshot also removes newer tokens',
  TokenExpired: 'create a new token with rosterctl token create',
  TokenRevoked: 'create a new token with rosterctl token create',
  TokenNotFound: 'run rosterctl token list to see the names',
  TokenAlreadyExist: 'choose another name, or revoke the existing token first',
  TokensUnsupported: 'start every member of a new cluster; with etcd, use a password or certificate',
  PermissionDenied: 'run rosterctl user get NAME --detail to list the permissions of a user',
  NoLeader: 'the cluster may have lost quorum; run rosterctl doctor to see which members are running',
  LeaderChanged: 'a new leader was elected during the request; try again',
  Timeout: 'the cluster did not reach consensus in time; run rosterctl doctor to find the cause',
  RequestTooLarge: 'split the request, or raise --max-request-bytes on the servers',
  TooManyOps: 'split the transaction, or raise --max-txn-ops on the servers',
  NotLeader: 'set --endpoints to the leader; run rosterctl endpoint status --cluster to find it',
  MemberBadURLs: 'use the format http://HOST:PORT',
  MemberNotFound: 'run rosterctl member list to see the member IDs',
  MemberNotEnoughStarted: 'some members were added but never started; start or remove them first',
  Unhealthy: 'wait until rosterctl endpoint health --cluster succeeds, then try again',
  RootRoleNotExist: 'run rosterctl user grant-role root root',
  RootUserNotExist: 'run rosterctl user add root, then rosterctl user grant-role root root',
};

/** Hints matched by message text, for errors that have no specific code. The first match wins. */
const HINTS_BY_MESSAGE: readonly (readonly [RegExp, string])[] = [
  [/^cannot (?:enroll|join the cluster)/, 'check --join-file; rosterctl doctor lists the hosts that cannot enroll'],
  [/expects TLS/, 'use an https:// endpoint; for a private CA, also pass --cacert'],
  [/does not use TLS/, 'use an http:// endpoint'],
  [/requires a client certificate/, 'pass --cert and --key'],
  [/extended key usage/, 'pass a --cert that has the clientAuth extended key usage'],
  [/rejected the client certificate: it /, 'pass a currently valid certificate with --cert and --key'],
  [
    /rejected the client certificate/,
    "pass a --cert that is signed by a CA in the server's --trusted-ca-file and is not revoked",
  ],
  [/certificate does not match the host/, 'set --endpoints to a hostname or address listed in the certificate'],
  [
    /not trusted: .*has expired/,
    'renew the server certificate or its CA certificate; Roster members reload changed files without a restart',
  ],
  [/not trusted: .*not yet valid/, 'the certificate is not valid yet; check the clocks on both hosts'],
  [
    /not trusted: .*(?:signature failure|authority and subject key)/,
    'the CA in --cacert has the same name as the issuer but a different key; get the current CA certificate',
  ],
  [/not trusted: .*revoked/, 'the certificate has been revoked; issue a new server certificate'],
  [/not trusted: .*purpose/, 'the server certificate must have the serverAuth extended key usage'],
  [/not trusted: .*invalid CA/, 'the issuing certificate is not a CA certificate (it lacks CA:TRUE)'],
  [
    /not trusted: .*(?:key too small|md too weak)/,
    'the certificate is too weak; reissue it with a longer key and SHA-256',
  ],
  [
    /TLS handshake: .*protocol version/,
    "the client and server have no TLS version in common; check the server's --tls-min-version",
  ],
  [
    /TLS handshake: .*handshake failure/,
    "the client and server have no cipher suite in common; check the server's --cipher-suites",
  ],
  [/certificate is not trusted/, 'pass --cacert with the CA that signed the server certificate'],
  [/does not belong to the client certificate/, 'pass the --key that matches --cert'],
  [/certificate|in PEM form|self.signed|SSL|issuer|alert|unknown ca/i, 'check --cacert, --cert and --key'],
  [/authentication timed out/, 'increase --command-timeout; a high --bcrypt-cost on the servers slows authentication'],
  [/no SRV|ENOTFOUND|EAI_AGAIN|Name resolution/i, 'check the hostname in --endpoints'],
  [/connect ENOENT/, 'the socket does not exist; check that the server is running and that --endpoints is correct'],
  [/connect EACCES/, 'you do not have permission to open the socket; run the command as its owner'],
  [
    /ECONNREFUSED/,
    'nothing is listening at that address; check that the server is running and that --endpoints is correct',
  ],
];

/** Returns the hint for `error`, or undefined if there is none. */
export function findErrorHint(error: RosterError): string | undefined {
  const known = error.code === 'Other' ? undefined : HINTS[error.code];
  if (known !== undefined) return known;
  const { message, status } = error;
  const schema = extractSchemaPrefix(message);
  if (schema !== undefined) return formatSchemaHint(schema);
  const match = HINTS_BY_MESSAGE.find(([pattern]) => pattern.test(message));
  if (match !== undefined) return match[1];
  if (status === GrpcStatus.UNIMPLEMENTED) return 'the server version is too old to support this command';
  if (status === GrpcStatus.UNAVAILABLE) {
    return 'check that the server is running and reachable, and that --endpoints is correct';
  }
  if (status === GrpcStatus.DEADLINE_EXCEEDED) {
    return 'run rosterctl doctor to find the cause, or increase --command-timeout';
  }
  return undefined;
}

/** Returns a hint that replaces the usual one if the connection settings came from the saved context `name`. */
export function findContextHint(error: RosterError, name: string): string | undefined {
  if (hasCode(error, 'UserEmpty', 'TokenExpired', 'TokenRevoked', 'TokenUnknown'))
    return `run rosterctl login --name ${name} to log in again`;
  if (error.status !== GrpcStatus.UNAVAILABLE || error.code !== 'Other') return undefined;
  return `${findErrorHint(error)} (the settings come from context "${name}")`;
}

export const formatSchemaHint = (prefix: string): string =>
  shell`run rosterctl config schema ${[prefix]} to view the schema (--delete removes it)`;
