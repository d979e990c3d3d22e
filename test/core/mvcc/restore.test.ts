import { beforeEach, describe, expect, it } from 'vitest';
import { GrpcStatus, RosterError } from '../../../core/errors.ts';
import { parseRevision, revisionKey, tombstoneKey, tryDecodeRevision } from '../../../core/mvcc/revision.ts';
import { MvccStore } from '../../../core/mvcc/store.ts';
import { fromByteString } from '../../../core/util/bytes.ts';
import { encode } from '../../../core/wire/binary.ts';
import { KeyValue } from '../../../core/wire/messages.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { LeaseMap } from './model.ts';

/** An inconsistent store is rejected with an error that identifies the problem. */

let backend: MemoryBackend;
let leases: LeaseMap;
beforeEach(() => {
  backend = new MemoryBackend(() => {});
  leases = new LeaseMap();
});

function pair(key: string, main: number, changes: Partial<KeyValue> = {}): Uint8Array {
  const value = Buffer.from('v');
  return encode(KeyValue, {
    key,
    create_revision: main,
    mod_revision: main,
    version: 1,
    value,
    lease: 0n,
    ...changes,
  });
}

function expectRestoreError(): RosterError {
  try {
    const store = new MvccStore({ backend, leases });
    for (const _ of store.restore());
  } catch (error) {
    expect(error).toBeInstanceOf(RosterError);
    expect((error as RosterError).status).toBe(GrpcStatus.DATA_LOSS);
    return error as RosterError;
  }
  throw new Error('the store was not refused');
}

describe('a store is rejected when', () => {
  beforeEach(() => backend.put('key', revisionKey(2, 0), pair('a', 2)));

  it('a row key is not a revision', () => {
    backend.put('key', 'x', pair('b', 3));
    expect(expectRestoreError().message).toBe('the store is damaged: a key-value record has an invalid revision');
  });

  it('a revision occurs twice', () => {
    backend.put('key', tombstoneKey(2, 0), encode(KeyValue, { ...tombstone, key: 'a' }));
    expect(expectRestoreError().message).toBe('the store is damaged: revision 2 occurs twice');
  });

  it('a key-value pair cannot be decoded', () => {
    backend.put('key', revisionKey(3, 0), Buffer.from([0x0a, 0x80]));
    expect(expectRestoreError().message).toBe('the store is damaged: the key-value pair at revision 3 cannot be read');
    backend.put('key', revisionKey(3, 0), pair('b', 3));
    backend.put('key', tombstoneKey(4, 0), Buffer.from([0x0a, ...new Uint8Array(20).fill(0xff)]));
    expect(expectRestoreError().message).toBe('the store is damaged: the key-value pair at revision 4 cannot be read');
  });

  it("a key-value pair's revision differs from its row key", () => {
    backend.put('key', revisionKey(3, 0), pair('b', 4));
    expect(expectRestoreError().message).toBe('the store is damaged: the key-value pair at revision 3 is inconsistent');
  });

  it('a key is created while it already exists', () => {
    backend.put('key', revisionKey(3, 0), pair('a', 3));
    expect(expectRestoreError().message).toBe('the store is damaged: the key-value pair at revision 3 is inconsistent');
  });

  it.each(['scheduledCompactRev', 'finishedCompactRev'])('its %s is not a revision', (name) => {
    backend.put('meta', name, Buffer.from('abc'));
    expect(expectRestoreError().message).toBe(`the store is damaged: ${name} is not a valid revision`);
  });
});

describe('an etcd database is accepted', () => {
  const restoreStore = () => {
    const store = new MvccStore({ backend, leases });
    for (const _ of store.restore());
    return store;
  };

  it('when a key references a missing lease, which is then ignored', () => {
    leases.missingLeases.add(7n);
    backend.put('key', revisionKey(2, 0), pair('a', 2, { lease: 7n }));
    expect(restoreStore().keyCount).toBe(1);
    expect(leases.leasesByKey.get('a')).toBeUndefined();
  });

  it('when an empty row has bumped its revision, and reads ignore that row', () => {
    backend.put('key', revisionKey(2, 0), pair('a', 2));
    backend.put('key', revisionKey(1002, 0), new Uint8Array(0));
    backend.put('meta', 'scheduledCompactRev', fromByteString(revisionKey(1002, 0)));
    const store = restoreStore();
    expect(store.revision).toBe(1002);
    expect(store.range('\0', '\0', {})).toMatchObject({ count: 1, kvs: [{ key: 'a' }] });
  });
});

const tombstone = { create_revision: 0, mod_revision: 0, version: 0, value: new Uint8Array(0), lease: 0n };

it('revisionIn recognizes revision keys', () => {
  const read = (text: string) => tryDecodeRevision(fromByteString(`ab${text}cd`), 2, 2 + text.length);
  for (const [main, sub] of [
    [1, 0],
    [2 ** 32 - 1, 2 ** 31],
    [2 ** 40 + 5, 7],
    [2 ** 53 - 1, 2 ** 32 - 1],
  ] as const) {
    expect({ revisionKey: read(revisionKey(main, sub)), tombstoneKey: read(tombstoneKey(main, sub)) }).toEqual({
      revisionKey: { main, sub },
      tombstoneKey: parseRevision(revisionKey(main, sub)),
    });
    expect(tryDecodeRevision(fromByteString(revisionKey(main, sub)))).toEqual({ main, sub });
  }
  const key = revisionKey(5, 6);
  const others = ['', key.slice(1), `${key}x`, `${key}tt`, `\0\x20${key.slice(2)}`, `\x01${key.slice(1)}`];
  others.push(`${key.slice(0, 8)}-${key.slice(9)}`, `${key.slice(0, 12)}\x01${key.slice(13)}`);
  for (const other of others) expect(read(other)).toBeUndefined();
});
