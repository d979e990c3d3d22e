/**
 * Writes Roster's state as the rows of an etcd database, in etcd's order and format. The content differs as follows:
 * - No cluster or storage version: etcd will not start with a newer version, and each server writes its own.
 * - No login tokens: they belong to the cluster that issued them, and expired tokens must not become valid again.
 * - Keys in the reserved range, change authors and credentials are stored in a Roster-specific bucket.
 */
import type { ViewReader } from '../../../core/apply/state-reader.ts';
import { CREDENTIAL_ROW_PREFIX } from '../../../core/auth/credentials.ts';
import { AUTHOR_ROW_KEY_RANGE } from '../../../core/mvcc/authors.ts';
import type { Bucket } from '../../../core/mvcc/backend.ts';
import { parseRevision, tombstoneKey, tryDecodeRevision } from '../../../core/mvcc/revision.ts';
import type { BorrowedRow } from '../../../core/util/borrowed-row.ts';
import { type ByteString, EMPTY_BYTES, fromByteString, prefixEnd, toByteString } from '../../../core/util/bytes.ts';
import { decode, encode } from '../../../core/wire/binary.ts';
import { AlarmMember, Member } from '../../../core/wire/messages.ts';
import { StoredAlarm } from '../../../core/wire/stored.ts';
import type { BboltWriter, PageLayout } from '../bbolt/writer.ts';
import { SnapshotFacts } from './format.ts';
import { AUTH_PREFIX, FACTS_KEY, isReservedPair, META_PREFIX, PAIR_PREFIX, ROSTER_BUCKET } from './roster-bucket.ts';

/** Number of row bytes to read between yields. */
const SLICE_BYTES = 128 * 1024;
/** Estimated per-row overhead. */
const ROW_OVERHEAD_BYTES = 64;
const EXPORTED_META_KEYS: readonly ByteString[] = ['consistent_index', 'finishedCompactRev', 'scheduledCompactRev'];
const EXPORTED_AUTH_KEYS: readonly ByteString[] = ['authEnabled', 'authRevision'];

/** `value` is only valid during the call. */
type RowVisitor = (key: ByteString, value: Uint8Array) => void;
type Row = [key: ByteString, value: Uint8Array];

/** Writes all of `state` to `writer`, yielding after each slice. Identical states produce identical rows. */
export function* writeState(state: ViewReader, facts: SnapshotFacts, writer: BboltWriter): Generator<void, PageLayout> {
  const copyRow: RowVisitor = (key, value) => writer.add(key, value);
  writer.begin('alarm');
  yield* writeSortedBucket(state, 'alarm', writer, toAlarmRow);
  writer.begin('auth');
  yield* scanRows(state, 'auth', (key, value) => {
    if (EXPORTED_AUTH_KEYS.includes(key)) writer.add(key, value);
  });
  for (const bucket of ['authRoles', 'authUsers'] as const) {
    writer.begin(bucket);
    yield* scanRows(state, bucket, copyRow);
  }
  writer.begin('cluster');
  writer.begin('key');
  const reserved = yield* writePairs(state, writer);
  writer.begin('lease');
  yield* scanRows(state, 'lease', copyRow);
  writer.begin('members');
  yield* writeSortedBucket(state, 'members', writer, toMemberRow);
  writer.begin('members_removed');
  yield* writeSortedBucket(state, 'members_removed', writer, (key, value) => [
    formatMemberKey(parseMemberId(key)),
    value,
  ]);
  writer.begin('meta');
  yield* scanRows(state, 'meta', (key, value) => {
    if (EXPORTED_META_KEYS.includes(key)) writer.add(key, value);
  });
  writer.begin(ROSTER_BUCKET);
  writer.add(FACTS_KEY, encode(SnapshotFacts, facts));
  if (reserved !== undefined) {
    const { first, last } = reserved;
    yield* scanRows(
      state,
      'key',
      (key, value) => isReservedPair(value) && writer.add(PAIR_PREFIX + key, value),
      first,
      last,
    );
  }
  yield* scanRows(state, 'meta', (key, value) => writer.add(META_PREFIX + key, value), ...AUTHOR_ROW_KEY_RANGE);
  const copyCredential: RowVisitor = (key, value) => writer.add(AUTH_PREFIX + key, value);
  yield* scanRows(state, 'auth', copyCredential, CREDENTIAL_ROW_PREFIX, prefixEnd(CREDENTIAL_ROW_PREFIX));
  return writer.finish();
}

