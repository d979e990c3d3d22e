/**
 * Determines the identity of a member with an empty data directory: either a founding member of a new cluster or a
 * member that was added to an existing one. Runs the same safety checks as etcd. Writes nothing.
 */

import { GrpcStatus, otherError, type RosterError } from '../../../core/errors.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { Identity } from '../../config/identity.ts';
import { computeClusterId } from '../../config/identity.ts';
import { type InitialFlags, type InitialMember, resolveInitialMembers } from '../../config/initial-cluster.ts';
import type { Logger } from '../../config/log.ts';

/** The response to /members on a running member's peer URL. */
export interface RemoteCluster {
  readonly clusterId: bigint;
  readonly members: readonly Member[];
}

/** Fetches the cluster's ID and members from a peer URL. Rejects if the peer does not respond within `timeoutMs`. */
export type FetchCluster = (peerUrl: string, timeoutMs: number) => Promise<RemoteCluster>;

/**
 * Timeout for a founding member's check that it was not bootstrapped before. Short, because its peers are rarely up
 * yet.
 */
const FOUNDER_TIMEOUT_MS = 1000;
/** Timeout for a joining member, which cannot proceed without a response. */
const JOIN_TIMEOUT_MS = 5000;

export interface Bootstrap {
  readonly identity: Identity;
  /** Sorted by ID. In a new cluster, the same on every founder; otherwise as reported by the cluster. */
  readonly members: Member[];
  /**
   * Every founding member is a voter. A joining member has no configuration until it receives the leader's snapshot.
   */
  readonly voters: bigint[];
}

export interface BootstrapFlags extends InitialFlags {
  readonly 'initial-cluster-state': 'new' | 'existing';
}

/**
 * Throws a UsageError if the flags conflict, and a RosterError if the cluster is unreachable or its membership does not
 * match the flags.
 */
export async function bootstrap(flags: BootstrapFlags, fetchCluster: FetchCluster, log: Logger): Promise<Bootstrap> {
  const { members, self } = resolveInitialMembers(flags);
  return flags['initial-cluster-state'] === 'new'
    ? bootstrapNewCluster(flags, members, self, fetchCluster, log)
    : joinExistingCluster(members, self, fetchCluster, log);
}

/**
 * Returns the founding members of the cluster in `identity`, or undefined if the flags no longer list them. The cluster
 * ID is a hash of their IDs, so it reveals a mismatch.
 */
export function findFounders(identity: Identity, flags: InitialFlags): Bootstrap | undefined {
  if (computeClusterId([identity.memberId]) === identity.clusterId) {
    const peerUrls = flags['initial-advertise-peer-urls'];
    return buildFounderBootstrap(identity, [{ id: identity.memberId, name: flags.name, peerUrls }]);
  }
  const { members, self } = resolveInitialMembers(flags);
  const isOurs = self.id === identity.memberId && computeClusterId(members.map(({ id }) => id)) === identity.clusterId;
  return isOurs ? buildFounderBootstrap(identity, members) : undefined;
}

function buildFounderBootstrap(identity: Identity, initial: readonly InitialMember[]): Bootstrap {
  const members = initial.map(({ id, name, peerUrls }) => ({
    ID: id,
    name,
    peerURLs: [...peerUrls],
    clientURLs: [],
    isLearner: false,
  }));
  members.sort(byId);
  return { identity, members, voters: members.map(({ ID }) => ID) };
}

async function bootstrapNewCluster(
  flags: BootstrapFlags,
  initial: readonly InitialMember[],
  own: InitialMember,
  fetchCluster: FetchCluster,
  log: Logger,
): Promise<Bootstrap> {
  const cluster = computeClusterId(initial.map(({ id }) => id));
  const others = initial.filter((member) => member !== own).flatMap(({ peerUrls }) => peerUrls);
  const responses = await Promise.allSettled(others.map((url) => fetchCluster(url, FOUNDER_TIMEOUT_MS)));
  const entries = responses
    .flatMap((answer) => (answer.status === 'fulfilled' && answer.value.clusterId === cluster ? [answer.value] : []))
    .map(({ members }) => members.find(({ ID }) => ID === own.id));
  // The cluster has removed this founding member, so this process must be its replacement.
  if (entries.includes(undefined)) return joinExistingCluster(initial, own, fetchCluster, log);
  // This member has voted before and has lost its log. With the same ID it could vote twice in one term.
  if (entries.some((entry) => entry!.clientURLs.length > 0)) {
    throw preconditionError(
      `member ${toHex(own.id)} has already been bootstrapped, but the data directory of ${flags.name} is empty. Remove the member, add it again, and start it with --initial-cluster-state existing, or run roster join ENDPOINT --replace ${quoteShellWord(flags.name)}`,
    );
  }
  return buildFounderBootstrap({ memberId: own.id, clusterId: cluster }, initial);
}

