/**
 * The handshake between members: the paths, the headers with which the dialing member identifies itself and its target,
 * and the reasons to reject it. Works on headers only, without sockets.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { parsePeerUrls } from '../../../core/membership/peer-urls.ts';
import type { Identity } from '../../config/identity.ts';

/** Incremented when members of different releases could otherwise misunderstand each other. */
export const PEER_PROTOCOL = '1';

export type Lane = 'stream' | 'bulk';

export const LANE_PATHS: Readonly<Record<Lane, string>> = {
  stream: '/roster/peer/stream',
  bulk: '/roster/peer/bulk',
};

// etcd's names, where it has one.
export const CLUSTER_ID_HEADER = 'x-etcd-cluster-id';
const FROM_HEADER = 'x-server-from';
const TO_HEADER = 'x-raft-to';
const PEER_URLS_HEADER = 'x-peerurls';
const PROTOCOL_HEADER = 'x-roster-peer-protocol';
/** Sent with a 410: the id of the removed member. An unrelated web server that responds with 410 does not send it. */
const REMOVED_HEADER = 'x-roster-removed-member';
/**
 * The snapshot with which the sender's cluster began (Membership.origin), behind a letter so that the value is never
 * empty.
 */
const ORIGIN_HEADER = 'x-roster-origin';
/** Sent with a 409: the id of the member whose data does not belong to this cluster, which has a leader. */
const FOREIGN_HEADER = 'x-roster-foreign-member';

const MISMATCH = 'cluster id mismatch';
const MISMATCH_REMEDY =
  "If one of the two members is new, stop it, delete its data directory, and restart it with the cluster's --initial-cluster (plus --initial-cluster-state existing if it was added with member add)";

/** Formats an id as etcd does in its log. */
export function hexId(id: bigint): string {
  return id.toString(16);
}

/** Further URLs of one member are neither announced nor accepted. */
const ANNOUNCED_URLS_MAX = 16;

/** What a member announces besides its identity. */
export interface Introduction {
  /** URLs at which it can be reached. */
  readonly peerUrls: readonly string[];
  /** See Membership.origin; undefined for a member without state. */
  readonly origin: string | undefined;
}

const NOTHING: Introduction = { peerUrls: [], origin: undefined };

/** The headers with which member `identity` dials member `to`. */
export function handshakeHeaders(
  identity: Identity,
  to: bigint,
  { peerUrls, origin }: Introduction = NOTHING,
): Record<string, string> {
  const announced = peerUrls.filter(isAnnounced).slice(0, ANNOUNCED_URLS_MAX);
  return {
    [CLUSTER_ID_HEADER]: hexId(identity.clusterId),
    [FROM_HEADER]: hexId(identity.memberId),
    [TO_HEADER]: hexId(to),
    [PROTOCOL_HEADER]: PEER_PROTOCOL,
    ...(announced.length === 0 ? {} : { [PEER_URLS_HEADER]: announced.join() }),
    ...(origin === undefined ? {} : { [ORIGIN_HEADER]: `o${origin}` }),
  };
}

/** Unix sockets are not announced: a member must not be made to open arbitrary paths. */
const isAnnounced = (url: string): boolean => /^https?:/.test(url);

/** The peer URLs that the dialing member announces; none if the header is missing (older releases) or malformed. */
function announcedUrls(header: string | string[] | undefined): string[] {
  if (typeof header !== 'string') return [];
  const urls = header.split(',');
  return urls.length > ANNOUNCED_URLS_MAX ? [] : (parsePeerUrls(urls) ?? []).filter(isAnnounced);
}

export interface Accepted {
  readonly from: bigint;
  readonly lane: Lane;
  /** URLs at which the member can be reached. */
  readonly peerUrls: readonly string[];
}

