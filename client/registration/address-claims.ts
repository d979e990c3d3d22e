/**
 * Releases the holds on instances that previously used an address, because a probe would now reach the new instance.
 */
import { isPermanent } from '../../core/errors.ts';
import type { KeyValue, RequestOp } from '../../core/wire/messages.ts';
import { groupBy } from '../../model/grouping.ts';
import {
  formatAddressKey,
  formatSentinelKey,
  MARKERS_PREFIX,
  parseAddressRecord,
} from '../../model/services/hold-marker.ts';
import type { Instance } from '../../model/services/instance.ts';
import type { CallOptions } from '../kv/api.ts';
import { commitInBatches, readInBatches, type TxnClient } from '../kv/batches.ts';
import { ignoreDenial } from '../kv/denial.ts';
import { decodeText } from '../kv/key.ts';
import { del, guarded, unchanged } from '../kv/txn.ts';

export interface Eviction {
  /** `<name>/<id>` of the instance. */
  readonly name: string;
  /** The key and lease of the address record that listed the instance. */
  readonly addressKey: string;
  readonly lease: bigint;
  /** If set, the marker is evicted only if it was last written at this revision. */
  readonly revision?: number;
}

/** Extracts the service name from `<name>/<id>`. */
export const parseServiceName = (fullName: string): string => fullName.slice(0, fullName.indexOf('/'));

export function listEvictions(addressRecords: readonly (KeyValue | undefined)[]): Eviction[] {
  return addressRecords
    .filter((record) => record !== undefined)
    .flatMap(({ key, value, lease }) =>
      parseAddressRecord(decodeText(value)).map((name) => ({ name, addressKey: key, lease })),
    );
}

/** Deletes the markers, and then their owners' sentinels, so that an owner that is still running restores them. */
export async function evictMarkers(
  client: TxnClient,
  evictions: readonly Eviction[],
  options: CallOptions,
): Promise<void> {
  // Permissions are per service, and the address may have belonged to another team.
  for (const group of groupBy(evictions, ({ name }) => parseServiceName(name)).values()) {
    await commitInBatches(client, group.map(deleteMarker), options).catch(ignoreDenial);
  }
  const owners = new Set(evictions.map(({ lease }) => lease));
  const deletions = Array.from(owners, (lease) => del(formatSentinelKey(lease)));
  await commitInBatches(client, deletions, options);
}

function deleteMarker({ name, revision }: Eviction): RequestOp {
  const key = MARKERS_PREFIX + name;
  return revision === undefined ? del(key) : guarded(unchanged(key, revision), del(key));
}

/** Evicts the previous owners of these addresses, on behalf of instances that write no markers of their own. */
export async function releaseAddresses(
  client: TxnClient,
  instances: ReadonlyMap<string, Pick<Instance, 'ip' | 'port' | 'protocol'>>,
  options: CallOptions,
): Promise<void> {
  const records = await readInBatches(client, Array.from(instances.values(), formatAddressKey), options);
  const evictions = listEvictions(records).filter(({ name }) => !instances.has(name));
  await evictMarkers(client, evictions, options);
}

/** Ignores permanent errors, because users are not required to have permissions for holds. */
export function ignoreRejection(error: unknown): void {
  if (!isPermanent(error)) throw error;
}
