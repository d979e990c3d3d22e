/**
 * Computes cluster and member IDs from the URLs and token as etcd does, so that the same flags produce the same IDs.
 */
import { createHash } from 'node:crypto';

export interface Identity {
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

/**
 * Returns the first 8 bytes (big-endian) of the SHA-1 of the sorted peer URLs, the cluster token and, for a member
 * added at runtime, the time in decimal (etcd membership.NewMember).
 */
export function computeMemberId(peerUrls: readonly string[], clusterToken: string, unixSeconds?: number): bigint {
  const hash = createHash('sha1');
  hash.update([...peerUrls].sort().join(''));
  hash.update(clusterToken);
  if (unixSeconds !== undefined) hash.update(String(unixSeconds));
  return hash.digest().readBigUInt64BE();
}

/** Returns the first 8 bytes (big-endian) of the SHA-1 of the sorted member IDs (etcd membership.RaftCluster.genID). */
export function computeClusterId(memberIds: readonly bigint[]): bigint {
  const hash = createHash('sha1');
  for (const id of [...memberIds].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0))) {
    const bytes = Buffer.alloc(8);
    bytes.writeBigUInt64BE(id);
    hash.update(bytes);
  }
  return hash.digest().readBigUInt64BE();
}
