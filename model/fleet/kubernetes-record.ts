/**
 * What the agents of one Kubernetes cluster share. The keys lie under the node that is named after the cluster, so the
 * permissions of an ordinary agent cover them.
 */
import { isString, objectOf } from '../json.ts';
import { ADDRESSES_PREFIX } from '../services/hold-marker.ts';
import { formatNodePrefix } from './node-record.ts';

/** Enough for a million keys. */
const LEASES_MAX = 1_000;

export interface KubernetesRecord {
  /** The UID of the namespace `kube-system`, which tells clusters with the same name apart. */
  readonly uid: string;
  /** The replica that leads or led last. */
  readonly leader: string;
  /** The leases of the cluster's instances. The record itself is attached to the first. */
  readonly leases: readonly bigint[];
}

export const formatKubernetesKey = (cluster: string): string => `${formatNodePrefix(cluster)}kubernetes/leases`;

export const formatKubernetesElection = (cluster: string): string => `${formatNodePrefix(cluster)}kubernetes/election`;

/** The name under which the leader writes hold markers. */
export const formatKubernetesWriter = (cluster: string): string => `${cluster}/kubernetes`;

/** Holds the name under which a cluster was last registered. Agents of every name may write it. */
export const formatClusterNameKey = (uid: string): string => `${ADDRESSES_PREFIX}clusters/${encodeURIComponent(uid)}`;

export function writeKubernetesRecord({ uid, leader, leases }: KubernetesRecord): string {
  return JSON.stringify({ uid, leader, leases: leases.map((id) => id.toString(16)) });
}

export function readKubernetesRecord(text: string): KubernetesRecord | undefined {
  const { uid, leader, leases } = objectOf(text);
  if (!isString(uid) || !isString(leader) || !Array.isArray(leases) || leases.length > LEASES_MAX) return undefined;
  return leases.every(isLeaseId) ? { uid, leader, leases: leases.map((id) => BigInt(`0x${id}`)) } : undefined;
}

const isLeaseId = (value: unknown): value is string => isString(value) && /^[0-7]?[\da-f]{1,15}$/.test(value);
