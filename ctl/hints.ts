/** One-sentence hints for errors that the user can do something about. */
import { type ErrorCode, GrpcStatus, type RosterError } from '../core/errors.ts';
import { refusingPrefix } from '../lib/formats/schema/refusal.ts';

const HINTS: Partial<Record<ErrorCode, string>> = {
  NoSpace:
    'rosterctl doctor tells whether the quota or a disk is full; for the quota: compaction REV, defrag, alarm disarm, or raise --quota-backend-bytes',
  Corrupt: 'rosterctl doctor names the member that differs: replace it',
  UserEmpty: 'auth is on: give --user NAME[:PASSWORD], or ETCDCTL_USER',
  AuthFailed: 'the user or the password is wrong',
  PermissionDenied: 'rosterctl user get NAME --detail shows what a user may do',
  NoLeader: 'is a majority of the members running? rosterctl doctor tells which are',
  LeaderChanged: 'a new leader was elected meanwhile: try again',
  Timeout: 'the cluster did not agree in time: rosterctl doctor tells why',
  RequestTooLarge: 'split the request, or raise --max-request-bytes of the servers',
  TooManyOps: 'split the transaction, or raise --max-txn-ops of the servers',
  NotLeader: "give the leader's endpoint: see rosterctl endpoint status --cluster",
  MemberBadURLs: 'write http://HOST:PORT',
  MemberNotFound: 'rosterctl member list shows the members and their IDs',
  MemberNotEnoughStarted: 'start the members that were added before, or remove them',
  Unhealthy: 'wait until rosterctl endpoint health --cluster is fine, then try again',
  RootRoleNotExist: 'rosterctl user grant-role root root',
  RootUserNotExist: 'rosterctl user add root, then rosterctl user grant-role root root',
};

/** Hints by message text, for errors without a code of their own. The first match is used. */
const BY_TEXT: readonly (readonly [RegExp, string])[] = [
  [/speaks TLS/, 'begin the endpoint with https://; a private authority needs --cacert'],
  [/does not speak TLS/, 'begin the endpoint with http://'],
  [/demands a client certificate/, 'give --cert and --key'],
  [/extended key usage/, 'give a --cert made with the extended key usage clientAuth'],
  [/refuses the client certificate: it /, 'give --cert and --key that are valid now'],
  [/refuses the client certificate/, "give a --cert that the server's --trusted-ca-file has signed"],
  [/certificate is for another name/, 'use a name that the certificate has in --endpoints'],
  [
    /not trusted: .*has expired/,
    "renew the server's certificate, or that of its authority: members of Roster load changed files without a restart",
  ],
  [/not trusted: .*not yet valid/, 'compare the clocks of both machines: the certificate begins later'],
  [
    /not trusted: .*(?:signature failure|authority and subject key)/,
    'the authority in --cacert has the same name but another key: get its new certificate',
  ],
  [/not trusted: .*revoked/, 'the certificate was revoked: give the server a new one'],
  [/not trusted: .*purpose/, "the server's certificate needs the extended key usage serverAuth"],
  [/not trusted: .*invalid CA/, 'the certificate that signed it is none of an authority (CA:TRUE)'],
  [
    /not trusted: .*(?:key too small|md too weak)/,
    'the certificate is too weak: make one with a longer key and SHA-256',
  ],
  [/TLS handshake: .*protocol version/, "both sides need a common TLS version: see the server's --tls-min-version"],
  [/TLS handshake: .*handshake failure/, "both sides need a common cipher suite: see the server's --cipher-suites"],
  [/certificate is not trusted/, "give --cacert with the authority of the server's certificate"],
  [/does not belong to the client certificate/, 'give the --key that --cert was made with'],
  [/certificate|in PEM form|self.signed|SSL|issuer|alert|unknown ca/i, 'check --cacert, --cert and --key'],
  [/the login was slow/, "--command-timeout gives it more time; the servers' --bcrypt-cost needs it"],
  [/no SRV|ENOTFOUND|EAI_AGAIN|Name resolution/i, 'check the host name in --endpoints'],
  [/connect ENOENT/, 'there is no such socket: is the server running, and --endpoints right?'],
  [/connect EACCES/, 'this user may not open the socket: run as its owner'],
  [/ECONNREFUSED/, 'nothing listens there: is the server running, and --endpoints right?'],
];

/** The hint for `error`; undefined if there is none. */
export function remedy(error: RosterError): string | undefined {
  const known = error.code === 'Other' ? undefined : HINTS[error.code];
  if (known !== undefined) return known;
  const { message, status } = error;
  const schema = refusingPrefix(message);
  if (schema !== undefined) return schemaHint(schema);
  const told = BY_TEXT.find(([pattern]) => pattern.test(message));
  if (told !== undefined) return told[1];
  if (status === GrpcStatus.UNIMPLEMENTED) return 'the server is older than this command';
  if (status === GrpcStatus.UNAVAILABLE) return 'is the server running and within reach, and --endpoints right?';
  if (status === GrpcStatus.DEADLINE_EXCEEDED) {
    return 'rosterctl doctor tells why; --command-timeout gives it more time';
  }
  return undefined;
}

export const schemaHint = (prefix: string): string =>
  `the rules: rosterctl config schema ${prefix} (--delete removes them)`;
