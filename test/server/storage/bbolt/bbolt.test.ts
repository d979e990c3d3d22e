import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import { encodeMetaPage, PageType, readUint64 } from '../../../../server/storage/bbolt/format.ts';
import type { BboltReader } from '../../../../server/storage/bbolt/reader.ts';
import { scaleRuns } from '../../../support/tier.ts';
import { buildDatabaseFile, createBufferReader } from './database.ts';

const PAGE_BYTES = 4096;

type Content = Record<string, Record<string, string>>;

function buildFile(content: Content): Buffer {
  const toRows = (rows: Record<string, string>) =>
    Object.entries(rows).map(([key, value]) => ({ key, value: Buffer.from(value, 'latin1') }));
  return buildDatabaseFile(Object.entries(content).map(([name, rows]) => ({ name, rows: toRows(rows) })));
}

function readContent(reader: BboltReader): Content {
  const content: Content = {};
  for (const bucket of reader.buckets) {
    const found: Record<string, string> = {};
    const rows = reader.rows(bucket);
    while (rows.next()) found[rows.key.toString('latin1')] = rows.value.toString('latin1');
    content[bucket.name] = found;
  }
  return content;
}

/** Builds `count` rows with 17-byte keys, like those in etcd's largest bucket. */
function buildRows(count: number, valueBytes = 100): Record<string, string> {
  return Object.fromEntries(
    Array.from({ length: count }, (_, i) => [String(i).padStart(17, '0'), 'v'.repeat(valueBytes)]),
  );
}

function captureReadError(bytes: Buffer): string {
  try {
    readContent(createBufferReader(bytes));
  } catch (error) {
    expect(error).toBeInstanceOf(RosterError);
    return (error as RosterError).message;
  }
  return 'none';
}

describe('a database file', () => {
  it("starts with a meta page whose checksum matches etcd's", () => {
    const page = encodeMetaPage(0, { pageBytes: PAGE_BYTES, root: 2, pages: 3, transactionId: 2 });
    expect(page.readBigUInt64LE(16 + 56)).toBe(0xe368b1a004af6740n);
  });

  it('round-trips buckets and rows', async () => {
    const key = fc.uint8Array({ minLength: 1, maxLength: 300 }).map((bytes) => Buffer.from(bytes).toString('latin1'));
    const value = fc.oneof(
      { weight: 20, arbitrary: fc.uint8Array({ maxLength: 300 }) },
      { weight: 1, arbitrary: fc.uint8Array({ minLength: 4000, maxLength: 9000, size: 'max' }) },
    );
    const rows = fc.dictionary(
      key,
      value.map((bytes) => Buffer.from(bytes).toString('latin1')),
      { maxKeys: 200, noNullPrototype: true, size: 'max' },
    );
    const content = fc.dictionary(fc.stringMatching(/^[a-z]{1,9}$/), rows, { maxKeys: 4, noNullPrototype: true });
    await fc.assert(
      fc.property(content, (written) => {
        expect(readContent(createBufferReader(buildFile(written)))).toEqual(written);
      }),
      { numRuns: scaleRuns(60) },
    );
  });

  it.each([0, 1, 37, 38, 4000, 4600, 4700, 20_000])(
    'has no unused pages or single-child branches with %i rows',
    (count) => {
      const bytes = buildFile({ key: buildRows(count), meta: {} });
      expect(Object.keys(readContent(createBufferReader(bytes)).key!)).toHaveLength(count);
      const referenced = new Set<number>();
      for (let id = 2; id * PAGE_BYTES < bytes.length; id++) {
        const page = bytes.subarray(id * PAGE_BYTES, (id + 1) * PAGE_BYTES);
        expect(readUint64(page, 0)).toBe(id);
        if (page.readUInt16LE(8) !== PageType.BRANCH) continue;
        const children = page.readUInt16LE(10);
        expect(children).toBeGreaterThan(1);
        for (let i = 0; i < children; i++) referenced.add(readUint64(page, 16 + 16 * i + 8));
      }
      // Every page except the two meta pages, the bucket list and the two bucket roots.
      expect(referenced.size).toBe(bytes.length / PAGE_BYTES - 5);
    },
  );

  it('is read using its newest valid meta page', () => {
    const bytes = buildFile({ key: { a: '1' } });
    bytes[20]! ^= 1;
    expect(readContent(createBufferReader(bytes))).toEqual({ key: { a: '1' } });
    const newer = encodeMetaPage(1, { pageBytes: PAGE_BYTES, root: 99, pages: 3, transactionId: 7 });
    const other = buildFile({ key: { a: '1' } });
    newer.copy(other, PAGE_BYTES);
    expect(captureReadError(other)).toBe('invalid reference to page 99: the file has 3 pages');
  });
});