export interface Refused {
  readonly status: number;
  /** For the log of the dialing member. */
  readonly text: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** What a member has to know to accept or reject a connection. */
export interface HandshakeState {
  /** True if the member has been removed from the cluster. */
  readonly isRemoved: (id: bigint) => boolean;
  /** See {@link Introduction}. */
  readonly origin?: string | undefined;
  /** This member leads, or hears from its leader. */
  readonly followsLiveLeader?: boolean;
}

/** Decides whether member `identity` accepts a connection to `path` with `headers`. */
export function checkHandshake(
  path: string | undefined,
  headers: IncomingHttpHeaders,
  identity: Identity,
  { isRemoved, origin, followsLiveLeader = false }: HandshakeState,
): Accepted | Refused {
  const lane = (Object.keys(LANE_PATHS) as Lane[]).find((name) => LANE_PATHS[name] === path);
  if (lane === undefined) return { status: 404, text: 'unknown peer connection path' };
  if (headers[PROTOCOL_HEADER] !== PEER_PROTOCOL) {
    return {
      status: 400,
      text: `this member requires version ${PEER_PROTOCOL} of the peer protocol; run compatible Roster versions on all members`,
    };
  }
  const cluster = idOf(headers[CLUSTER_ID_HEADER]);
  const from = idOf(headers[FROM_HEADER]);
  const to = idOf(headers[TO_HEADER]);
  if (cluster === undefined || from === undefined || to === undefined) {
    return {
      status: 400,
      text: `${CLUSTER_ID_HEADER}, ${FROM_HEADER} and ${TO_HEADER} must each contain one hexadecimal ID`,
    };
  }
  if (cluster !== identity.clusterId) {
    return {
      status: 412,
      text: `${MISMATCH}: this member belongs to cluster ${hexId(identity.clusterId)}, but member ${hexId(from)} belongs to cluster ${hexId(cluster)}`,
    };
  }
  if (isRemoved(from)) {
    return {
      status: 410,
      text: removedText(from),
      headers: { [REMOVED_HEADER]: hexId(from) },
    };
  }
  if (to !== identity.memberId) {
    return { status: 421, text: `this is member ${hexId(identity.memberId)}, not member ${hexId(to)}` };
  }
  if (from === identity.memberId) return { status: 400, text: `member ${hexId(from)} cannot connect to itself` };
  const theirs = headers[ORIGIN_HEADER];
  if (origin !== undefined && theirs !== undefined && theirs !== `o${origin}`) {
    return {
      status: 409,
      text: foreignText(from),
      // Without a leader, this member itself may be the one that does not belong to the cluster.
      ...(followsLiveLeader ? { headers: { [FOREIGN_HEADER]: hexId(from) } } : {}),
    };
  }
  return { from, lane, peerUrls: announcedUrls(headers[PEER_URLS_HEADER]) };
}

export function removedText(id: bigint): string {
  return `member ${hexId(id)} has been removed from the cluster`;
}

function foreignText(id: bigint): string {
  return `the data directory of member ${hexId(id)} does not belong to this cluster: the member was restored from a snapshot without the rest of the cluster, or vice versa`;
}

/** The reason why a member must stop, as reported by another one. */
export type Verdict = 'removed' | 'foreign';

/** What a response with this status and these headers says about member `id`; undefined if it may try again. */
export function verdictOf(status: number | undefined, headers: IncomingHttpHeaders, id: bigint): Verdict | undefined {
  if (status === 410 && headers[REMOVED_HEADER] === hexId(id)) return 'removed';
  if (status === 409 && headers[FOREIGN_HEADER] === hexId(id)) return 'foreign';
  return undefined;
}

/** Describes a rejection for the log of the rejected member, with what to do about it. */
export function rejectionText(status: number | undefined, text: string): string {
  const told = `rejected with status ${status}: ${text.trim()}`;
  return text.startsWith(MISMATCH) ? `${told}. ${MISMATCH_REMEDY}` : told;
}

/** Parses an id in hex; undefined if the value is anything else. */
export function idOf(value: string | string[] | undefined): bigint | undefined {
  return typeof value === 'string' && /^[0-9a-f]{1,16}$/.test(value) ? BigInt(`0x${value}`) : undefined;
}
