/**
 * The peer handshake: its paths, the headers that identify the dialing member and its target, and the rules for
 * rejecting a connection. Operates only on headers, not sockets.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { parsePeerUrls } from '../../../core/membership/peer-urls.ts';
import type { Identity } from '../../config/identity.ts';

/** Incremented whenever the peer protocol changes incompatibly. */
export const PEER_PROTOCOL = '1';

export type Lane = 'stream' | 'bulk';

export const LANE_PATHS: Readonly<Record<Lane, string>> = {
  stream: '/roster/peer/stream',
  bulk: '/roster/peer/bulk',
};

// Header names match etcd's where an equivalent exists.
export const CLUSTER_ID_HEADER = 'x-etcd-cluster-id';
const FROM_HEADER = 'x-server-from';
const TO_HEADER = 'x-raft-to';
const PEER_URLS_HEADER = 'x-peerurls';
const PROTOCOL_HEADER = 'x-roster-peer-protocol';
/**
 * Sent with a 410 and holds the ID of the removed member. Distinguishes a removal from an unrelated web server's 410.
 */
const REMOVED_HEADER = 'x-roster-removed-member';
/**
 * The snapshot that the sender's cluster started from (Membership.origin), prefixed with a letter so that the value is
 * never empty.
 */
const ORIGIN_HEADER = 'x-roster-origin';
/**
 * Sent with a 409 while this cluster has a leader. Holds the ID of the member whose data does not belong to the
 * cluster.
 */
const FOREIGN_HEADER = 'x-roster-foreign-member';

/** See admission.ts. */
const TOKEN_HEADER = 'x-roster-peer-token';
const TICKET_HEADER = 'x-roster-peer-ticket';
/** Sent with a 101, and holds the tickets for the dialing member. */
export const HANDOVER_HEADER = 'x-roster-peer-tickets';

const CLUSTER_ID_MISMATCH = 'cluster id mismatch';
const MISMATCH_REMEDY =
  "If one of the two members is new, stop it, delete its data directory, and restart it with the cluster's --initial-cluster (plus --initial-cluster-state existing if it was added with member add)";

/** Formats an ID as etcd does in its logs. */
export function formatHexId(id: bigint): string {
  return id.toString(16);
}

/** Maximum number of URLs announced or accepted per member. */
const ANNOUNCED_URLS_MAX = 16;

/** Information that a member announces in addition to its identity. */
export interface HandshakeInfo {
  /** URLs at which the member can be reached. */
  readonly peerUrls: readonly string[];
  /** See Membership.origin; undefined for a member without state. */
  readonly origin: string | undefined;
  /** The headers that prove the member's identity. */
  readonly credentials?: Readonly<Record<string, string>>;
}

const EMPTY_HANDSHAKE_INFO: HandshakeInfo = { peerUrls: [], origin: undefined };

/** Builds the headers that member `identity` sends when it dials member `to`. */
export function buildHandshakeHeaders(
  identity: Identity,
  to: bigint,
  { peerUrls, origin, credentials }: HandshakeInfo = EMPTY_HANDSHAKE_INFO,
): Record<string, string> {
  const announced = peerUrls.filter(isAnnounceable).slice(0, ANNOUNCED_URLS_MAX);
  return {
    ...credentials,
    [CLUSTER_ID_HEADER]: formatHexId(identity.clusterId),
    [FROM_HEADER]: formatHexId(identity.memberId),
    [TO_HEADER]: formatHexId(to),
    [PROTOCOL_HEADER]: PEER_PROTOCOL,
    ...(announced.length === 0 ? {} : { [PEER_URLS_HEADER]: announced.join() }),
    ...(origin === undefined ? {} : { [ORIGIN_HEADER]: `o${origin}` }),
  };
}

/** What a caller claims about itself. */
export interface PeerCredentials {
  readonly from: bigint | undefined;
  readonly token: string | undefined;
  readonly ticket: string | undefined;
}

export function buildCredentialHeaders({ from, token, ticket }: PeerCredentials): Record<string, string> {
  return {
    ...(from !== undefined && { [FROM_HEADER]: formatHexId(from) }),
    ...(token !== undefined && { [TOKEN_HEADER]: token }),
    ...(ticket !== undefined && { [TICKET_HEADER]: ticket }),
  };
}

export function parseCredentials(headers: IncomingHttpHeaders): PeerCredentials {
  const [token, ticket] = [headers[TOKEN_HEADER]?.toString(), headers[TICKET_HEADER]?.toString()];
  return { from: parseHexId(headers[FROM_HEADER]), token, ticket };
}

/** Unix sockets are never announced, so that a peer cannot trick a member into opening an arbitrary path. */
const isAnnounceable = (url: string): boolean => /^https?:/.test(url);

/**
 * Parses the peer URLs that the dialing member announces. Returns an empty list if the header is missing or
 * malformed.
 */
function parseAnnouncedUrls(header: string | string[] | undefined): string[] {
  if (typeof header !== 'string') return [];
  const urls = header.split(',');
  return urls.length > ANNOUNCED_URLS_MAX ? [] : (parsePeerUrls(urls) ?? []).filter(isAnnounceable);
}

