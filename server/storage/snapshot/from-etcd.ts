/**
 * Reads an etcd database a page at a time, and converts its rows to Roster's format and order. Omits state that belongs
 * to the old cluster: members, alarms, and versions. The inverse of to-etcd.ts.
 */
import type { StateRow } from '../../../core/apply/state-rows.ts';
import { CREDENTIAL_ROW_PREFIX } from '../../../core/auth/credentials.ts';
import { RosterError } from '../../../core/errors.ts';
import { isAuthorsRow } from '../../../core/mvcc/authors.ts';
import { BACKEND_KEY_BYTES_MAX, BUCKETS, type Bucket } from '../../../core/mvcc/backend.ts';
import { REVISION_BYTES, tryDecodeRevision } from '../../../core/mvcc/revision.ts';
import { type ByteString, toByteString } from '../../../core/util/bytes.ts';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import { User } from '../../../core/wire/messages.ts';
import { pageError } from '../bbolt/format.ts';
import type { BboltReader, BucketRows } from '../bbolt/reader.ts';
import { SnapshotFacts } from './format.ts';
import { AUTH_PREFIX, FACTS_KEY, META_PREFIX, PAIR_PREFIX, ROSTER_BUCKET } from './roster-bucket.ts';

/** Target size of each chunk of rows. */
const CHUNK_BYTES = 256 * 1024;
const ROW_OVERHEAD_BYTES = 64;
/** All other rows belong to the old cluster or are meaningful only to etcd. */
const KEPT_META_KEYS: readonly ByteString[] = ['consistent_index', 'term', 'finishedCompactRev', 'scheduledCompactRev'];
const KEPT_AUTH_KEYS: readonly ByteString[] = ['authEnabled', 'authRevision'];

type Row = [key: ByteString, value: Uint8Array];

/**
 * Yields chunks of rows in the order in which members send them to each other. Throws a RosterError if the file is
 * corrupt.
 */
export function* readEtcdRows(reader: BboltReader): Generator<StateRow[], void> {
  yield* chunkRows('key', readKeyRows(reader));
  yield* chunkRows('meta', readMetaRows(reader));
  yield* chunkRows('lease', readBucketRows(reader, 'lease'));
  yield* chunkRows('auth', readAuthRows(reader));
  yield* chunkRows('authUsers', readUserRows(reader));
  yield* chunkRows('authRoles', readBucketRows(reader, 'authRoles'));
}

/** Returns the snapshot's origin. Files written by etcd record very little of it. */
export function readEtcdFacts(reader: BboltReader): SnapshotFacts {
  const facts = createDefaultMessage(SnapshotFacts);
  for (const [key, value] of readBucketRows(reader, ROSTER_BUCKET)) {
    if (key === FACTS_KEY) Object.assign(facts, decodeSnapshotFacts(value));
    break;
  }
  for (const [key, value] of readBucketRows(reader, 'meta')) {
    if (key === 'consistent_index') facts.index = decodeUint64(value);
    if (key === 'term') facts.term = decodeUint64(value);
    if (key === 'storageVersion') facts.storage_version = Buffer.from(value).toString();
  }
  return facts;
}

function* chunkRows(bucket: Bucket, rows: Iterable<Row>): Generator<StateRow[], void> {
  const bucketIndex = BUCKETS.indexOf(bucket);
  let chunk: StateRow[] = [];
  let bytes = 0;
  for (const [key, value] of rows) {
    if (key.length > BACKEND_KEY_BYTES_MAX) {
      throw pageError(`bucket "${bucket}" has a key of ${key.length} bytes; the limit is ${BACKEND_KEY_BYTES_MAX}`);
    }
    chunk.push({ bucket: bucketIndex, key, value });
    bytes += key.length + value.length + ROW_OVERHEAD_BYTES;
    if (bytes < CHUNK_BYTES) continue;
    yield chunk;
    chunk = [];
    bytes = 0;
  }
  if (chunk.length > 0) yield chunk;
}

/** Yields the rows of one bucket, or nothing if the bucket does not exist. */
export function* readBucketRows(reader: BboltReader, name: string): Generator<Row, void> {
  const rows = openBucket(reader, name);
  while (rows?.next()) yield [toByteString(rows.key), rows.value];
}

