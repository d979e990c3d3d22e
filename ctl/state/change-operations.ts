/** The parts of a transaction that makes a planned change. */
import type { Compare, RequestOp } from '../../client/index.ts';
import * as txn from '../../client/txn.ts';
import type { Change } from './changes.ts';

/** The store must be as the change was planned for. For a key that must not exist, the revision is 0. */
export function unchanged({ key, before }: Change): Compare {
  return txn.unchanged({ key }, before?.mod_revision ?? 0);
}

export function operation({ key, before, after }: Change): RequestOp {
  if (after === undefined) return txn.del({ key });
  return txn.put({ key }, after.value, after.lease, {
    ignore_lease: after.lease === undefined && before !== undefined,
  });
}
