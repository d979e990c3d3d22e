/** Forgets expired and crashed instances. Every reader releases them, including readers that are currently offline. */
import { hasCode } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { MARKER_TTL_SECONDS, MARKERS_PREFIX, parseMarker } from '../../model/services/hold-marker.ts';
import type { CallOptions } from '../kv/api.ts';
import { ignoreDenial } from '../kv/denial.ts';
import { decodeText } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { absent, del, unchanged } from '../kv/txn.ts';
import { deleteCrash, listCrashes } from './crashes.ts';

export interface ForgetResult {
  /** The IDs of the expired and crashed instances whose records were deleted. */
  readonly forgotten: string[];
  /** The IDs of the instances that are still registered and therefore keep their markers. */
  readonly registered: string[];
}

export async function forgetInstances(
  client: Pick<KeyCalls, 'getPrefix' | 'txn' | 'put' | 'leaseGrant'>,
  name: string,
  id?: string,
  options: CallOptions = {},
): Promise<ForgetResult> {
  const prefix = `${MARKERS_PREFIX}${name}/`;
  const result: ForgetResult = { forgotten: [], registered: [] };
  for (const kv of (await client.getPrefix(prefix + (id ?? ''), options)).kvs) {
    const instanceId = byteStringToUtf8(kv.key).slice(prefix.length);
    const marker = parseMarker(decodeText(kv.value));
    const keys =
      marker instanceof InvalidRecord ? [] : Object.keys(marker.leases).map((root) => `${root}${name}/${instanceId}`);
    if (keys.length === 0 || instanceId !== (id ?? instanceId)) continue;
    const compare = [unchanged(kv, kv.mod_revision), ...keys.map(absent)];
    const { succeeded } = await client.txn({ compare, success: [del(kv)] }, options);
    (succeeded ? result.forgotten : result.registered).push(instanceId);
  }
  // A user who may not read failure records can still release holds.
  for (const crash of (await listCrashes(client, name, options).catch(ignoreDenial)) ?? []) {
    const isForgotten = crash.id === (id ?? crash.id) && (await deleteCrash(client, crash, options));
    if (isForgotten && !result.forgotten.includes(crash.id)) result.forgotten.push(crash.id);
  }
  if (id === undefined) {
    // This service-wide record covers instances whose markers were lost in a restore or rebuild.
    try {
      const { ID: lease } = await client.leaseGrant(MARKER_TTL_SECONDS, options);
      await client.put(prefix, new Date().toISOString(), { ...options, lease });
    } catch (error) {
      if (!hasCode(error, 'NoSpace') || result.forgotten.length === 0) throw error;
    }
  }
  return result;
}
