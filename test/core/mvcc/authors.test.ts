import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { AuthorBlock, BLOCK_REVISIONS } from '../../../core/mvcc/author-block.ts';
import { AUTHOR_ROW_KEY_RANGE, isAuthorsRow } from '../../../core/mvcc/authors.ts';
import { parseRevision } from '../../../core/mvcc/revision.ts';
import { MvccStore } from '../../../core/mvcc/store.ts';
import { EMPTY_BYTES } from '../../../core/util/bytes.ts';
import { AuthorKind, type AuthorRecord } from '../../../core/wire/history.ts';
import { MemoryBackend, MemoryDisk } from '../../../server/storage/memory/memory-backend.ts';
import { scaleRuns } from '../../support/tier.ts';
import { LeaseMap } from './model.ts';

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
const key = fc.constantFrom(...KEYS);
const name = fc.constantFrom('', 'ann', 'bob', 'cid');
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      op: fc.constant('write' as const),
      keys: fc.array(key, { minLength: 1, maxLength: 4 }),
      name,
      deletes: fc.boolean(),
      signed: fc.integer({ max: 9, min: 0 }).map((n) => n > 0),
    }),
  },
  { weight: 2, arbitrary: fc.record({ op: fc.constant('fill' as const), puts: fc.nat(2 * BLOCK_REVISIONS), name }) },
  { weight: 2, arbitrary: fc.record({ op: fc.constant('compact' as const), part: fc.nat(100) }) },
  { weight: 4, arbitrary: fc.record({ op: fc.constant('slice' as const), budget: fc.integer({ min: 1, max: 300 }) }) },
  { weight: 3, arbitrary: fc.record({ op: fc.constant('commit' as const) }) },
  { weight: 1, arbitrary: fc.record({ op: fc.constant('crash' as const) }) },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

class ModelTestRun {
  readonly disk = new MemoryDisk();
  backend = new MemoryBackend((task) => task(), this.disk);
  store = this.#open();
  authors = new Map<number, AuthorRecord>();
  committed = new Map<number, AuthorRecord>();
  timeMs = 1_700_000_000_000;

  #open(): MvccStore {
    const store = new MvccStore({ backend: this.backend, leases: new LeaseMap() });
    for (const _ of store.restore());
    return store;
  }

  take(step: Step): void {
    const { store } = this;
    if (step.op === 'write') this.#write(step.keys, step.deletes, step.name, step.signed);
    else if (step.op === 'fill') for (let i = 0; i < step.puts; i++) this.#write([`f${i % 9}`], false, step.name, true);
    else if (step.op === 'compact') store.compact(Math.ceil((store.revision * step.part) / 100));
    else if (step.op === 'slice') store.compactSlice(step.budget);
    else if (step.op === 'commit') this.commit();
    else {
      this.authors = new Map(this.committed);
      this.backend = new MemoryBackend((task) => task(), this.disk);
      this.store = this.#open();
    }
  }

  commit(): void {
    this.store.authors.flush();
    this.backend.commit(() => {});
    this.committed = new Map(this.authors);
  }

  #write(keys: readonly string[], deletes: boolean, by: string, signed: boolean): void {
    const writer = this.store.write();
    for (const each of keys) {
      if (deletes) writer.deleteRange(each, '');
      else writer.put(each, EMPTY_BYTES, 0n);
    }
    const { changed } = writer;
    const revision = writer.end();
    if (!changed || !signed) return;
    const kind = by === '' ? AuthorKind.values.UNKNOWN : AuthorKind.values.CLAIMED;
    this.timeMs += revision % 3;
    const author = {
      time_ms: this.timeMs,
      name: by,
      kind,
      reason: by === 'bob' ? 'why' : '',
      automated: this.timeMs % 3 === 0 && by === 'bob',
    };
    this.store.recordAuthor(author);
    this.authors.set(revision, author);
  }

  /** Checks that a revision has an author if and only if it still has a stored key-value pair or tombstone. */
  check(): void {
    while (!this.store.compactSlice(1000));
    this.commit();
    const stored = new Set<number>();
    this.backend.scan('key', '', undefined, (row) => {
      stored.add(parseRevision(row).main);
      return true;
    });
    for (let revision = 1; revision <= this.store.revision; revision++) {
      const expected = stored.has(revision) ? this.authors.get(revision) : undefined;
      expect(this.store.authors.find(revision), `revision ${revision}`).toEqual(expected);
    }
    let bytes = 0;
    this.backend.scan('meta', '', undefined, (row, value) => {
      if (isAuthorsRow(row)) bytes += value.length;
      expect(isAuthorsRow(row)).toBe(row >= AUTHOR_ROW_KEY_RANGE[0] && row <= AUTHOR_ROW_KEY_RANGE[1]);
      return true;
    });
    expect(this.store.authors.bytes).toBe(bytes);
  }
}

describe('revision authors', () => {
  it('are retained while their revision has a key-value pair or tombstone, across compactions, commits and crashes', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const run = new ModelTestRun();
        for (const each of steps) run.take(each);
        run.check();
      }),
      { numRuns: scaleRuns(300) },
    );
  });

  it('take less than four bytes per put from the same client', () => {
    const run = new ModelTestRun();
    run.take({ op: 'fill', puts: 100 * BLOCK_REVISIONS, name: 'ann' });
    run.commit();
    expect(run.store.authors.bytes / (100 * BLOCK_REVISIONS)).toBeLessThan(4);
  });

  it('are unknown if their row is corrupt', () => {
    const block = new AuthorBlock(0);
    for (let i = 0; i < 9; i++)
      block.add(i, { time_ms: i, name: 'ann', kind: 2, reason: '', automated: false }, i % 2 === 0);
    const row = block.write();
    for (let i = 0; i < row.length; i++) {
      for (const byte of [0, 1, 0x7f, 0x80, 0xff]) {
        const damaged = row.slice();
        damaged[i] = byte;
        const read = AuthorBlock.read(0, damaged);
        for (const revision of read.revisions) expect(typeof read.find(revision)!.name).toBe('string');
      }
    }
    expect(AuthorBlock.read(0, row.subarray(1)).revisions).toEqual([]);
  });
});