describe('a corrupt database file', () => {
  /**
   * Corrupts a 90-row file and returns the read error. Pages 2, 3 and 4 are leaves, page 5 is their branch, and page 6
   * is the bucket list.
   */
  const corrupt = (change: (bytes: Buffer) => void) => {
    const bytes = buildFile({ key: buildRows(90) });
    expect(bytes.length).toBe(7 * PAGE_BYTES);
    change(bytes);
    return captureReadError(bytes);
  };
  const cases: [string, (bytes: Buffer) => void, string][] = [
    [
      'a misplaced page',
      (bytes) => bytes.copy(bytes, 3 * PAGE_BYTES, 2 * PAGE_BYTES, 3 * PAGE_BYTES),
      'page 3 has the header of page 2',
    ],
    [
      'a page of an unknown type',
      (bytes) => bytes.writeUInt16LE(16, 3 * PAGE_BYTES + 8),
      'page 3 has type 16, expected a leaf or branch',
    ],
    ['a zeroed page', (bytes) => bytes.fill(0, 4 * PAGE_BYTES, 5 * PAGE_BYTES), 'page 4 has the header of page 0'],
    [
      'too many rows',
      (bytes) => bytes.writeUInt16LE(999, 3 * PAGE_BYTES + 10),
      'page 3 is too small for its row count of 999',
    ],
    ['a page without rows', (bytes) => bytes.writeUInt16LE(0, 3 * PAGE_BYTES + 10), 'page 3 is empty'],
    [
      'too many overflow pages',
      (bytes) => bytes.writeUInt32LE(2 ** 32 - 1, 3 * PAGE_BYTES + 12),
      'page 3 claims to span 4294967296 pages, but the file has 7',
    ],
    [
      'a row beyond the end of its page',
      (bytes) => bytes.writeUInt32LE(5000, 3 * PAGE_BYTES + 20),
      'row 1 of page 3 extends beyond the page',
    ],
    [
      'a value beyond the end of its page',
      (bytes) => bytes.writeUInt32LE(2 ** 31, 3 * PAGE_BYTES + 28),
      'row 1 of page 3 extends beyond the page',
    ],
    ['a row without a key', (bytes) => bytes.writeUInt32LE(0, 3 * PAGE_BYTES + 24), 'row 1 of page 3 has no key'],
    ['a nested bucket', (bytes) => bytes.writeUInt32LE(1, 3 * PAGE_BYTES + 16), 'row 1 of page 3 is a nested bucket'],
    [
      'a non-bucket row in the bucket list',
      (bytes) => bytes.writeUInt32LE(0, 6 * PAGE_BYTES + 16),
      'row 1 of page 6 is not a bucket',
    ],
    [
      'a page that is referenced twice',
      (bytes) => bytes.writeUInt32LE(2, 5 * PAGE_BYTES + 16 + 16 + 8),
      'page 2 starts with a key below the range of its parent page',
    ],
    [
      'a page cycle',
      (bytes) => bytes.writeUInt32LE(5, 5 * PAGE_BYTES + 16 + 8),
      'bucket "key" has more than 64 levels',
    ],
    [
      'a reference to a missing page',
      (bytes) => bytes.writeUInt32LE(7, 5 * PAGE_BYTES + 16 + 8),
      'invalid reference to page 7: the file has 7 pages',
    ],
    [
      'a reference to a meta page',
      (bytes) => bytes.writeUInt32LE(1, 5 * PAGE_BYTES + 16 + 8),
      'invalid reference to page 1: the file has 7 pages',
    ],
  ];
  it.each(cases)('with %s is rejected with the page number and cause', (_name, change, expected) => {
    expect(corrupt(change)).toBe(expected);
  });

  it('is rejected if it is truncated at any length', () => {
    const bytes = buildFile({ key: buildRows(90) });
    const noMetaPage = 'the file has no valid meta page, so it is not an etcd database or snapshot';
    for (const length of [0, 1, 79, 80, 4096, 20_000, bytes.length - 1]) {
      const expected = length < 80 ? noMetaPage : `the file is truncated: found ${length} of 28672 bytes`;
      expect(captureReadError(bytes.subarray(0, length))).toBe(expected);
    }
  });

  it('is rejected if its rows are out of order', () => {
    const bytes = buildFile({ key: buildRows(90) });
    bytes.write('9', bytes.indexOf('00000000000000040'), 'latin1');
    expect(captureReadError(bytes)).toMatch(/^the rows of bucket "key" are out of order at page \d$/);
  });
});
