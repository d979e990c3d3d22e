/** Reads and writes the keys that the replicas of one cluster share. */
import type { CallOptions } from '../../../client/api.ts';
import type { Client } from '../../../client/client.ts';
import { ignoreDenial } from '../../../client/denial.ts';
import { prefixRange, valueBytes } from '../../../client/key.ts';
import { textOf } from '../../../client/text/entry.ts';
import { get, pairAt, put } from '../../../client/txn.ts';
import {
  formatKubernetesElection,
  formatKubernetesKey,
  formatKubernetesWriter,
  type KubernetesRecord,
  readKubernetesRecord,
  writeKubernetesRecord,
} from '../../../model/fleet/kubernetes-record.ts';
import { formatWriterPrefix, readWriterRecord } from '../../../model/services/hold-marker.ts';
import type { FencedClient } from './fence.ts';

export interface SharedState {
  readonly record: KubernetesRecord | undefined;
  /** The leader comes first. */
  readonly candidates: readonly { readonly key: string; readonly replica: string }[];
}

export async function readSharedState(client: Client, cluster: string, options: CallOptions): Promise<SharedState> {
  const success = [get(formatKubernetesKey(cluster)), get(prefixRange(`${formatKubernetesElection(cluster)}/`))];
  const response = await client.txn({ success }, options);
  const stored = pairAt(response, 0);
  const candidates = (response.responses[1]?.response_range?.kvs ?? [])
    .toSorted((a, b) => a.create_revision - b.create_revision)
    .map(({ key, value }) => ({ key, replica: textOf(value) }));
  return { record: stored && readKubernetesRecord(textOf(stored.value)), candidates };
}

/** When a leader last changed the instances, by its own clock. 0 if none has; undefined without permission. */
export async function readLastWrite(
  client: Client,
  cluster: string,
  options: CallOptions,
): Promise<number | undefined> {
  const records = await client
    .getPrefix(formatWriterPrefix(formatKubernetesWriter(cluster)), options)
    .catch(ignoreDenial);
  return records?.kvs.reduce((ms, { value }) => Math.max(ms, readWriterRecord(textOf(value))?.writtenMs ?? 0), 0);
}

export async function publishRecord(
  client: FencedClient,
  cluster: string,
  record: KubernetesRecord,
  options: CallOptions,
): Promise<void> {
  const value = valueBytes(writeKubernetesRecord(record));
  await client.txn({ success: [put(formatKubernetesKey(cluster), value, record.leases[0])] }, options);
}

/** Returns why the cluster with this UID cannot use the name, if it cannot. */
export function findNameConflict(
  cluster: string,
  uid: string | undefined,
  { record }: SharedState,
): string | undefined {
  if (record === undefined || uid === undefined || record.uid === uid) return undefined;
  return `another Kubernetes cluster is registered as "${cluster}"; set a unique --kubernetes-cluster`;
}
