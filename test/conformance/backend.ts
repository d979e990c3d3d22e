import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  BACKEND_KEY_BYTES_MAX,
  type Backend,
  type BackendView,
  BUCKETS,
  type Bucket,
} from '../../core/mvcc/backend.ts';
import { AssertionError } from '../../core/util/assert.ts';
import { type ByteString, EMPTY_BYTES, fromByteString, toByteString } from '../../core/util/bytes.ts';
import { scaleRuns } from '../support/tier.ts';

/** Storage for a backend under test. Reopening it after a close returns the committed data. */
export interface BackendFixture {
  open(): Backend;
  /** Deletes the storage. The backend must already be closed. */
  remove(): void;
}

const bytes = fromByteString;

function commit(backend: Backend): Promise<void> {
  return new Promise((resolve, reject) => {
    backend.commit((error) => (error === undefined ? resolve() : reject(error)));
  });
}

function close(backend: Backend): Promise<void> {
  return new Promise((resolve, reject) => {
    backend.close((error) => (error === undefined ? resolve() : reject(error)));
  });
}

function scanRows(
  backend: Pick<BackendView, 'scan'>,
  bucket: Bucket,
  from: ByteString = '',
  to?: ByteString,
  limit = Number.POSITIVE_INFINITY,
): [ByteString, ByteString][] {
  const rows: [ByteString, ByteString][] = [];
  backend.scan(bucket, from, to, (key, value) => {
    rows.push([key, toByteString(value)]);
    return rows.length < limit;
  });
  return rows;
}

