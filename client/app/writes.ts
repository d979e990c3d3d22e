/** Puts and deletes with an optional condition or TTL, matching those in `rosterd/browser`. */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import type { Compare, RequestOp, TxnResponse } from '../../core/wire/messages.ts';
import type { CallOptions } from '../kv/api.ts';
import { CALL_NAMES, conflicting, namesCheck, wrong } from '../kv/call-options.ts';
import { keyBytes, prefixRange, valueBytes } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { type LeaseReference, leaseId } from '../kv/lease-reference.ts';
import { del, get, pairAt, put, unchanged } from '../kv/txn.ts';

export interface PutOptions extends CallOptions {
  /** Attaches the key to this lease, so that it is deleted when the lease expires or is revoked. */
  lease?: LeaseReference | Promise<LeaseReference>;
  /** Deletes the key after this many seconds, unless it is written again. */
  ttl?: number;
  /**
   * Writes only if the key is at this revision. Pass 0 to require that the key does not exist. Otherwise rejects with
   * `ConditionFailed`.
   */
  ifRevision?: number;
}

export interface DeleteOptions extends CallOptions {
  /** Treat the key as a prefix and delete all keys under it. */
  prefix?: boolean;
  /** Deletes only if the key is at this revision. Otherwise rejects with `ConditionFailed`. */
  ifRevision?: number;
}

const checkPut = namesCheck<PutOptions & { endpoint?: string }>(
  { lease: 'data', ttl: 'data', ifRevision: 'data', ...CALL_NAMES },
  { ttl: ['ex', 'expire', 'expires', 'expiresIn'], ifRevision: ['nx', 'ifNotExists'] },
);
const checkDelete = namesCheck<DeleteOptions & { endpoint?: string }>({
  prefix: 'data',
  ifRevision: 'data',
  ...CALL_NAMES,
});

/** Resolves with the revision of the change. */
export async function putText(
  client: KeyCalls,
  key: string,
  value: string | Uint8Array,
  options: PutOptions = {},
): Promise<number> {
  checkPut('put', options);
  const { lease, ttl, ifRevision, ...call } = options;
  if (ttl === undefined) {
    const id = leaseId(lease instanceof Promise ? await lease : lease);
    return putOnce(client, key, value, id, ifRevision, call);
  }
  if (lease !== undefined) throw conflicting('ttl', 'lease');
  if (!Number.isSafeInteger(ttl) || ttl < 1) throw wrong('ttl', 'a positive whole number of seconds', ttl);
  const { ID: own } = await client.leaseGrant(ttl, call);
  try {
    return await putOnce(client, key, value, own, ifRevision, call);
  } catch (error) {
    // Revoke only if the put definitely failed. Otherwise, leave the lease to expire.
    if (!(error instanceof RosterError) || error.kind === 'refused')
      await client.leaseRevoke(own, call).catch(() => {});
    throw error;
  }
}

/** Resolves with the number of deleted keys. */
export async function deleteText(client: KeyCalls, key: string, options: DeleteOptions = {}): Promise<number> {
  checkDelete('delete', options);
  const { ifRevision, prefix = false, ...call } = options;
  if (ifRevision === undefined) {
    return (await client.deleteRange(prefix ? prefixRange(key) : { key: keyBytes(key) }, call)).deleted;
  }
  if (prefix) throw conflicting('ifRevision', 'prefix');
  const { responses } = await onlyAt(client, key, ifRevision, del(key), call);
  return responses[0]!.response_delete_range!.deleted;
}

async function putOnce(
  client: KeyCalls,
  key: string,
  value: string | Uint8Array,
  lease: bigint,
  ifRevision: number | undefined,
  call: CallOptions,
): Promise<number> {
  if (ifRevision !== undefined) {
    return (await onlyAt(client, key, ifRevision, put(key, valueBytes(value), lease), call)).header!.revision;
  }
  return (await client.putRequest({ key: keyBytes(key), value: valueBytes(value), lease }, call)).header!.revision;
}

/** Applies the change only if the key is at `revision`. */
async function onlyAt(
  client: KeyCalls,
  key: string,
  revision: number,
  change: RequestOp,
  call: CallOptions,
): Promise<TxnResponse> {
  if (!Number.isSafeInteger(revision) || revision < 0) throw wrong('ifRevision', 'a revision number or 0', revision);
  const compare: Compare[] = [unchanged(key, revision)];
  const response = await client.txn({ compare, success: [change], failure: [get(key)] }, call);
  if (response.succeeded) return response;
  const found = pairAt(response, 0);
  const state = found === undefined ? 'does not exist' : `is at revision ${found.mod_revision}`;
  const text = `condition not met: ${key} ${state} (expected revision ${revision}); read the key again and retry`;
  throw new RosterError('ConditionFailed', GrpcStatus.FAILED_PRECONDITION, text);
}
