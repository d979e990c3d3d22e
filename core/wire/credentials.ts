/**
 * Records and messages of the Roster-specific `roster.Credentials` service: tokens, host credentials and revocations.
 * Records are stored in the form in which they are listed. Times are Unix milliseconds by the leader's clock.
 */
import { ResponseHeader } from './messages.ts';
import {
  bool,
  bytes,
  counter,
  type Decoded,
  type EnumType,
  enumeration,
  key,
  message,
  repeated,
  string,
  sub,
  uint64,
} from './schema.ts';

export const CredentialKind = {
  name: 'roster.CredentialKind',
  values: {
    /** Created by root. Has its user's permissions. */
    API: 0,
    /** An API token obtained with a password. Changing the password revokes it. */
    LOGIN: 1,
    /** Can only enroll hosts. Its user is the pool that they join. */
    JOIN: 2,
    /** Registered by an enrolled host. Has its user's permissions. */
    HOST: 3,
  },
} as const satisfies EnumType;

export const Credential = message('roster.Credential', {
  /** The SHA-256 of the secret. */
  hash: key(1),
  kind: enumeration(2, CredentialKind),
  /** The token's name, or the host's name, which starts with its node name. */
  name: string(3),
  user: string(4),
  /** The user who created it. Empty for a host, or if authentication was disabled. */
  creator: string(5),
  /** The hash of the token that created or enrolled it, if any. */
  parent: key(6),
  created_ms: counter(7),
  /** 0 if it never expires. */
  expires_ms: counter(8),
  /** The last use, to within about an hour. 0 if no use has been recorded. */
  used_ms: counter(9),
  /** 0 unless it has been revoked. The record remains, so that its holder learns why it is rejected. */
  revoked_ms: counter(10),
  /** The maximum number of hosts that a join token may have enrolled at once. */
  hosts_max: counter(11),
  /** The IDs that a host has reported, most recent first. Each boot and each copy of a credential has its own. */
  boot_ids: repeated(string(12)),
  /** When a host last reported an earlier boot ID again, which means that two hosts share the credential. */
  cloned_ms: counter(13),
  /** Identifies the CA bundle that a host last reported having. */
  ca_digest: string(14),
  /** Set while another host is waiting for this host's name. */
  claim: sub(15, () => NameClaim),
});
export type Credential = Decoded<typeof Credential>;

/** The agent enrolls under its node name, and the node's other programs as `NODE/PROGRAM`. */
export const formatHostName = (node: string, program: string): string => `${node}/${program}`;
export const toNodeName = (hostName: string): string => hostName.split('/', 1)[0]!;

/** Asks the members whether a host is gone. Any use of the host's credential cancels the claim. */
export const NameClaim = message('roster.NameClaim', {
  /** The log entry that made the claim. */
  index: counter(1),
  /** The members that have seen no use for a minute. */
  idle_members: repeated(uint64(2)),
  /** Whether the next enrollment may take the name. */
  is_granted: bool(3),
});
export type NameClaim = Decoded<typeof NameClaim>;

/** A node name that cannot enroll. */
export const RevokedHost = message('roster.RevokedHost', { name: string(1), revoked_ms: counter(2) });
export type RevokedHost = Decoded<typeof RevokedHost>;

/** Revokes by name and age, because the serial numbers of certificates whose files were overwritten are unknown. */
export const RevokedCertificate = message('roster.RevokedCertificate', {
  /** The common name. */
  name: string(1),
  /** In Unix seconds. Certificates whose validity starts earlier are revoked. Never decreases. */
  issued_before: counter(2),
  /** Set by the store. */
  revoked_ms: counter(3),
});
export type RevokedCertificate = Decoded<typeof RevokedCertificate>;

/** The response to every change. */
export const CredentialResponse = message('roster.CredentialResponse', {
  header: sub(1, () => ResponseHeader),
  /** The credentials that the request created or revoked. */
  credentials: repeated(sub(2, () => Credential)),
  /**
   * After a revocation, up to CREDENTIALS_PAGE_MAX credentials that still work and that a thief may have: those that
   * the token created, or the join tokens that enrolled the host.
   */
  related: repeated(sub(3, () => Credential)),
});
export type CredentialResponse = Decoded<typeof CredentialResponse>;

// ---- tokens

export const TokenCreateRequest = message('roster.TokenCreateRequest', {
  hash: key(1),
  /** API or JOIN. */
  kind: enumeration(2, CredentialKind),
  name: string(3),
  user: string(4),
  /** 0 for a token that never expires. */
  ttl_seconds: counter(5),
  /** For a join token. 0 selects the default. */
  hosts_max: counter(6),
  /** Restarts the TTL of a join token that already exists, even if it has expired. */
  reopen: bool(7),
});
export type TokenCreateRequest = Decoded<typeof TokenCreateRequest>;