/** Conformance suite that every Backend implementation must pass. */
export function backendConformance(name: string, createFixture: () => BackendFixture): void {
  describe(`${name}: the backend contract`, () => {
    let fixture: BackendFixture;
    let backend: Backend;

    beforeEach(() => {
      fixture = createFixture();
      backend = fixture.open();
    });
    afterEach(async () => {
      await close(backend).catch((error: unknown) => {
        if (!(error instanceof AssertionError)) throw error;
      });
      fixture.remove();
    });

    async function reopen(): Promise<void> {
      await close(backend);
      backend = fixture.open();
    }

    it('returns the same rows from borrowing and copying reads', async () => {
      const large = (i: number) => String.fromCharCode(i).repeat(i % 7 === 0 ? 70_000 : 1 + 300 * (i % 3));
      for (let i = 0; i < 50; i += 2) backend.put('key', `k${i + 100}`, bytes(large(i)));
      await commit(backend);
      for (let i = 1; i < 50; i += 2) backend.put('key', `k${i + 100}`, bytes(large(i)));
      backend.put('key', 'k104', bytes('new'));
      backend.delete('key', 'k106');
      const borrowed: [ByteString, ByteString][] = [];
      backend.scanBorrowed('key', 'k101', 'k140', (row) => {
        borrowed.push([
          toByteString(row.keyBytes, row.keyStart, row.keyEnd),
          toByteString(row.valueBytes, 0, row.valueEnd),
        ]);
        return borrowed.length < 30;
      });
      expect(borrowed).toEqual(scanRows(backend, 'key', 'k101', 'k140', 30));
      expect(borrowed.length).toBe(30);
      const getBorrowed = (key: ByteString) => {
        const value = backend.getBorrowed('key', key);
        return value === undefined ? undefined : toByteString(value);
      };
      expect(borrowed.map(([key]) => [key, getBorrowed(key)])).toEqual(borrowed);
      expect({ k104: getBorrowed('k104'), k106: getBorrowed('k106'), k200: getBorrowed('k200') }).toEqual({
        k104: 'new',
        k106: undefined,
        k200: undefined,
      });
      // Values returned by `get` and `scan` belong to the caller, so later borrowing reads must not change them.
      const scanned: Uint8Array[] = [];
      backend.scan('key', 'k100', 'k110', (_key, value) => scanned.push(value) > 0);
      const got = backend.get('key', 'k107')!;
      backend.scanBorrowed('key', '', undefined, () => true);
      backend.getBorrowed('key', 'k100');
      expect(toByteString(got)).toBe(getBorrowed('k107'));
      expect(scanned.map((value) => toByteString(value))).toEqual(
        scanRows(backend, 'key', 'k100', 'k110').map(([, v]) => v),
      );
    });

    it('lets callers borrow small and large rows from a view, regardless of later commits', async () => {
      const rows = [0, 5, 70_000, 3, 1_200_000, 300_000, 9].map((length, i) => [`k${i}`, `${i}`.repeat(length)]);
      for (const [key, value] of rows) backend.put('key', key!, bytes(value!));
      await commit(backend);
      const view = backend.view();
      backend.delete('key', 'k1');
      backend.put('key', 'k3', bytes('later'));
      await commit(backend);
      const borrowed: string[][] = [];
      view.scanBorrowed('key', '', 'k6', ({ keyBytes, keyStart, keyEnd, valueBytes, valueEnd }) => {
        borrowed.push([toByteString(keyBytes, keyStart, keyEnd), toByteString(valueBytes, 0, valueEnd)]);
        return true;
      });
      expect(borrowed).toEqual(rows.slice(0, 6));
      view.close();
    });

    it('returns large values that are unaffected by later writes and commits', async () => {
      const returned: Uint8Array[] = [];
      const value = (round: number) => `${round}`.repeat(100_000);
      for (let round = 0; round < 6; round += 2) {
        backend.put('key', 'a', bytes(value(round)));
        const done = commit(backend);
        backend.put('key', 'b', bytes(value(round + 1)));
        returned.push(backend.get('key', 'a')!);
        await done;
        backend.put('meta', 'c', bytes(value(9)));
        backend.scan('key', 'b', undefined, (_key, row) => returned.push(row) > 0);
      }
      expect(returned.map((row) => toByteString(row))).toEqual([0, 1, 2, 3, 4, 5].map(value));
    });

    it('reads its own writes, committed or not', async () => {
      backend.put('meta', 'a', bytes('1'));
      expect(backend.get('meta', 'a')).toEqual(bytes('1'));
      const done = commit(backend);
      expect(backend.get('meta', 'a')).toEqual(bytes('1'));
      backend.put('meta', 'a', bytes('2'));
      expect(backend.get('meta', 'a')).toEqual(bytes('2'));
      await done;
      expect(backend.get('meta', 'a')).toEqual(bytes('2'));
      backend.delete('meta', 'a');
      expect(backend.get('meta', 'a')).toBeUndefined();
      await commit(backend);
      expect(backend.get('meta', 'a')).toBeUndefined();
    });

    it('isolates buckets from each other', async () => {
      for (const bucket of BUCKETS) backend.put(bucket, 'same', bytes(bucket));
      await commit(backend);
      for (const bucket of BUCKETS) {
        expect(scanRows(backend, bucket)).toEqual([['same', bucket]]);
      }
    });

    it('scans in unsigned byte order, with an inclusive start and an exclusive end', async () => {
      const keys = ['\0', '\0\0', 'a', 'a\0', 'aa', 'b', '\x7f', '\x80', '\xff', '\xff\xff'];
      for (const key of keys.toReversed()) backend.put('key', key, bytes(`v${key}`));
      const all = keys.map((key) => [key, `v${key}`]);
      expect(scanRows(backend, 'key')).toEqual(all);
      await commit(backend);
      expect(scanRows(backend, 'key')).toEqual(all);
      expect(scanRows(backend, 'key', 'a', 'b').map(([key]) => key)).toEqual(['a', 'a\0', 'aa']);
      expect(scanRows(backend, 'key', 'a\0').map(([key]) => key)).toEqual(keys.slice(3));
      expect(scanRows(backend, 'key', 'b', 'a')).toEqual([]);
      expect(scanRows(backend, 'key', 'a', 'a')).toEqual([]);
      expect(scanRows(backend, 'key', '\xff\xff\xff')).toEqual([]);
    });

    it('stops a scan when the callback returns false', async () => {
      for (const key of ['a', 'b', 'c']) backend.put('key', key, EMPTY_BYTES);
      await commit(backend);
      expect(scanRows(backend, 'key', '', undefined, 2).map(([key]) => key)).toEqual(['a', 'b']);
      expect(scanRows(backend, 'key').length).toBe(3);
    });

    it('merges committed, in-flight and pending writes, with the newest taking precedence', async () => {
      for (const key of ['a', 'b', 'c', 'd']) backend.put('key', key, bytes('disk'));
      await commit(backend);
      backend.put('key', 'b', bytes('on its way'));
      backend.delete('key', 'c');
      const done = commit(backend);
      backend.put('key', 'b', bytes('new'));
      backend.put('key', 'c', bytes('again'));
      backend.delete('key', 'd');
      backend.put('key', 'e', bytes('new'));
      const expected = [
        ['a', 'disk'],
        ['b', 'new'],
        ['c', 'again'],
        ['e', 'new'],
      ];
      expect(scanRows(backend, 'key')).toEqual(expected);
      await done;
      expect(scanRows(backend, 'key')).toEqual(expected);
      await commit(backend);
      expect(scanRows(backend, 'key')).toEqual(expected);
    });

    it('counts pending writes', async () => {
      expect(backend.pendingWrites).toBe(0);
      backend.put('meta', 'a', bytes('1'));
      backend.put('meta', 'a', bytes('2'));
      backend.delete('meta', 'b');
      expect(backend.pendingWrites).toBe(3);
      const done = commit(backend);
      expect(backend.pendingWrites).toBe(0);
      backend.put('meta', 'a', bytes('3'));
      await done;
      expect(backend.pendingWrites).toBe(1);
    });

    it('completes commits asynchronously and in order, including empty commits', async () => {
      const finished: number[] = [];
      const commits: Promise<void>[] = [];
      for (let i = 0; i < 5; i++) {
        if (i % 2 === 0) backend.put('meta', 'n', bytes(String(i)));
        commits.push(commit(backend).then(() => void finished.push(i)));
      }
      expect(finished).toEqual([]);
      await Promise.all(commits);
      expect(finished).toEqual([0, 1, 2, 3, 4]);
      expect(backend.get('meta', 'n')).toEqual(bytes('4'));
    });

    it('keeps committed writes across a restart and discards the rest', async () => {
      backend.put('meta', 'committed', bytes('yes'));
      backend.put('key', 'deleted', bytes('yes'));
      await commit(backend);
      backend.delete('key', 'deleted');
      await commit(backend);
      backend.put('meta', 'committed', bytes('no'));
      backend.put('meta', 'lost', bytes('no'));
      await reopen();
      expect(scanRows(backend, 'meta')).toEqual([['committed', 'yes']]);
      expect(scanRows(backend, 'key')).toEqual([]);
    });

    it('completes an in-flight commit before closing', async () => {
      backend.put('meta', 'a', bytes('1'));
      const events: string[] = [];
      backend.commit(() => events.push('committed'));
      await new Promise<void>((resolve) => {
        backend.close(() => {
          events.push('closed');
          resolve();
        });
      });
      expect(events).toEqual(['committed', 'closed']);
      backend = fixture.open();
      expect(scanRows(backend, 'meta')).toEqual([['a', '1']]);
    });

    it('stores values of any size and never mutates returned values', async () => {
      const sizes = [0, 1, 63, 64, 1000, 4096, 40_000, 300_000, 2 ** 21];
      const values = sizes.map((size) => new Uint8Array(size).map((_, i) => (i * 7 + size) & 0xff));
      for (const [i, value] of values.entries()) backend.put('key', `k${i}`, value);
      await commit(backend);
      const got = sizes.map((_, i) => backend.get('key', `k${i}`));
      const scanned: Uint8Array[] = [];
      backend.scan('key', '', undefined, (_key, value) => {
        scanned.push(value);
        return true;
      });
      for (const i of sizes.keys()) backend.put('key', `k${i}`, bytes('overwritten'));
      await commit(backend);
      for (const i of sizes.keys()) expect(backend.get('key', `k${i}`)).toEqual(bytes('overwritten'));
      for (const [i, value] of values.entries()) {
        expect(Buffer.compare(got[i]!, value)).toBe(0);
        expect(Buffer.compare(scanned[i]!, value)).toBe(0);
      }
    });

    it('serves correct reads during a large commit', async () => {
      const rows = 10_001;
      const key = (i: number) => String(i).padStart(8, '0');
      for (let i = 0; i < rows; i++) backend.put('key', key(i), bytes(`first ${i}`));
      await commit(backend);
      for (let i = 0; i < rows; i++) {
        if (i % 3 === 0) backend.delete('key', key(i));
        else backend.put('key', key(i), bytes(`second ${i}`));
      }
      let finished = false;
      const done = commit(backend).then(() => {
        finished = true;
      });
      let reads = 0;
      while (!finished) {
        const i = (reads++ * 997) % rows;
        const found = backend.get('key', key(i));
        expect(found === undefined ? undefined : toByteString(found)).toBe(i % 3 === 0 ? undefined : `second ${i}`);
        const seen = scanRows(backend, 'key', key(i), undefined, 10);
        const expected = [];
        for (let n = i; n < rows && expected.length < 10; n++) if (n % 3 !== 0) expected.push([key(n), `second ${n}`]);
        expect(seen).toEqual(expected);
        await new Promise((resolve) => setImmediate(resolve));
      }
      await done;
      await reopen();
      expect(scanRows(backend, 'key').length).toBe(rows - Math.ceil(rows / 3));
    });

    it('reports its size', async () => {
      const empty = backend.size();
      for (let i = 0; i < 200; i++) backend.put('key', `k${i}`, new Uint8Array(1000));
      await commit(backend);
      const full = backend.size();
      expect(full.inUse).toBeGreaterThanOrEqual(empty.inUse + 200_000);
      expect(full.total).toBeGreaterThanOrEqual(full.inUse);
      for (let i = 0; i < 200; i++) backend.delete('key', `k${i}`);
      await commit(backend);
      await commit(backend);
      const after = backend.size();
      expect(after.inUse).toBeLessThan(full.inUse / 2);
      expect(after.total).toBeGreaterThanOrEqual(after.inUse);
    });

    it('accepts keys up to the length limit and asserts on longer or empty keys', async () => {
      const longest = '\xfe'.repeat(BACKEND_KEY_BYTES_MAX);
      backend.put('authUsers', longest, bytes('v'));
      await commit(backend);
      expect(scanRows(backend, 'authUsers', longest)).toEqual([[longest, 'v']]);
      expect(() => backend.put('authUsers', `${longest}x`, EMPTY_BYTES)).toThrow(AssertionError);
      expect(() => backend.delete('authUsers', '')).toThrow(AssertionError);
    });

    it('asserts on use after close', async () => {
      await close(backend);
      expect(() => backend.get('meta', 'a')).toThrow(AssertionError);
      expect(() => backend.put('meta', 'a', EMPTY_BYTES)).toThrow(AssertionError);
      expect(() => backend.commit(() => {})).toThrow(AssertionError);
    });

    it('provides immutable views of committed data', async () => {
      const empty = backend.view();
      backend.put('key', 'a', bytes('1'));
      backend.put('key', 'b', bytes('1'));
      expect(scanRows(backend.view(), 'key')).toEqual([]);
      await commit(backend);
      const first = backend.view();
      backend.put('key', 'a', bytes('2'));
      backend.delete('key', 'b');
      backend.put('key', 'c', bytes('2'));
      backend.put('meta', 'm', EMPTY_BYTES);
      const done = commit(backend);
      const stillFirst = backend.view();
      await done;
      const second = backend.view();
      backend.put('key', 'a', bytes('3'));
      backend.delete('key', 'c');
      await commit(backend);
      const firstRows = [
        ['a', '1'],
        ['b', '1'],
      ];
      expect(scanRows(empty, 'key')).toEqual([]);
      expect(scanRows(first, 'key')).toEqual(firstRows);
      expect(scanRows(stillFirst, 'key')).toEqual(firstRows);
      expect(scanRows(first, 'key', 'aa')).toEqual(firstRows.slice(1));
      expect(scanRows(first, 'key', 'a', 'b')).toEqual(firstRows.slice(0, 1));
      expect(scanRows(first, 'key', '', undefined, 1)).toEqual(firstRows.slice(0, 1));
      expect(scanRows(first, 'key', 'b', 'a')).toEqual([]);
      expect([first.get('key', 'a'), first.get('key', 'b'), first.get('key', 'c'), first.get('meta', 'm')]).toEqual([
        bytes('1'),
        bytes('1'),
        undefined,
        undefined,
      ]);
      expect(scanRows(second, 'key')).toEqual([
        ['a', '2'],
        ['c', '2'],
      ]);
      expect(second.get('meta', 'm')?.length).toBe(0);
      expect(scanRows(backend, 'key')).toEqual([['a', '3']]);
      first.close();
      expect(() => first.get('key', 'a')).toThrow(AssertionError);
      expect(() => scanRows(first, 'key')).toThrow(AssertionError);
      expect(scanRows(stillFirst, 'key')).toEqual(firstRows);
    });

    it('keeps a view stable during large commits and invalidates it when the backend closes', async () => {
      const rows = 6_000;
      const key = (i: number) => String(i).padStart(8, '0');
      for (let i = 0; i < rows; i++) backend.put('key', key(i), bytes(`first ${i}`));
      await commit(backend);
      const view = backend.view();
      for (let round = 0; round < 3; round++) {
        for (let i = 0; i < rows; i++) {
          if ((i + round) % 3 === 0) backend.delete('key', key(i));
          else backend.put('key', key(i), bytes(`round ${round}`));
        }
        let finished = false;
        const done = commit(backend).then(() => {
          finished = true;
        });
        for (let reads = 0; !finished; reads++) {
          const i = (reads * 997) % (rows - 10);
          expect(toByteString(view.get('key', key(i))!)).toBe(`first ${i}`);
          const expected = Array.from({ length: 10 }, (_, n) => [key(i + n), `first ${i + n}`]);
          expect(scanRows(view, 'key', key(i), undefined, 10)).toEqual(expected);
          expect(toByteString(backend.get('key', key(i + 2)) ?? EMPTY_BYTES)).toBe(
            (i + 2 + round) % 3 === 0 ? '' : `round ${round}`,
          );
          await new Promise((resolve) => setImmediate(resolve));
        }
        await done;
      }
      expect(scanRows(view, 'key')).toEqual(Array.from({ length: rows }, (_, i) => [key(i), `first ${i}`]));
      await reopen();
      expect(() => view.get('key', key(0))).toThrow(AssertionError);
      expect(scanRows(backend, 'key').length).toBe(rows - rows / 3);
    });

    it('agrees with a model under any sequence of operations', async () => {
      const key = fc.constantFrom('a', 'b', 'ba', 'c', 'd\xff', 'e', 'f', 'g');
      const operation = fc.oneof(
        {
          weight: 6,
          arbitrary: fc.record({ op: fc.constant('put' as const), key, value: fc.string({ maxLength: 3 }) }),
        },
        { weight: 3, arbitrary: fc.record({ op: fc.constant('delete' as const), key }) },
        { weight: 3, arbitrary: fc.record({ op: fc.constant('scan' as const), from: key, to: key, limit: fc.nat(4) }) },
        { weight: 2, arbitrary: fc.record({ op: fc.constant('commit' as const) }) },
        { weight: 2, arbitrary: fc.record({ op: fc.constant('wait' as const) }) },
        { weight: 1, arbitrary: fc.record({ op: fc.constant('reopen' as const) }) },
        { weight: 2, arbitrary: fc.record({ op: fc.constant('view' as const) }) },
      );
      await fc.assert(
        fc.property(fc.array(operation, { maxLength: 40 }), async (operations) => {
          for (const [stale] of scanRows(backend, 'key')) backend.delete('key', stale);
          await commit(backend);
          let current = new Map<string, string>();
          let committed = new Map<string, string>();
          let lastCommit = Promise.resolve();
          let views: { view: BackendView; rows: [string, string][] }[] = [];
          for (const step of operations) {
            if (step.op === 'put') {
              const value = Buffer.from(step.value).toString('latin1');
              current.set(step.key, value);
              backend.put('key', step.key, bytes(value));
            } else if (step.op === 'delete') {
              current.delete(step.key);
              backend.delete('key', step.key);
            } else if (step.op === 'scan') {
              const expected = [...current]
                .filter(([k]) => k >= step.from && k < step.to)
                .sort(([a], [b]) => (a < b ? -1 : 1))
                .slice(0, step.limit + 1);
              expect(scanRows(backend, 'key', step.from, step.to, step.limit + 1)).toEqual(expected);
            } else if (step.op === 'commit') {
              committed = new Map(current);
              lastCommit = commit(backend);
            } else if (step.op === 'wait') await lastCommit;
            else if (step.op === 'view') {
              await lastCommit;
              views.push({ view: backend.view(), rows: [...committed].sort(([a], [b]) => (a < b ? -1 : 1)) });
            } else {
              await reopen();
              current = new Map(committed);
              views = [];
            }
            for (const { view, rows } of views) expect(scanRows(view, 'key')).toEqual(rows);
          }
          for (const { view } of views) view.close();
          for (const k of ['a', 'b', 'ba', 'c', 'd\xff', 'e', 'f', 'g']) {
            const value = backend.get('key', k);
            expect(value === undefined ? undefined : toByteString(value)).toBe(current.get(k));
          }
          await lastCommit;
        }),
        { numRuns: scaleRuns(60) },
      );
    });
  });
}
