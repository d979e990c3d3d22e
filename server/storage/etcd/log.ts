/**
 * Reads etcd's write-ahead log. Includes entries that etcd had not marked as committed: they may have been
 * acknowledged.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RosterError } from '../../../core/errors.ts';
import { decode } from '../../../core/wire/binary.ts';
import { EntryType, RecordType, WalEntry, WalHardState, WalMetadata, WalSnapshot } from './messages.ts';
import { isClusterRequest } from './requests.ts';
import { corruptLogError, listWalFiles, readWalRecords, type WalFile } from './wal-records.ts';

/** Number of records to read before yielding to the event loop. */
const RECORDS_PER_TURN = 5000;

export interface EntryId {
  readonly index: number;
  readonly term: number;
}

export interface LogHead {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The snapshot that etcd would start from; index 0 if there is none. */
  readonly snapshot: EntryId;
  /** Failed elections also raise this term, so it does not indicate how complete the log is. */
  readonly highestTerm: number;
}

export interface LogEntries {
  /** All entries after the database's index, preceded by the cluster requests since the snapshot. */
  readonly entries: readonly WalEntry[];
  /** The last entry, or the snapshot if no entry follows it. */
  readonly last: EntryId;
  /** Term of the last entry that the database includes. */
  readonly appliedTerm: number;
}

/** Throws a RosterError if the log is damaged. */
export async function readLogHead(directory: string): Promise<LogHead> {
  let metadata: { NodeID: bigint; ClusterID: bigint } | undefined;
  const snapshots: EntryId[] = [];
  let commit = 0;
  let highestTerm = 0;
  await scan(listWalFiles(directory), (type, data) => {
    if (type === RecordType.METADATA) metadata = decode(WalMetadata, data);
    else if (type === RecordType.SNAPSHOT) snapshots.push(decode(WalSnapshot, data));
    else if (type === RecordType.STATE) {
      const state = decode(WalHardState, data);
      commit = state.commit;
      highestTerm = Math.max(highestTerm, state.term);
    } else if (type !== RecordType.ENTRY) throw corruptLogError(directory, `found a record of unknown type ${type}`);
  });
  if (metadata === undefined) throw corruptLogError(directory, 'the member metadata is missing');
  // etcd ignores a received snapshot if it stopped before it recorded the new commit index.
  const snapshot = snapshots.findLast(({ index }) => index <= commit) ?? { index: 0, term: 0 };
  return { memberId: metadata.NodeID, clusterId: metadata.ClusterID, snapshot, highestTerm };
}

/**
 * `applied` is the database's index, which must be at least the snapshot's. Throws a RosterError if the log is corrupt.
 */
export async function readLogEntries(directory: string, snapshot: EntryId, applied: number): Promise<LogEntries> {
  const files = listWalFiles(directory);
  const first = files.findLastIndex(({ index }) => index <= snapshot.index);
  const entries: WalEntry[] = [];
  /** The terms of the entries after the snapshot. */
  const terms: number[] = [];
  let termAtSnapshot = snapshot.term;
  /** An entry overwrites any uncommitted entries at or after its index. */
  const truncate = (from: number) => {
    while ((entries.at(-1)?.index ?? -1) >= from) entries.pop();
    terms.length = Math.min(terms.length, Math.max(0, from - snapshot.index - 1));
  };
  await scan(files.slice(Math.max(0, first)), (type, data) => {
    if (type === RecordType.SNAPSHOT && decode(WalSnapshot, data).index === snapshot.index) {
      // A received snapshot replaces a log that conflicts with it.
      if (termAtSnapshot !== snapshot.term) truncate(0);
      termAtSnapshot = snapshot.term;
    }
    if (type !== RecordType.ENTRY) return;
    const entry = decode(WalEntry, data);
    const { index, term } = entry;
    truncate(index);
    if (index === snapshot.index) termAtSnapshot = term;
    if (index <= snapshot.index) return;
    const previous = snapshot.index + terms.length;
    if (index !== previous + 1) throw corruptLogError(directory, `entry ${index} follows entry ${previous}`);
    terms.push(term);
    if (index > applied || entry.type !== EntryType.NORMAL || isClusterRequest(entry.data)) {
      // Copy the data, because the record is a view into the whole file's buffer.
      entries.push({ ...entry, data: Uint8Array.from(entry.data) });
    }
  });
  const last = { index: snapshot.index + terms.length, term: terms.at(-1) ?? snapshot.term };
  const appliedTerm = terms[Math.min(applied, last.index) - snapshot.index - 1] ?? snapshot.term;
  return { entries, last, appliedTerm };
}

async function scan(files: readonly WalFile[], read: (type: number, data: Uint8Array) => void): Promise<void> {
  let records = 0;
  for (const { type, data } of readWalRecords(files)) {
    try {
      read(type, data);
    } catch (error) {
      if (error instanceof RosterError && error.message.startsWith('proto:')) {
        throw corruptLogError(files.at(-1)!.path, error.message);
      }
      throw error;
    }
    if (++records % RECORDS_PER_TURN === 0) await nextTurn();
  }
}
