/** Computes the remaining steps of a join from the current membership, so that it can resume after any interruption. */
import type { Member } from '../../../core/wire/messages.ts';
import type { Identity } from '../../config/identity.ts';
import { findMembers } from '../../config/member-names.ts';
import { isLoopback } from '../setup/addresses.ts';
import { setupError } from '../setup/files.ts';

export interface ExistingCluster {
  readonly id: bigint;
  readonly members: readonly Member[];
}

export interface JoinCandidate {
  readonly name: string;
  readonly peerUrl: string;
  readonly dataDir: string;
  /** The identity stored in the data directory, if any. */
  readonly identity: Identity | undefined;
  /** Name or ID of the member to replace, or ''. */
  readonly replace: string;
  /** Whether an earlier attempt found the member to replace, in which case its absence is not due to a typo. */
  readonly isResumed: boolean;
}

export interface JoinPlan {
  /** The candidate's entry, if it has been added. */
  readonly self: Member | undefined;
  readonly remove: Member | undefined;
  /** Whether the member to replace is the one that owns the data directory. */
  readonly replacesSelf: boolean;
  /** The other members, excluding the one being replaced. */
  readonly peers: readonly Member[];
}

export const formatMemberLabel = ({ ID, name }: Member): string => name || ID.toString(16);

/** Throws a RosterError if the candidate must not join. */
export function planJoin(cluster: ExistingCluster, candidate: JoinCandidate): JoinPlan {
  const self = findSelf(cluster, candidate);
  const remove = findMemberToReplace(cluster, candidate, self);
  const peers = cluster.members.filter((member) => member !== self && member !== remove);
  for (const peer of peers) checkPeer(peer, candidate);
  const [named] = findMembers(cluster.members, candidate.replace);
  return { self, remove, peers, replacesSelf: candidate.identity !== undefined && named === self };
}

function findSelf({ id, members }: ExistingCluster, { identity, peerUrl, dataDir }: JoinCandidate): Member | undefined {
  // A member has no name until it starts. After that, its ID must never be used without its data.
  if (identity === undefined) return members.find(({ name, peerURLs }) => name === '' && peerURLs.includes(peerUrl));
  const self = members.find(({ ID }) => ID === identity.memberId);
  if (identity.clusterId !== id || self === undefined) {
    const owner = identity.clusterId === id ? 'a removed member' : 'another cluster';
    throw setupError(`${dataDir} contains the data of ${owner}; stop the service and move the directory aside`);
  }
  if (self.peerURLs.includes(peerUrl)) return self;
  throw setupError(
    `${dataDir} belongs to member ${formatMemberLabel(self)} at ${self.peerURLs.join(',')}, not ${peerUrl}`,
  );
}

function findMemberToReplace(
  { members }: ExistingCluster,
  candidate: JoinCandidate,
  self: Member | undefined,
): Member | undefined {
  const { replace, name, isResumed, identity } = candidate;
  if (replace === '') return undefined;
  const [found, another] = findMembers(members, replace);
  if (another !== undefined) throw setupError(`several members are named ${replace}; pass an ID to --replace`);
  if (found === undefined && !isResumed && replace !== name) {
    throw setupError(`cannot replace ${replace}: the members are ${members.map(formatMemberLabel).join(', ')}`);
  }
  if (found === undefined || found === self) return undefined;
  if (identity !== undefined) throw setupError(`cannot replace ${replace}: this host is already a member`);
  return found;
}

function checkPeer(peer: Member, { name, peerUrl }: JoinCandidate): void {
  const label = formatMemberLabel(peer);
  if (peer.name === name || peer.peerURLs.includes(peerUrl)) {
    const taken = peer.name === name ? 'name' : 'address';
    throw setupError(`member ${label} already has this ${taken}; if it is dead, add --replace ${label}`);
  }
  if (peer.peerURLs.every(isLocal) === isLocal(peerUrl)) return;
  throw setupError(
    isLocal(peerUrl)
      ? `member ${label} cannot reach ${peerUrl}; set --address`
      : `member ${label} is reachable only from its own host; change its peer URL with rosterctl member update`,
  );
}

function isLocal(url: string): boolean {
  return url.startsWith('unix') || isLoopback(new URL(url).hostname.replace(/^\[|\]$/g, ''));
}