async function joinExistingCluster(
  initial: readonly InitialMember[],
  own: InitialMember,
  fetchCluster: FetchCluster,
  log: Logger,
): Promise<Bootstrap> {
  const urls = initial.filter((member) => member !== own).flatMap(({ peerUrls }) => peerUrls);
  if (urls.length === 0) {
    throw preconditionError('--initial-cluster-state existing requires --initial-cluster to list the existing members');
  }
  log.info({ 'peer-urls': urls }, "fetching the cluster's member list");
  const rejections: RosterError[] = [];
  // A lagging peer may not know about this member yet, so one matching response is enough.
  const attempts = urls.map(async (url) => {
    const remote = await fetchCluster(url, JOIN_TIMEOUT_MS);
    const member = findMatchingMember(initial, own, remote.members);
    if (!('ID' in member)) {
      rejections.push(member);
      throw member;
    }
    return { remote, member };
  });
  const { remote, member } = await Promise.any(attempts).catch((error: AggregateError) => {
    throw rejections[0] ?? unreachableError(urls, error.errors as Error[]);
  });
  return {
    identity: { memberId: member.ID, clusterId: remote.clusterId },
    members: [...remote.members].sort(byId),
    voters: [],
  };
}

/**
 * Returns this member's entry in the cluster's member list, or an error that explains the mismatch (etcd:
 * membership.ValidateClusterAndAssignIDs).
 */
function findMatchingMember(
  initial: readonly InitialMember[],
  own: InitialMember,
  existing: readonly Member[],
): Member | RosterError {
  const findByUrls = (peerUrls: readonly string[]) =>
    existing.find((member) => [...member.peerURLs].sort().join() === peerUrls.join());
  const member = findByUrls(own.peerUrls);
  if (member === undefined) {
    return preconditionError(
      `${own.name} is not a member of the cluster; add it first with rosterctl member add ${quoteShellWord(own.name)} --peer-urls=${quoteShellWord(own.peerUrls.join(','))}`,
    );
  }
  if (existing.length !== initial.length) {
    return preconditionError(
      `member count is unequal: the cluster has ${existing.length} members (${existing.map(describeMember).join(', ')}), but --initial-cluster lists ${initial.length}`,
    );
  }
  const unmatched = initial.find(({ peerUrls }) => findByUrls(peerUrls) === undefined);
  if (unmatched !== undefined) {
    return preconditionError(
      `unmatched member while checking PeerURLs: the cluster has no member with the URLs ${unmatched.peerUrls.join(',')} that --initial-cluster lists for ${unmatched.name}`,
    );
  }
  if (member.name !== '') {
    return preconditionError(
      `member ${toHex(member.ID)} (${member.name}) has been started before, but its data directory is empty; reusing its ID could let it vote twice in one election. Remove the member and add it again`,
    );
  }
  return member;
}

function describeMember({ ID, name, peerURLs }: Member): string {
  return `${name === '' ? toHex(ID) : name}=${peerURLs.join('+')}`;
}

function unreachableError(urls: readonly string[], errors: readonly Error[]): RosterError {
  const reasons = urls.map((url, i) => `${url}: ${errors[i]!.message}`).join('; ');
  return otherError(
    GrpcStatus.UNAVAILABLE,
    `cannot fetch cluster info from peer urls: none of the members in --initial-cluster responded (${reasons})`,
  );
}

function preconditionError(message: string): RosterError {
  return otherError(GrpcStatus.FAILED_PRECONDITION, message);
}

function toHex(id: bigint): string {
  return id.toString(16);
}

function byId(a: Member, b: Member): number {
  return a.ID < b.ID ? -1 : a.ID > b.ID ? 1 : 0;
}
