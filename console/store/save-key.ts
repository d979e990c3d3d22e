/** Changes one key, unless another user has changed it since it was read. */
import type { Bytes } from './bytes.ts';
import { decodeKeyValue, type Pair, type WireRange } from './keys.ts';
import { rpc } from './session.ts';

/** On a conflict, `current` holds the key's latest state, or undefined if the key was deleted. */
export type SaveResult =
  { readonly ok: true; readonly revision: number } | { readonly ok: false; readonly current: Pair | undefined };

/**
 * Writes `value` only if the key is still at `modRevision` (0 means that the key must not exist). Preserves the key's
 * lease, unless `lease` is given. `reason` is recorded in the history.
 */
export async function saveKey(
  key: Bytes,
  value: Bytes,
  modRevision: number,
  reason = '',
  lease?: string,
): Promise<SaveResult> {
  const leasing = lease === undefined ? { ignore_lease: modRevision > 0 } : { lease };
  return changeKey(key, modRevision, { request_put: { key: btoa(key), value: btoa(value), ...leasing } }, reason);
}

export interface LeasePlan {
  /** The lease to attach the key to. */
  readonly lease?: string;
  /** The key would become permanent, so the user must confirm the write. */
  readonly losesLease: boolean;
}

/**
 * Plans the restore of a value that had `lease`. As with `rosterctl restore`, the key gets that lease back if it is
 * still alive. A key that has a lease now keeps it.
 */
export async function planLease(lease: string | undefined, current: Pair | undefined): Promise<LeasePlan> {
  if (lease === undefined || lease === '0' || (current?.lease ?? '0') !== '0') return { losesLease: false };
  const { TTL } = await rpc<{ TTL?: string }>('lease/timetolive', { ID: lease });
  return Number(TTL ?? 0) < 0 ? { losesLease: true } : { lease, losesLease: false };
}

export async function deleteKey(key: Bytes, modRevision: number, reason = ''): Promise<SaveResult> {
  return changeKey(key, modRevision, { request_delete_range: { key: btoa(key) } }, reason);
}

async function changeKey(key: Bytes, modRevision: number, operation: object, reason: string): Promise<SaveResult> {
  const request = {
    compare: [{ key: btoa(key), target: 'MOD', result: 'EQUAL', mod_revision: String(modRevision) }],
    success: [operation],
    failure: [{ request_range: { key: btoa(key) } }],
  };
  const response = await rpc<{
    succeeded?: boolean;
    header: { revision: string };
    responses?: readonly { response_range?: WireRange }[];
  }>('kv/txn', request, reason);
  if (response.succeeded === true) return { ok: true, revision: Number(response.header.revision) };
  const current = response.responses?.[0]?.response_range?.kvs?.[0];
  return { ok: false, current: current === undefined ? undefined : decodeKeyValue(current) };
}
