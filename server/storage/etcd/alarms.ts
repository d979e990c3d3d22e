/** Tracks an etcd cluster's alarms during replay, and determines which requests etcd rejects because of them. */
import { decode } from '../../../core/wire/binary.ts';
import {
  AlarmAction,
  AlarmMember,
  type AlarmRequest,
  AlarmType,
  type TxnRequest,
} from '../../../core/wire/messages.ts';
import type { BboltReader } from '../bbolt/reader.ts';
import { readBucketRows } from '../snapshot/from-etcd.ts';
import type { RaftRequest } from './messages.ts';
import type { VersionRule } from './version.ts';

const { ACTIVATE, DEACTIVATE } = AlarmAction.values;
const { NONE, NOSPACE, CORRUPT } = AlarmType.values;

export class EtcdAlarms {
  activeAlarms: AlarmMember[] = [];

  constructor(database: BboltReader | undefined) {
    for (const [key] of database === undefined ? [] : readBucketRows(database, 'alarm')) {
      this.activeAlarms.push(decode(AlarmMember, Buffer.from(key, 'latin1')));
    }
  }

  apply({ action, memberID, alarm }: AlarmRequest): void {
    if ((action !== ACTIVATE && action !== DEACTIVATE) || alarm === NONE) return;
    this.activeAlarms = this.activeAlarms.filter(
      (existing) => existing.memberID !== memberID || existing.alarm !== alarm,
    );
    if (action === ACTIVATE) this.activeAlarms.push({ memberID, alarm });
  }

  rejects(request: RaftRequest, has: (rule: VersionRule) => boolean): boolean {
    const { put, txn, lease_grant, delete_range, compaction, lease_revoke } = request;
    if (this.activeAlarms.some(({ alarm }) => alarm === CORRUPT)) {
      return (put ?? txn ?? lease_grant ?? delete_range ?? compaction ?? lease_revoke) !== undefined;
    }
    if (!this.activeAlarms.some(({ alarm }) => alarm === NOSPACE)) return false;
    if (txn === undefined) return (put ?? lease_grant) !== undefined;
    return hasPut(txn, false) || (hasPut(txn, true) && has('rejects nested puts during a NOSPACE alarm'));
  }
}

function hasPut({ success, failure }: TxnRequest, nested: boolean): boolean {
  return [...success, ...failure].some(
    ({ request_put, request_txn }) =>
      request_put !== undefined || (nested && request_txn !== undefined && hasPut(request_txn, nested)),
  );
}
