/**
 * Applies the v3 log entries that are missing from etcd's database. Permissions and alarms follow etcd's rules;
 * Roster's state machine runs the checks that the two have in common.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { toKeyRange } from '../../../core/auth/ranges.ts';
import { writeRevision, writeRole } from '../../../core/auth/records.ts';
import { RosterError } from '../../../core/errors.ts';
import { decode } from '../../../core/wire/binary.ts';
import type { AuthRoleGrantPermissionRequest, RequestOp } from '../../../core/wire/messages.ts';
import type { Requester } from '../../../core/wire/stored.ts';
import { fromCallback } from '../disk/from-callback.ts';
import type { EtcdAlarms } from './alarms.ts';
import { APPLY_IN_ETCD_ADVICE, conversionError } from './conversion-error.ts';
import { EntryType, RaftRequest, type WalEntry } from './messages.ts';
import { isPermitted } from './permissions.ts';
import { changesState, decodeClusterRequest, decodeV2Request, toRosterRequest } from './requests.ts';
import type { EtcdVersion, VersionRule } from './version.ts';

/** Bounds the memory used by changes that are not yet committed to the new database. */
const PENDING_WRITES_MAX = 10_000;
const ENTRIES_PER_TURN = 200;

/** Bypasses Roster's permission checks. */
export const INTERNAL_REQUESTER: Requester = { user: '', auth_revision: 0, internal: true };

export interface ReplayCounts {
  readonly replayed: number;
  /** Number of replayed requests that etcd rejected. */
  readonly rejected: number;
}

/** Throws a RosterError if the outcome of an entry is uncertain, or if Roster cannot reproduce it. */
export async function replayV3(
  machine: StateMachine,
  entries: readonly WalEntry[],
  alarms: EtcdAlarms,
  version: EtcdVersion,
  memberId: bigint,
): Promise<ReplayCounts> {
  const counts = { replayed: 0, rejected: 0 };
  for (const entry of entries) {
    const { index, term, type, data } = entry;
    const isV3 = type === EntryType.NORMAL && decodeV2Request(data) === undefined;
    // Apply alarms even from entries that the database includes: etcd 3.4 saves an alarm without advancing the
    // database's index.
    const alarm = isV3 ? decodeClusterRequest(data)?.alarm : undefined;
    if (alarm !== undefined) alarms.apply(alarm);
    if (index <= machine.appliedIndex) continue;
    const request = isV3 ? decodeRequest(entry) : undefined;
    if (request !== undefined && changesState(request)) {
      counts.replayed++;
      const has = (rule: VersionRule) => version.has(rule, index);
      if (!apply(machine, request, entry, { alarms, has, memberId })) counts.rejected++;
    }
    if (machine.appliedIndex < index) machine.apply(index, term, undefined);
    await commitOrYield(machine);
  }
  return counts;
}

/** Call after each entry, to bound memory and keep the event loop running. */
export async function commitOrYield(machine: StateMachine): Promise<void> {
  if (machine.pendingWrites > PENDING_WRITES_MAX) await fromCallback((finished) => machine.commit(finished));
  else if (machine.appliedIndex % ENTRIES_PER_TURN === 0) await nextTurn();
}

interface ReplayContext {
  readonly alarms: EtcdAlarms;
  readonly has: (rule: VersionRule) => boolean;
  readonly memberId: bigint;
}

const FAILED_READ_MESSAGE =
  'it is a transaction with an invalid read; the member that received the request rejected it, but this member may have applied it';

/**
 * Members other than the one that received a transaction may strip its reads before checking and applying it. Returns
 * the stripped request, or undefined if that does not apply. A request ID starts with the low 16 bits of the receiving
 * member's ID.
 */
function withoutReads(request: RaftRequest, memberId: bigint): RaftRequest | undefined {
  const { header, txn } = request;
  if (txn === undefined || header === undefined || header.ID >> 48n === (memberId & 0xffffn)) return undefined;
  const isWrite = ({ request_range }: RequestOp) => request_range === undefined;
  if (txn.success.every(isWrite) && txn.failure.every(isWrite)) return undefined;
  return { ...request, txn: { ...txn, success: txn.success.filter(isWrite), failure: txn.failure.filter(isWrite) } };
}

/** Returns whether etcd accepted the request. */
function apply(
  machine: StateMachine,
  request: RaftRequest,
  { index, term }: WalEntry,
  { alarms, has, memberId }: ReplayContext,
): boolean {
  if (alarms.rejects(request, has)) return false;
  const writes = withoutReads(request, memberId);
  if (!isPermitted(machine, request, has)) {
    if (writes !== undefined && isPermitted(machine, writes, has)) throw replayError(index, FAILED_READ_MESSAGE);
    if (alarms.activeAlarms.length === 0 || has('checks permissions during an alarm')) return false;
    // Older versions skip the checks from the moment the alarm is raised until they restart.
    throw replayError(index, 'etcd may have skipped the permission check because of an alarm; disarm the alarm');
  }
  const grant = request.auth_role_grant_permission;
  if (grant !== undefined) return grantPermission(machine, grant, has);
  const result = machine.apply(index, term, { ...toRosterRequest(request, has), requester: INTERNAL_REQUESTER });
  if (!(result instanceof RosterError)) return true;
  // Every error that etcd can also return has a specific code.
  if (result.code === 'Other') throw replayError(index, result.message);
  const isFailedRead = result.code === 'Compacted' || result.code === 'FutureRev';
  if (isFailedRead && writes !== undefined) throw replayError(index, FAILED_READ_MESSAGE);
  return false;
}

/** Unlike Roster, etcd replaces only the first permission with the same key, and older versions accept any range. */
function grantPermission(
  { auth, backend }: StateMachine,
  { name, perm }: AuthRoleGrantPermissionRequest,
  has: (rule: VersionRule) => boolean,
): boolean {
  const role = auth.role(name);
  if (role === undefined || perm === undefined) return false;
  const isEmpty = perm.key === '' || toKeyRange(perm.key, perm.range_end) === undefined;
  if (isEmpty && has('rejects a permission with an empty key range')) return false;
  const keyPermission = [...role.keyPermission];
  const first = keyPermission.findIndex(({ key }) => key === perm.key);
  if (keyPermission[first]?.range_end === perm.range_end) keyPermission[first] = perm;
  else keyPermission.splice(keyPermission.findLastIndex(({ key }) => key <= perm.key) + 1, 0, perm);
  writeRole(backend, { name, keyPermission });
  writeRevision(backend, auth.revision + 1);
  auth.restore();
  return true;
}

function decodeRequest({ index, data }: WalEntry): RaftRequest {
  try {
    return decode(RaftRequest, data);
  } catch (error) {
    if (error instanceof RosterError) throw replayError(index, error.message);
    throw error;
  }
}

function replayError(index: number, reason: string): RosterError {
  return conversionError(
    `cannot replay etcd log entry ${index}: ${reason}. To let etcd apply the entry itself, ${APPLY_IN_ETCD_ADVICE}`,
  );
}