export interface Admitted {
  /** The tickets for the caller, if it has proved to be a member that this one knows. */
  readonly handover?: string;
}

export interface AcceptedHandshake {
  readonly from: bigint;
  readonly lane: Lane;
  /** URLs at which the member can be reached. */
  readonly peerUrls: readonly string[];
}

export interface RejectedHandshake {
  readonly status: number;
  /** The reason, which the dialing member logs. */
  readonly text: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The local state needed to accept or reject a connection. */
export interface HandshakeState {
  /** True if the member has been removed from the cluster. */
  readonly isRemoved: (id: bigint) => boolean;
  /** See {@link HandshakeInfo}. */
  readonly origin?: string | undefined;
  /** Whether this member is the leader or is in contact with the leader. */
  readonly hasLiveLeader?: boolean;
}

/** Decides whether member `identity` accepts a connection to `path` with `headers`. */
export function checkHandshake(
  path: string | undefined,
  headers: IncomingHttpHeaders,
  identity: Identity,
  { isRemoved, origin, hasLiveLeader = false }: HandshakeState,
): AcceptedHandshake | RejectedHandshake {
  const lane = (Object.keys(LANE_PATHS) as Lane[]).find((name) => LANE_PATHS[name] === path);
  if (lane === undefined) return { status: 404, text: 'unknown peer connection path' };
  if (headers[PROTOCOL_HEADER] !== PEER_PROTOCOL) {
    return {
      status: 400,
      text: `this member requires version ${PEER_PROTOCOL} of the peer protocol; run compatible Roster versions on all members`,
    };
  }
  const cluster = parseHexId(headers[CLUSTER_ID_HEADER]);
  const from = parseHexId(headers[FROM_HEADER]);
  const to = parseHexId(headers[TO_HEADER]);
  if (cluster === undefined || from === undefined || to === undefined) {
    return {
      status: 400,
      text: `${CLUSTER_ID_HEADER}, ${FROM_HEADER} and ${TO_HEADER} must each contain one hexadecimal ID`,
    };
  }
  if (cluster !== identity.clusterId) {
    return {
      status: 412,
      text: `${CLUSTER_ID_MISMATCH}: this member belongs to cluster ${formatHexId(identity.clusterId)}, but member ${formatHexId(from)} belongs to cluster ${formatHexId(cluster)}`,
    };
  }
  if (isRemoved(from)) {
    return {
      status: 410,
      text: formatRemovedMessage(from),
      headers: { [REMOVED_HEADER]: formatHexId(from) },
    };
  }
  if (to !== identity.memberId) {
    return { status: 421, text: `this is member ${formatHexId(identity.memberId)}, not member ${formatHexId(to)}` };
  }
  if (from === identity.memberId) return { status: 400, text: `member ${formatHexId(from)} cannot connect to itself` };
  const peerOrigin = headers[ORIGIN_HEADER];
  if (origin !== undefined && peerOrigin !== undefined && peerOrigin !== `o${origin}`) {
    return {
      status: 409,
      text: formatForeignMessage(from),
      // Without a leader, this member itself may be the one that does not belong to the cluster.
      ...(hasLiveLeader ? { headers: { [FOREIGN_HEADER]: formatHexId(from) } } : {}),
    };
  }
  return { from, lane, peerUrls: parseAnnouncedUrls(headers[PEER_URLS_HEADER]) };
}

export function formatRemovedMessage(id: bigint): string {
  return `member ${formatHexId(id)} has been removed from the cluster`;
}

export function formatUnconfirmedMessage(id: bigint): string {
  const member = formatHexId(id);
  return `the caller could not be confirmed as member ${member} at that member's registered peer URL. Check that the other members can reach that URL; if the member has moved, run rosterctl member update ${member} --peer-urls=URL`;
}

function formatForeignMessage(id: bigint): string {
  return `the data directory of member ${formatHexId(id)} does not belong to this cluster: the member was restored from a snapshot without the rest of the cluster, or vice versa`;
}

/** Why a member must stop, as reported by a peer. */
export type ExclusionReason = 'removed' | 'foreign';

/** Returns why member `id` must stop, based on the response status and headers, or undefined if it may retry. */
export function parseExclusionReason(
  status: number | undefined,
  headers: IncomingHttpHeaders,
  id: bigint,
): ExclusionReason | undefined {
  if (status === 410 && headers[REMOVED_HEADER] === formatHexId(id)) return 'removed';
  if (status === 409 && headers[FOREIGN_HEADER] === formatHexId(id)) return 'foreign';
  return undefined;
}

/** Formats a rejection for the rejected member's log, including a suggested fix. */
export function formatRejection(status: number | undefined, text: string): string {
  const message = `rejected with status ${status}: ${text.trim()}`;
  return text.startsWith(CLUSTER_ID_MISMATCH) ? `${message}. ${MISMATCH_REMEDY}` : message;
}

/** Parses a hexadecimal ID. Returns undefined for any other value. */
export function parseHexId(value: string | string[] | undefined): bigint | undefined {
  return typeof value === 'string' && /^[0-9a-f]{1,16}$/.test(value) ? BigInt(`0x${value}`) : undefined;
}