/** Writes all key-value pairs outside the reserved range. Returns the first and last row keys of the skipped pairs. */
function* writePairs(
  state: ViewReader,
  writer: BboltWriter,
): Generator<void, { first: ByteString; last: ByteString } | undefined> {
  let first: ByteString | undefined;
  let last: ByteString = '';
  let lastMain = 0;
  yield* scanBorrowedRows(state, 'key', (row) => {
    if (row.valueEnd > 0 && isReservedPair(row.valueBytes)) {
      last = readRowKey(row);
      first ??= last;
    } else {
      writer.addBorrowed(row);
      lastMain = tryDecodeRevision(row.keyBytes, row.keyStart, row.keyEnd)!.main;
    }
  });
  if (first === undefined) return undefined;
  const { main, sub } = parseRevision(last);
  // etcd resumes from the revision of its last row, and revisions must not be reused. If the last row holds a reserved
  // key, write a keyless tombstone in its place.
  if (main > lastMain) writer.add(tombstoneKey(main, sub), EMPTY_BYTES);
  return { first, last };
}

/** Visits the rows of `bucket` from `from` through `last` (inclusive), or to the end if `last` is omitted. */
function scanRows(
  state: ViewReader,
  bucket: Bucket,
  visit: RowVisitor,
  from?: ByteString,
  last?: ByteString,
): Generator<void> {
  return scanBorrowedRows(
    state,
    bucket,
    (row) => visit(readRowKey(row), row.valueBytes.subarray(0, row.valueEnd)),
    from,
    last,
  );
}

function readRowKey({ keyBytes, keyStart, keyEnd }: BorrowedRow): ByteString {
  return toByteString(keyBytes, keyStart, keyEnd);
}

function* scanBorrowedRows(
  state: ViewReader,
  bucket: Bucket,
  visit: (row: BorrowedRow) => void,
  from: ByteString = '',
  last?: ByteString,
): Generator<void> {
  let next: ByteString | undefined = from;
  while (next !== undefined) {
    let remainingBytes = SLICE_BYTES;
    const begin: ByteString = next;
    next = undefined;
    state.scanBorrowed(bucket, begin, last === undefined ? undefined : `${last}\0`, (row) => {
      if (remainingBytes <= 0) {
        next = readRowKey(row);
        return false;
      }
      remainingBytes -= row.keyEnd - row.keyStart + row.valueEnd + ROW_OVERHEAD_BYTES;
      visit(row);
      return true;
    });
    yield;
  }
}

/** Transforms and re-sorts a bucket whose key order differs in etcd. Only suitable for small buckets. */
function* writeSortedBucket(
  state: ViewReader,
  bucket: Bucket,
  writer: BboltWriter,
  transform: (key: ByteString, value: Uint8Array) => Row,
): Generator<void> {
  const changed: Row[] = [];
  yield* scanRows(state, bucket, (key, value) => void changed.push(transform(key, Buffer.from(value))));
  for (const [key, value] of changed.sort(([a], [b]) => (a < b ? -1 : 1))) writer.add(key, value);
}

function toAlarmRow(_key: ByteString, value: Uint8Array): Row {
  const { memberID, alarm } = decode(StoredAlarm, value);
  return [Buffer.from(encode(AlarmMember, { memberID, alarm })).toString('latin1'), EMPTY_BYTES];
}

/**
 * Formats a member as JSON the way etcd does, omitting empty fields. The ID can exceed JavaScript's safe integer range.
 */
function toMemberRow(_key: ByteString, value: Uint8Array): Row {
  const { ID, name, peerURLs, clientURLs, isLearner } = decode(Member, value);
  const rest = {
    peerURLs,
    ...(isLearner ? { isLearner } : {}),
    ...(name === '' ? {} : { name }),
    ...(clientURLs.length === 0 ? {} : { clientURLs }),
  };
  return [formatMemberKey(ID), Buffer.from(`{"id":${ID},${JSON.stringify(rest).slice(1)}`)];
}

/** etcd's member key: the ID in hexadecimal, without leading zeros. */
function formatMemberKey(id: bigint): ByteString {
  return id.toString(16);
}

function parseMemberId(key: ByteString): bigint {
  return Buffer.from(fromByteString(key)).readBigUInt64BE();
}
