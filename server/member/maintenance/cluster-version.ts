/**
 * Maintains the versions that all members support, replicated through the log: the lowest etcd API version (like etcd's
 * version monitor) and the lowest Roster version. The leader checks both on election and every 4 seconds after that.
 * Clients can read them at /version.
 */

import type { RosterError } from '../../../core/errors.ts';
import type { ProposedRequest } from '../../../core/machine/machine.ts';
import type { Membership } from '../../../core/membership/membership.ts';
import {
  compareRosterVersions,
  minRosterVersion,
  parseRosterVersion,
} from '../../../core/membership/roster-versions.ts';
import type { Node } from '../../../core/node/node.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';

/** etcd: monitorVersionInterval. */
const MONITOR_INTERVAL_MS = 4000;
/** Interval at which a member checks whether it has become the leader. */
const LEADER_CHECK_MS = 100;
/** Shorter interval used until there is a cluster version, because no member serves clients before then. */
const BOOTSTRAP_CHECK_MS = 10;
const FETCH_TIMEOUT_MS = 1000;
/**
 * How long the first leader waits for the other members to start, so that the initial cluster version does not fall
 * back to the minimum.
 */
const BOOTSTRAP_GRACE_MS = 2000;
/** Proposed if a member is unreachable and there is no cluster version yet (etcd: MinClusterVersion). */
export const MIN_CLUSTER_VERSION = '3.0.0';

/** The versions that a member reports for itself. */
export interface LocalVersions {
  readonly etcdserver: string;
  readonly release: string;
}

export interface KnownVersion extends LocalVersions {
  /** The cluster-wide Roster version, as known to this member. */
  readonly clusterRelease: string;
}

export interface ClusterVersionDeps {
  readonly node: Pick<Node, 'propose' | 'status'>;
  readonly selfId: bigint;
  /** The versions of this server. */
  readonly own: LocalVersions;
  membership(): Pick<Membership, 'members' | 'clusterVersion' | 'downgradeTarget'>;
  agreedRelease(): string;
  /** Fetches a member's versions from its peer URL. Rejects on timeout. */
  askVersion(peerUrl: string, timeoutMs: number): Promise<KnownVersion>;
}

/** Runs until `signal` is aborted. */
export async function monitorClusterVersion(deps: ClusterVersionDeps, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    if (deps.node.status().isLeader) {
      await updateClusterVersion(deps, signal);
      await sleep(MONITOR_INTERVAL_MS, signal);
    } else await sleep(deps.membership().clusterVersion === '' ? BOOTSTRAP_CHECK_MS : LEADER_CHECK_MS, signal);
  }
}

async function updateClusterVersion(deps: ClusterVersionDeps, signal: AbortSignal): Promise<void> {
  const { members, clusterVersion } = deps.membership();
  const deadlineMs = performance.now() + (clusterVersion === '' ? BOOTSTRAP_GRACE_MS : 0);
  const fetchAll = () => Promise.all(members.map((member) => fetchMemberVersion(member, deps)));
  let versions = await fetchAll();
  while (versions.includes(undefined) && performance.now() < deadlineMs && !signal.aborted) {
    await sleep(LEADER_CHECK_MS, signal);
    versions = await fetchAll();
  }
  if (signal.aborted) return;
  const agreed = deps.agreedRelease();
  const version = decideClusterVersion(
    clusterVersion,
    versions.map((known) => known?.etcdserver),
  );
  // Read after the fetch, so that a downgrade that began meanwhile is not undone.
  const target = parseRosterVersion(deps.membership().downgradeTarget);
  // Errors are ignored, because this leader or the next will retry.
  const propose = (request: ProposedRequest) =>
    new Promise<object | RosterError>((resolve) => deps.node.propose(request, resolve));
  if (target !== undefined && isDowngraded(target, versions)) {
    await propose({ downgrade: { version: '' } });
    return;
  }
  const release = decideRelease(agreed, versions, target);
  if (version === undefined && release === undefined) return;
  await propose({ cluster_version: { version: version ?? clusterVersion, release: release ?? agreed } });
}

/** Returns undefined if the member is unreachable. */
async function fetchMemberVersion(member: Member, deps: ClusterVersionDeps): Promise<KnownVersion | undefined> {
  if (member.ID === deps.selfId) return { ...deps.own, clusterRelease: deps.agreedRelease() };
  const responses = member.peerURLs.map((url) => deps.askVersion(url, FETCH_TIMEOUT_MS));
  return Promise.any(responses).catch(() => undefined);
}

/**
 * Returns the version to propose, or undefined to keep `current` ('' if there is none yet). The version never
 * decreases. Patch levels are ignored, because members of one minor version are compatible.
 */
export function decideClusterVersion(current: string, versions: readonly (string | undefined)[]): string | undefined {
  const parsed = versions.map((version) => (version === undefined ? undefined : parseMinorVersion(version)));
  if (parsed.includes(undefined)) return current === '' ? MIN_CLUSTER_VERSION : undefined;
  const [lowest] = (parsed as MinorVersion[]).sort(compareMinorVersions);
  const currentMinor = parseMinorVersion(current);
  if (lowest === undefined || (currentMinor !== undefined && compareMinorVersions(lowest, currentMinor) <= 0))
    return undefined;
  return `${lowest.major}.${lowest.minor}.0`;
}

/**
 * Returns the Roster version to propose, or undefined if no change is needed. Unlike the cluster version, it decreases
 * when a member is downgraded. The proposal is repeated until every member reports it, because a member's stored state
 * may lack it. During a downgrade, the result is capped at `target`.
 */
export function decideRelease(
  agreed: string,
  members: readonly (KnownVersion | undefined)[],
  target?: string,
): string | undefined {
  const known = members.filter((member) => member !== undefined);
  const [oldest] = known.map(({ release }) => release).sort(compareRosterVersions);
  if (oldest === undefined) return undefined;
  const lowest = target === undefined ? oldest : minRosterVersion(oldest, target);
  // An unreachable member may be older, so never raise the version until every member responds.
  if (known.length < members.length && compareRosterVersions(lowest, agreed) >= 0) return undefined;
  const isKnown = known.every(({ clusterRelease }) => clusterRelease === lowest);
  return lowest === agreed && isKnown ? undefined : lowest;
}

function isDowngraded(target: string, members: readonly (KnownVersion | undefined)[]): boolean {
  return members.every((member) => member !== undefined && compareRosterVersions(member.release, target) <= 0);
}

interface MinorVersion {
  readonly major: number;
  readonly minor: number;
}

function parseMinorVersion(version: string): MinorVersion | undefined {
  const match = /^(\d+)\.(\d+)\.\d+/.exec(version);
  return match === null ? undefined : { major: Number(match[1]), minor: Number(match[2]) };
}

function compareMinorVersions(a: MinorVersion, b: MinorVersion): number {
  return a.major - b.major || a.minor - b.minor;
}