/** Exchanges a password for a LOGIN token. */
export const TokenExchangeRequest = message('roster.TokenExchangeRequest', {
  user: string(1),
  password: string(2),
  hash: key(3),
  /** 0 selects the maximum. */
  ttl_seconds: counter(4),
});
export type TokenExchangeRequest = Decoded<typeof TokenExchangeRequest>;

/** With `pool`, names the host credential of that user instead of a token. */
export const TokenRevokeRequest = message('roster.TokenRevokeRequest', { name: string(1), pool: string(2) });
export type TokenRevokeRequest = Decoded<typeof TokenRevokeRequest>;

/** Names a node. */
export const NameRequest = message('roster.NameRequest', { name: string(1) });
export type NameRequest = Decoded<typeof NameRequest>;

export const EmptyRequest = message('roster.EmptyRequest', {});
export type EmptyRequest = Decoded<typeof EmptyRequest>;

export const IdentityResponse = message('roster.IdentityResponse', {
  header: sub(1, () => ResponseHeader),
  /** Empty while authentication is disabled. */
  user: string(2),
  /** Absent if the caller used a password or certificate. */
  credential: sub(3, () => Credential),
});
export type IdentityResponse = Decoded<typeof IdentityResponse>;

export const CREDENTIALS_PAGE_MAX = 1000;

/** Lists credentials of every kind, including expired and revoked ones, in the order of their hashes. */
export const CredentialListRequest = message('roster.CredentialListRequest', {
  /** The `next` value of the previous page. */
  cursor: key(1),
});
export type CredentialListRequest = Decoded<typeof CredentialListRequest>;

export const CredentialListResponse = message('roster.CredentialListResponse', {
  header: sub(1, () => ResponseHeader),
  credentials: repeated(sub(2, () => Credential)),
  /** Empty on the last page. */
  next: key(3),
});
export type CredentialListResponse = Decoded<typeof CredentialListResponse>;

// ---- hosts

export const HostEnrollRequest = message('roster.HostEnrollRequest', {
  /** The join token's secret. A host that has lost it sends none, so that it is listed as rejected. */
  join_secret: string(1),
  name: string(2),
  /** The hash of the secret that the host generated. */
  hash: key(3),
});
export type HostEnrollRequest = Decoded<typeof HostEnrollRequest>;

/** Sent periodically with a host credential. Causes a write only if a value has changed. */
export const HostCheckInRequest = message('roster.HostCheckInRequest', {
  /** Must be the same for all processes of a host until it reboots, and never again afterward. Empty if unknown. */
  boot_id: string(1),
  ca_digest: string(2),
});
export type HostCheckInRequest = Decoded<typeof HostCheckInRequest>;

export const CaBundleResponse = message('roster.CaBundleResponse', {
  header: sub(1, () => ResponseHeader),
  /** The certificates in the member's --trusted-ca-file, in PEM format. Empty if it has none. */
  pem: string(2),
});
export type CaBundleResponse = Decoded<typeof CaBundleResponse>;

/** A failed enrollment. The name is unverified. */
export const RejectedHost = message('roster.RejectedHost', {
  name: string(1),
  remote: string(2),
  /** The error message. */
  reason: string(3),
  /** The most recent attempt, by the member's clock. */
  time_ms: counter(4),
});
export type RejectedHost = Decoded<typeof RejectedHost>;

export const RejectedHostsResponse = message('roster.RejectedHostsResponse', {
  header: sub(1, () => ResponseHeader),
  hosts: repeated(sub(2, () => RejectedHost)),
});
export type RejectedHostsResponse = Decoded<typeof RejectedHostsResponse>;

export const RevocationListResponse = message('roster.RevocationListResponse', {
  header: sub(1, () => ResponseHeader),
  hosts: repeated(sub(2, () => RevokedHost)),
  certificates: repeated(sub(3, () => RevokedCertificate)),
});
export type RevocationListResponse = Decoded<typeof RevocationListResponse>;

// ---- backups

/** See core/auth/access-rows.ts. */
export const AccessRow = message('roster.AccessRow', { name: key(1), value: bytes(2) });
export type AccessRow = Decoded<typeof AccessRow>;

/** Reads users, roles, credentials and revocations as they are stored, one page at a time. */
export const AccessExportRequest = message('roster.AccessExportRequest', {
  /** The `next` value of the previous page. */
  cursor: key(1),
  /** If this version is still current, the response has no rows. */
  known_version: string(2),
});
export type AccessExportRequest = Decoded<typeof AccessExportRequest>;

export const AccessExportResponse = message('roster.AccessExportResponse', {
  header: sub(1, () => ResponseHeader),
  /** Changes whenever access changes. Differs between members, and after a restart. */
  version: string(2),
  rows: repeated(sub(3, () => AccessRow)),
  /** Empty on the last page. */
  next: key(4),
});
export type AccessExportResponse = Decoded<typeof AccessExportResponse>;
