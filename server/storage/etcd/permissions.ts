/** The permission checks that etcd runs when it applies a log entry. Roster's own checks (core/auth) are stricter. */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from '../../../core/wire/messages.ts';
import type { RaftRequest } from './messages.ts';
import type { VersionRule } from './version.ts';

/**
 * `has` throws if the etcd version leaves a rule undetermined, so it is called last, and only after a check that the
 * rule governs has failed.
 */
export function isPermitted(machine: StateMachine, request: RaftRequest, has: (rule: VersionRule) => boolean): boolean {
  const { auth, lessor } = machine;
  if (!auth.enabled) return true;
  const { header, put, delete_range, txn, lease_revoke } = request;
  const permit = auth.permit(header?.username ?? '');
  const isRoot = permit?.isRoot === true;
  // Unlike key access, auth management is allowed with an outdated token.
  if (Object.entries(request).some(([name, value]) => name.startsWith('auth_') && value !== undefined)) return isRoot;
  const current = (header?.auth_revision ?? 0) >= auth.revision ? permit : undefined;

  const mayRead = (key: ByteString, end = '') => current?.mayRead(key, end) === true;
  const mayWrite = (key: ByteString, end = '') => current?.mayWrite(key, end) === true;
  const mayUseLease = (id: bigint) => current?.isRoot === true || [...lessor.getKeys(id)].every((key) => mayWrite(key));
  const mayUseOptions = ({ key, lease, prev_kv }: PutRequest) => mayUseLease(lease) && (!prev_kv || mayRead(key));
  const mayDelete = ({ key, range_end, prev_kv }: DeleteRangeRequest) =>
    mayWrite(key, range_end) && (!prev_kv || mayRead(key, range_end));
  const mayRun = ({ compare, success, failure }: TxnRequest, nested: boolean, options: boolean): boolean => {
    const mayRunOp = ({ request_range: range, request_put, request_delete_range, request_txn }: RequestOp) => {
      if (range !== undefined) return mayRead(range.key, range.range_end);
      if (request_put !== undefined) return mayWrite(request_put.key) && (!options || mayUseOptions(request_put));
      if (request_delete_range !== undefined) return mayDelete(request_delete_range);
      return request_txn === undefined || !nested || mayRun(request_txn, nested, options);
    };
    return compare.every(({ key, range_end }) => mayRead(key, range_end)) && [...success, ...failure].every(mayRunOp);
  };

  if (put !== undefined) return mayWrite(put.key) && mayUseOptions(put);
  if (delete_range !== undefined) return mayDelete(delete_range);
  if (lease_revoke !== undefined) {
    return mayUseLease(lease_revoke.ID) || (isRoot && has('lets root use any lease with an outdated token'));
  }
  if (txn === undefined || mayRun(txn, true, true)) return true;
  if (!mayRun(txn, false, false)) return false;
  if (!mayRun(txn, true, false)) return !has('checks permissions in nested transactions');
  return !has('checks the lease and prev_kv of a put in a transaction');
}
