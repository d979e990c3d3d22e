/** Extracts the key-value pairs that a request may write, for all APIs. */
import type { ProposedRequest } from '../../../core/machine/machine.ts';
import type { KvStore } from '../../../core/mvcc/kv-store.ts';
import { buildInOrderPath } from '../../../core/v2/paths.ts';
import { isDir } from '../../../core/v2/tree.ts';
import type { PutRequest, TxnRequest } from '../../../core/wire/messages.ts';
import { V2Op, type V2Request } from '../../../core/wire/stored.ts';

export type WrittenPair = Pick<PutRequest, 'key' | 'value'>;

export function listWrittenPairs({ put, txn, v2 }: ProposedRequest, store: KvStore): WrittenPair[] {
  if (put !== undefined) return listPutPairs(put);
  if (txn !== undefined) return listTxnPairs(txn);
  return v2 === undefined ? [] : listV2Pairs(v2, store);
}

const listPutPairs = (put: PutRequest): WrittenPair[] => (put.ignore_value ? [] : [put]);

/** Includes both branches, because the branch is not chosen until the entry is applied. */
function listTxnPairs({ success, failure }: TxnRequest): WrittenPair[] {
  return [...success, ...failure].flatMap(({ request_put: put, request_txn: txn }) =>
    put !== undefined ? listPutPairs(put) : txn !== undefined ? listTxnPairs(txn) : [],
  );
}

function listV2Pairs({ op, path, value, dir, refresh }: V2Request, store: KvStore): WrittenPair[] {
  const { SET, CREATE, POST, UPDATE, COMPARE_AND_SWAP } = V2Op.values;
  // The key is named after a revision that is not known yet, so use the next revision as a placeholder.
  if (op === POST) return dir ? [] : [{ key: buildInOrderPath(path, store.revision + 1), value }];
  const writes =
    (op === CREATE && !dir) ||
    (op === SET && !dir && !refresh) ||
    (op === UPDATE && !refresh && !isDir(store, path)) ||
    (op === COMPARE_AND_SWAP && !refresh);
  return writes ? [{ key: path, value }] : [];
}