function* readSelectedRows(reader: BboltReader, bucket: Bucket, names: readonly ByteString[]): Generator<Row, void> {
  for (const row of readBucketRows(reader, bucket)) if (names.includes(row[0])) yield row;
}

function* readUserRows(reader: BboltReader): Generator<Row, void> {
  for (const [key, value] of readBucketRows(reader, 'authUsers')) yield [key, withoutUnusableHash(value)];
}

/** etcd 3.4 stores a new password for a passwordless user but rejects the login. Roster accepts any stored hash. */
function withoutUnusableHash(row: Uint8Array): Uint8Array {
  try {
    const user = decode(User, row);
    const isUnusable = user.options?.no_password === true && user.password.length > 0;
    return isUnusable ? encode(User, { ...user, password: new Uint8Array(0) }) : row;
  } catch (error) {
    // A corrupt row is reported later, when the auth store is loaded.
    if (error instanceof RosterError) return row;
    throw error;
  }
}

function* readAuthRows(reader: BboltReader): Generator<Row, void> {
  yield* readSelectedRows(reader, 'auth', KEPT_AUTH_KEYS);
  for (const [key, value] of readBucketRows(reader, ROSTER_BUCKET)) {
    if (key.startsWith(AUTH_PREFIX + CREDENTIAL_ROW_PREFIX)) yield [key.slice(AUTH_PREFIX.length), value];
  }
}

function* readMetaRows(reader: BboltReader): Generator<Row, void> {
  // Author rows sort before the other meta rows.
  for (const [key, value] of readBucketRows(reader, ROSTER_BUCKET)) {
    const name = key.slice(META_PREFIX.length);
    if (key.startsWith(META_PREFIX) && isAuthorsRow(name)) yield [name, value];
  }
  yield* readSelectedRows(reader, 'meta', KEPT_META_KEYS);
}

/** Yields the rows of the `key` bucket, merged in revision order with the key-value pairs from the reserved range. */
function* readKeyRows(reader: BboltReader): Generator<Row, void> {
  const reserved = readReservedRows(reader);
  let next = reserved.next().value;
  for (const row of readBucketRows(reader, 'key')) {
    const revision = stripTombstoneMarker(row[0]);
    while (next !== undefined && stripTombstoneMarker(next[0]) < revision) {
      yield next;
      next = reserved.next().value;
    }
    // An empty row is only a placeholder for the reserved key at the same revision.
    if (row[1].length > 0 || next === undefined || stripTombstoneMarker(next[0]) !== revision) yield row;
  }
  if (next !== undefined) yield next;
  yield* reserved;
}

function* readReservedRows(reader: BboltReader): Generator<Row, undefined> {
  for (const [key, value] of readBucketRows(reader, ROSTER_BUCKET)) {
    if (key.startsWith(PAIR_PREFIX)) yield [key.slice(PAIR_PREFIX.length), value];
  }
}

/** Returns the revision part of a row key, without the tombstone marker. */
function stripTombstoneMarker(key: ByteString): ByteString {
  if (tryDecodeRevision(Buffer.from(key, 'latin1')) === undefined)
    throw pageError('a row in bucket "key" has no revision');
  return key.length > REVISION_BYTES ? key.slice(0, REVISION_BYTES) : key;
}

function openBucket(reader: BboltReader, name: string): BucketRows | undefined {
  const bucket = reader.buckets.find((candidate) => candidate.name === name);
  return bucket === undefined ? undefined : reader.rows(bucket);
}

function decodeSnapshotFacts(value: Uint8Array): SnapshotFacts {
  try {
    return decode(SnapshotFacts, value);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    throw pageError(`row "${FACTS_KEY}" of bucket "${ROSTER_BUCKET}" cannot be read: ${error.message}`);
  }
}

/** Reads a big-endian 64-bit integer. Returns 0 if it is not a safe integer. */
function decodeUint64(value: Uint8Array): number {
  const number = value.length === 8 ? Number(Buffer.from(value).readBigUInt64BE()) : 0;
  return Number.isSafeInteger(number) ? number : 0;
}
