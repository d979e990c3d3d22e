/** Reads and writes the keys shared by a cluster's replicas. */

import type { Client } from '../../client/etcd/client.ts';
import type { CallOptions } from '../../client/kv/api.ts';
import { ignoreDenial } from '../../client/kv/denial.ts';
import { decodeText, encodeValue, prefixRange } from '../../client/kv/key.ts';
import { get, getKeyValueAt, hasValue, put } from '../../client/kv/txn.ts';
import {
  formatClusterNameKey,
  formatKubernetesElectionKey,
  formatKubernetesKey,
  formatKubernetesWriter,
  type KubernetesRecord,
  parseKubernetesRecord,
  serializeKubernetesRecord,
} from '../../model/fleet/kubernetes-record.ts';
import { formatWriterPrefix, parseWriterRecord, type WriterRecord } from '../../model/services/hold-marker.ts';
import type { FencedClient } from './fence.ts';

export interface SharedState {
  readonly record: KubernetesRecord | undefined;
  /** Ordered by create revision, so the leader comes first. */
  readonly candidates: readonly { readonly key: string; readonly replica: string }[];
}

export async function readSharedState(client: Client, cluster: string, options: CallOptions): Promise<SharedState> {
  const success = [get(formatKubernetesKey(cluster)), get(prefixRange(`${formatKubernetesElectionKey(cluster)}/`))];
  const response = await client.txn({ success }, options);
  const stored = getKeyValueAt(response, 0);
  const candidates = (response.responses[1]?.response_range?.kvs ?? [])
    .toSorted((a, b) => a.create_revision - b.create_revision)
    .map(({ key, value }) => ({ key, replica: decodeText(value) }));
  return { record: stored && parseKubernetesRecord(decodeText(stored.value)), candidates };
}

export interface LastWrite extends WriterRecord {
  readonly revision: number;
}

/** Returns the most recent writer record, or undefined if there is none or permission is denied. */
export async function readLastWrite(
  client: Client,
  cluster: string,
  options: CallOptions,
): Promise<LastWrite | undefined> {
  const prefix = formatWriterPrefix(formatKubernetesWriter(cluster));
  const { kvs = [] } = (await client.getPrefix(prefix, options).catch(ignoreDenial)) ?? {};
  const last = kvs.toSorted((a, b) => a.mod_revision - b.mod_revision).at(-1);
  const record = last && parseWriterRecord(decodeText(last.value));
  return record && { ...record, revision: last.mod_revision };
}

/** Stores the cluster's name under its UID. Resolves to the previous name if the cluster has been renamed. */
export async function recordClusterName(
  client: Client,
  uid: string,
  cluster: string,
  options: CallOptions,
): Promise<string | undefined> {
  const key = formatClusterNameKey(uid);
  const value = encodeValue(cluster);
  const request = { compare: [hasValue(key, value)], failure: [get(key), put(key, value)] };
  const response = await client.txn(request, options).catch(ignoreDenial);
  const previous = response && getKeyValueAt(response, 0);
  return previous && decodeText(previous.value);
}

export async function publishRecord(
  client: FencedClient,
  cluster: string,
  record: KubernetesRecord,
  options: CallOptions,
): Promise<void> {
  const value = encodeValue(serializeKubernetesRecord(record));
  // Attach the record to an instance lease, so that the cluster name is freed when the instances expire.
  await client.txn({ success: [put(formatKubernetesKey(cluster), value, record.leases[0])] }, options);
}

/** Returns an error message if a Kubernetes cluster with a different UID already uses this name. */
export function findNameConflict(
  cluster: string,
  uid: string | undefined,
  { record }: SharedState,
): string | undefined {
  if (record === undefined || uid === undefined || record.uid === uid) return undefined;
  return `another Kubernetes cluster is registered as "${cluster}"; set a unique --kubernetes-cluster`;
}
