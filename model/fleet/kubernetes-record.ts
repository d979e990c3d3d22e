/**
 * State shared by the agents of one Kubernetes cluster. The keys live under the node named after the cluster, so
 * ordinary agent permissions cover them.
 */
import { isString, parseObjectOrEmpty } from '../json.ts';
import { ADDRESSES_PREFIX } from '../services/hold-marker.ts';
import { formatNodePrefix } from './node-record.ts';

/** Enough for a million keys. */
const LEASES_MAX = 1_000;

export interface KubernetesRecord {
  /** The UID of the `kube-system` namespace, which distinguishes clusters with the same name. */
  readonly uid: string;
  /** The current or most recent leader replica. */
  readonly leader: string;
  /** The leases for the cluster's instances. The record itself is attached to the first lease. */
  readonly leases: readonly bigint[];
}

export const formatKubernetesKey = (cluster: string): string => `${formatNodePrefix(cluster)}kubernetes/leases`;

export const formatKubernetesElectionKey = (cluster: string): string =>
  `${formatNodePrefix(cluster)}kubernetes/election`;

/** The name under which the leader writes hold markers. */
export const formatKubernetesWriter = (cluster: string): string => `${cluster}/kubernetes`;

/**
 * This key stores the name that a cluster was last registered under. Any agent may write it, regardless of its name.
 */
export const formatClusterNameKey = (uid: string): string => `${ADDRESSES_PREFIX}clusters/${encodeURIComponent(uid)}`;

export function serializeKubernetesRecord({ uid, leader, leases }: KubernetesRecord): string {
  return JSON.stringify({ uid, leader, leases: leases.map((id) => id.toString(16)) });
}

export function parseKubernetesRecord(text: string): KubernetesRecord | undefined {
  const { uid, leader, leases } = parseObjectOrEmpty(text);
  if (!isString(uid) || !isString(leader) || !Array.isArray(leases) || leases.length > LEASES_MAX) return undefined;
  return leases.every(isLeaseId) ? { uid, leader, leases: leases.map((id) => BigInt(`0x${id}`)) } : undefined;
}

const isLeaseId = (value: unknown): value is string => isString(value) && /^[0-7]?[\da-f]{1,15}$/.test(value);
