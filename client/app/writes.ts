/** Puts and deletes with an optional condition or TTL, matching those in `rosterd/browser`. */
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import type { Compare, RequestOp, TxnResponse } from '../../core/wire/messages.ts';
import type { CallOptions } from '../kv/api.ts';
import {
  CALL_OPTION_NAMES,
  conflictingOptionsError,
  createOptionNameCheck,
  invalidOption,
} from '../kv/call-options.ts';
import { encodeValue, keyBytes, prefixRange } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { type LeaseReference, toLeaseId } from '../kv/lease-reference.ts';
import { del, get, getKeyValueAt, put, unchanged } from '../kv/txn.ts';

/** Options for `RosterClient.put`. Set at most one of `lease` and `ttl`. */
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

/** Options for `RosterClient.delete`. */
export interface DeleteOptions extends CallOptions {
  /** Treat the key as a prefix and delete all keys under it. */
  prefix?: boolean;
  /** Deletes only if the key is at this revision. Otherwise rejects with `ConditionFailed`. */
  ifRevision?: number;
}

const checkPutOptions = createOptionNameCheck<PutOptions & { endpoint?: string }>(
  { lease: 'data', ttl: 'data', ifRevision: 'data', ...CALL_OPTION_NAMES },
  { ttl: ['ex', 'expire', 'expires', 'expiresIn'], ifRevision: ['nx', 'ifNotExists'] },
);
const checkDeleteOptions = createOptionNameCheck<DeleteOptions & { endpoint?: string }>({
  prefix: 'data',
  ifRevision: 'data',
  ...CALL_OPTION_NAMES,
});

/** Resolves with the revision of the change. */
export async function putText(
  client: KeyCalls,
  key: string,
  value: string | Uint8Array,
  options: PutOptions = {},
): Promise<number> {
  checkPutOptions('put', options);
  const { lease, ttl, ifRevision, ...callOptions } = options;
  if (ttl === undefined) {
    const id = toLeaseId(lease instanceof Promise ? await lease : lease);
    return putOnce(client, key, value, id, ifRevision, callOptions);
  }
  if (lease !== undefined) throw conflictingOptionsError('ttl', 'lease');
  if (!Number.isSafeInteger(ttl) || ttl < 1) throw invalidOption('ttl', 'a positive whole number of seconds', ttl);
  const { ID: ttlLease } = await client.leaseGrant(ttl, callOptions);
  try {
    return await putOnce(client, key, value, ttlLease, ifRevision, callOptions);
  } catch (error) {
    // Revoke only if the put definitely failed. Otherwise, leave the lease to expire.
    if (!(error instanceof RosterError) || error.kind === 'refused')
      await client.leaseRevoke(ttlLease, callOptions).catch(() => {});
    throw error;
  }
}

/** Resolves with the number of deleted keys. */
export async function deleteKeys(client: KeyCalls, key: string, options: DeleteOptions = {}): Promise<number> {
  checkDeleteOptions('delete', options);
  const { ifRevision, prefix = false, ...callOptions } = options;
  if (ifRevision === undefined) {
    return (await client.deleteRange(prefix ? prefixRange(key) : { key: keyBytes(key) }, callOptions)).deleted;
  }
  if (prefix) throw conflictingOptionsError('ifRevision', 'prefix');
  const { responses } = await applyIfRevision(client, key, ifRevision, del(key), callOptions);
  return responses[0]!.response_delete_range!.deleted;
}

async function putOnce(
  client: KeyCalls,
  key: string,
  value: string | Uint8Array,
  lease: bigint,
  ifRevision: number | undefined,
  callOptions: CallOptions,
): Promise<number> {
  if (ifRevision !== undefined) {
    return (await applyIfRevision(client, key, ifRevision, put(key, encodeValue(value), lease), callOptions)).header!
      .revision;
  }
  return (await client.putRequest({ key: keyBytes(key), value: encodeValue(value), lease }, callOptions)).header!
    .revision;
}

/** Applies the change only if the key is at `revision`. */
async function applyIfRevision(
  client: KeyCalls,
  key: string,
  revision: number,
  change: RequestOp,
  callOptions: CallOptions,
): Promise<TxnResponse> {
  if (!Number.isSafeInteger(revision) || revision < 0)
    throw invalidOption('ifRevision', 'a revision number or 0', revision);
  const compare: Compare[] = [unchanged(key, revision)];
  const response = await client.txn({ compare, success: [change], failure: [get(key)] }, callOptions);
  if (response.succeeded) return response;
  const found = getKeyValueAt(response, 0);
  const state = found === undefined ? 'does not exist' : `is at revision ${found.mod_revision}`;
  const text = `condition not met: ${key} ${state} (expected revision ${revision}); read the key again and retry`;
  throw new RosterError('ConditionFailed', GrpcStatus.FAILED_PRECONDITION, text);
}
