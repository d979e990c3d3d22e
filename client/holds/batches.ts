/** Splits reads and writes into transactions that the store accepts. */
import type { KeyValue, RequestOp } from '../../core/wire/messages.ts';
import type { CallOptions, EtcdClient } from '../api.ts';
import { get, pairAt } from '../txn.ts';

/** etcd allows 128 operations in a transaction, and nested ones only what their parent leaves. */
const BATCH_OPS_MAX = 100;

export type TxnClient = Pick<EtcdClient, 'txn'>;

export async function readInBatches(
  client: TxnClient,
  keys: readonly string[],
  options: CallOptions,
): Promise<(KeyValue | undefined)[]> {
  const found: (KeyValue | undefined)[] = [];
  for (let start = 0; start < keys.length; start += BATCH_OPS_MAX) {
    const batch = keys.slice(start, start + BATCH_OPS_MAX);
    const response = await client.txn({ success: batch.map((key) => get(key)) }, options);
    found.push(...batch.map((_, index) => pairAt(response, index)));
  }
  return found;
}

/** Resolves with the revision of the last operation. */
export async function commitInBatches(
  client: TxnClient,
  operations: readonly RequestOp[],
  options: CallOptions,
): Promise<number> {
  let revision = 0;
  for (let start = 0; start < operations.length; start += BATCH_OPS_MAX) {
    const { header } = await client.txn({ success: operations.slice(start, start + BATCH_OPS_MAX) }, options);
    revision = header?.revision ?? 0;
  }
  return revision;
}
