/**
 * Explains why members with identical data can report different hashes. This matters because operators replace a member
 * whose hash differs.
 */
import type { HashKVResponse, StatusResponse } from '../../../core/wire/messages.ts';
import type { Context } from '../../context/context.ts';

interface EndpointHash {
  endpoint: string;
  answer: HashKVResponse;
}

/** Explains which hashes are not comparable. Returns undefined if the hashes match or are all comparable. */
export async function explainHashMismatch(
  hashes: readonly EndpointHash[],
  fetchVersion: (endpoint: string) => Promise<string>,
): Promise<string | undefined> {
  const differ = (values: readonly unknown[]) => new Set(values).size > 1;
  if (!differ(hashes.map(({ answer }) => answer.hash))) return undefined;
  const revisions = hashes.map(({ answer }) => answer.hash_revision);
  if (differ(revisions)) {
    return `the hashes are for different revisions; pass --rev=${Math.min(...revisions)} to compare the same revision`;
  }
  if (differ(hashes.map(({ answer }) => answer.compact_revision))) {
    return 'the members have not all compacted to the same revision yet; try again';
  }
  const releases = await Promise.all(hashes.map(({ endpoint }) => fetchVersion(endpoint)));
  if (!differ(releases)) return undefined;
  const groups = [...new Set(releases)].map(
    (release) => [release, hashes.filter((_, i) => releases[i] === release)] as const,
  );
  const unequal = groups.find(([, members]) => differ(members.map(({ answer }) => answer.hash)));
  if (unequal !== undefined) {
    return `the data differs between ${joinEndpoints(unequal[1])}, which run the same version; hashes are not comparable across versions`;
  }
  const list = groups.map(([release, members]) => `${joinEndpoints(members)} (${release})`).join('; ');
  return `different versions can hash the same data differently; compare hashes only within each group: ${list}`;
}

const joinEndpoints = (members: readonly EndpointHash[]): string => members.map(({ endpoint }) => endpoint).join(', ');

/** Returns the member's version, which determines how it computes hashes, or `unknown` if it is unreachable. */
export async function fetchMemberVersion(context: Context, endpoint: string): Promise<string> {
  return context.client.status(endpoint, context.call).then(formatServerVersion, () => 'unknown');
}

/** Returns a string such as `Roster 0.6.0`, or the etcd API version for other servers. */
function formatServerVersion({ version, roster }: StatusResponse): string {
  return roster === undefined ? version : `Roster ${roster.release}`;
}
