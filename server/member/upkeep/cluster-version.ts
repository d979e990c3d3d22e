/**
 * Maintains the versions that all members support, replicated through the log: the lowest etcd API version (like etcd's
 * version monitor) and the lowest Roster version. The leader checks both on election and every 4 seconds after that.
 * Clients can read them at /version.
 */

import type { RosterError } from '../../../core/errors.ts';
import type { ProposedRequest } from '../../../core/machine/machine.ts';
import type { Membership } from '../../../core/membership/membership.ts';
import { compareReleases, lowerRelease, parseRelease } from '../../../core/membership/releases.ts';
import type { Node } from '../../../core/node/node.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/host/wait.ts';

/** etcd: monitorVersionInterval. */
const LOOK_INTERVAL_MS = 4000;
/** Interval at which a member checks whether it has become the leader. */
const LEADER_CHECK_MS = 100;
/** Shorter interval used until there is a cluster version, because no member serves clients before then. */
const FOUNDING_CHECK_MS = 10;
const ASK_TIMEOUT_MS = 1000;
/**
 * How long the first leader waits for the other members to start, so that the initial cluster version does not fall
 * back to the minimum.
 */
const FOUNDING_PATIENCE_MS = 2000;
/** Proposed if a member is unreachable and there is no cluster version yet (etcd: MinClusterVersion). */
export const MIN_CLUSTER_VERSION = '3.0.0';

/** The versions that a member reports for itself. */
export interface OwnVersion {
  readonly etcdserver: string;
  /** Empty for members older than 0.2.0, which do not know the cluster-wide Roster version either. */
  readonly release: string;
}

export interface KnownVersion extends OwnVersion {
  /** The cluster-wide Roster version, as known to this member. */
  readonly clusterRelease: string;
}

export interface ClusterVersionWorld {
  readonly node: Pick<Node, 'propose' | 'status'>;
  readonly selfId: bigint;
  /** The versions of this server. */
  readonly own: OwnVersion;
  membership(): Pick<Membership, 'members' | 'clusterVersion' | 'downgradeTarget'>;
  agreedRelease(): string;
  /** Fetches a member's versions from its peer URL. Rejects on timeout. */
  askVersion(peerUrl: string, timeoutMs: number): Promise<KnownVersion>;
}

/** Runs until `signal` is aborted. */
export async function keepClusterVersion(world: ClusterVersionWorld, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    if (world.node.status().isLeader) {
      await look(world, signal);
      await sleep(LOOK_INTERVAL_MS, signal);
    } else await sleep(world.membership().clusterVersion === '' ? FOUNDING_CHECK_MS : LEADER_CHECK_MS, signal);
  }
}

async function look(world: ClusterVersionWorld, signal: AbortSignal): Promise<void> {
  const { members, clusterVersion, downgradeTarget } = world.membership();
  const deadlineMs = performance.now() + (clusterVersion === '' ? FOUNDING_PATIENCE_MS : 0);
  const ask = () => Promise.all(members.map((member) => versionOf(member, world)));
  let versions = await ask();
  while (versions.includes(undefined) && performance.now() < deadlineMs && !signal.aborted) {
    await sleep(LEADER_CHECK_MS, signal);
    versions = await ask();
  }
  if (signal.aborted) return;
  const agreed = world.agreedRelease();
  const version = decideClusterVersion(
    clusterVersion,
    versions.map((known) => known?.etcdserver),
  );
  const target = parseRelease(downgradeTarget);
  // Errors are ignored, because this leader or the next will retry.
  const propose = (request: ProposedRequest) =>
    new Promise<object | RosterError>((resolve) => world.node.propose(request, resolve));
  if (target !== undefined && isDowngraded(target, versions)) {
    await propose({ downgrade: { version: '' } });
    return;
  }
  const release = decideRelease(agreed, versions, target);
  if (version === undefined && release === undefined) return;
  await propose({ cluster_version: { version: version ?? clusterVersion, release: release ?? agreed } });
}

/** Returns undefined if the member is unreachable. */
async function versionOf(member: Member, world: ClusterVersionWorld): Promise<KnownVersion | undefined> {
  if (member.ID === world.selfId) return { ...world.own, clusterRelease: world.agreedRelease() };
  const answers = member.peerURLs.map((url) => world.askVersion(url, ASK_TIMEOUT_MS));
  return Promise.any(answers).catch(() => undefined);
}

/**
 * Returns the version to propose, or undefined to keep `current` ('' if there is none yet). The version never
 * decreases. Patch levels are ignored, because members of one minor version are compatible.
 */
export function decideClusterVersion(current: string, versions: readonly (string | undefined)[]): string | undefined {
  const parsed = versions.map((version) => (version === undefined ? undefined : parse(version)));
  if (parsed.includes(undefined)) return current === '' ? MIN_CLUSTER_VERSION : undefined;
  const [lowest] = (parsed as Minor[]).sort(compare);
  const now = parse(current);
  if (lowest === undefined || (now !== undefined && compare(lowest, now) <= 0)) return undefined;
  return `${lowest.major}.${lowest.minor}.0`;
}

/**
 * Returns the Roster version to propose, or undefined if no change is needed. Unlike the cluster version, it decreases
 * when a member is downgraded. A member that was unreachable or on an older version may have missed the update, so the
 * proposal is repeated until every member has it. During a downgrade, the result is capped at `target`.
 */
export function decideRelease(
  agreed: string,
  members: readonly (KnownVersion | undefined)[],
  target?: string,
): string | undefined {
  const known = members.filter((member) => member !== undefined);
  const [oldest] = known.map(({ release }) => release).sort(compareReleases);
  if (oldest === undefined) return undefined;
  const lowest = target === undefined ? oldest : lowerRelease(oldest, target);
  // An unreachable member may be older, so never raise the version until every member responds.
  if (known.length < members.length && compareReleases(lowest, agreed) >= 0) return undefined;
  const isKnown = known.every(({ release, clusterRelease }) => release === '' || clusterRelease === lowest);
  return lowest === agreed && isKnown ? undefined : lowest;
}

/**
 * Whether a downgrade is complete. Members on 0.1.0 do not report their version, so a downgrade to 0.1.0 must be ended
 * manually.
 */
function isDowngraded(target: string, members: readonly (KnownVersion | undefined)[]): boolean {
  return members.every((member) => member?.release && compareReleases(member.release, target) <= 0);
}

interface Minor {
  readonly major: number;
  readonly minor: number;
}

function parse(version: string): Minor | undefined {
  const match = /^(\d+)\.(\d+)\.\d+/.exec(version);
  return match === null ? undefined : { major: Number(match[1]), minor: Number(match[2]) };
}

function compare(a: Minor, b: Minor): number {
  return a.major - b.major || a.minor - b.minor;
}
