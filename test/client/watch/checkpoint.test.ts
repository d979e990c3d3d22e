import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { WatchEvent } from '../../../client/kv/api.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { Checkpoint, COMPARED_KEYS_MAX } from '../../../client/watch/checkpoint.ts';
import { rosterError } from '../../../core/errors.ts';
import { EventType, type KeyValue, type RangeRequest } from '../../../core/wire/messages.ts';
import { scaleRuns } from '../../support/tier.ts';

/** An undefined value deletes the key. */
type Write = readonly [key: string, value: string | undefined];

/** A minimal model store that keeps a full copy of the keyspace per revision. */
class History {
  readonly states: ReadonlyMap<string, KeyValue>[] = [new Map(), new Map()];
  readonly events: WatchEvent[] = [];
  compacted = 0;
  clusterId = 1n;
  /** Counts the key-value pairs returned by reads, and the reads that scanned a whole range. */
  cost = { pairs: 0, scans: 0 };

  constructor(padding: number, writes: readonly Write[]) {
    const keys = Array.from({ length: padding }, (_, i) => `/w/padding/${i}`);
    this.states.push(new Map(keys.map((key) => [key, makeKeyValue(key, '', 2, undefined)])));
    for (const [key, value] of writes) {
      const state = new Map(this.states.at(-1));
      const revision = this.states.length;
      if (value === undefined && !state.delete(key)) continue;
      const kv = makeKeyValue(key, value ?? '', revision, state.get(key));
      if (value !== undefined) state.set(key, kv);
      this.states.push(state);
      if (key.startsWith('/w/'))
        this.events.push({ type: EventType.values[value === undefined ? 'DELETE' : 'PUT'], kv });
    }
  }

  get revision() {
    return this.states.length - 1;
  }

  header() {
    return { cluster_id: this.clusterId, member_id: 1n, revision: this.revision, raft_term: 2 };
  }

  list(revision: number) {
    return [...this.states[revision]!.values()].filter(({ key }) => key.startsWith('/w/'));
  }

  async range({ key = '', range_end, revision, min_mod_revision = 0, limit, count_only }: Partial<RangeRequest>) {
    revision ||= this.revision;
    if (revision > this.revision) throw rosterError('FutureRev');
    if (revision < this.compacted) throw rosterError('Compacted');
    const all = this.list(revision).filter((kv) => (range_end ? true : kv.key === key));
    const kvs = count_only ? [] : all.filter((kv) => kv.mod_revision >= min_mod_revision).slice(0, limit);
    this.cost.pairs += kvs.length;
    if (range_end) this.cost.scans++;
    return { header: this.header(), kvs, more: false, count: all.length };
  }
}

function makeKeyValue(key: string, value: string, revision: number, previous: KeyValue | undefined): KeyValue {
  const history = { create_revision: previous?.create_revision ?? revision, version: (previous?.version ?? 0) + 1 };
  return { key, value: Buffer.from(value), mod_revision: revision, lease: 0n, ...history };
}

/**
 * Creates the checkpoint of a reader that listed `seen` at some revision, watched it to the end, and now queries
 * `store`.
 */
function createCheckpoint(seen: History, fraction: number, hasProgress: boolean, store: History): Checkpoint {
  const revision = 2 + Math.floor(fraction * (seen.revision - 2));
  const checkpoint = new Checkpoint(store, prefixRange('/w/'), { revision, kvs: seen.list(revision) });
  checkpoint.record(revision, [], seen.header());
  for (const event of seen.events)
    if (event.kv.mod_revision > revision) checkpoint.record(event.kv.mod_revision, [event]);
  if (hasProgress) checkpoint.record(seen.revision, []);
  return checkpoint;
}

const LARGE_KEY_COUNT = COMPARED_KEYS_MAX + 1;
const { signal } = new AbortController();
const writes = (...values: string[]) =>
  fc.array(fc.tuple(fc.constantFrom('/w/a', '/w/b', '/w/c', '/other'), fc.constantFrom(...values, undefined)));
const fractions = fc.constantFrom(0, 0.3, 0.6, 1);
const options = { numRuns: scaleRuns(2_000) };

it('never reports a reset for a history that has only grown or been compacted', async () => {
  const padding = fc.constantFrom(0, COMPARED_KEYS_MAX - 1, LARGE_KEY_COUNT);
  await fc.assert(
    fc.property(
      padding,
      writes('1'),
      writes('1'),
      fractions,
      fc.boolean(),
      fractions,
      async (keys, past, later, at, hasProgress, compacted) => {
        const store = new History(keys, [...past, ...later]);
        store.compacted = Math.floor(compacted * store.revision);
        expect(
          await createCheckpoint(new History(keys, past), at, hasProgress, store).findReset(signal),
        ).toBeUndefined();
      },
    ),
    options,
  );
});

it('reports a reset for a small range if and only if the store differs from what was seen', async () => {
  await fc.assert(
    fc.property(
      writes('1'),
      writes('1', '2'),
      writes('1', '2'),
      fractions,
      fc.boolean(),
      async (kept, lost, later, at, hasProgress) => {
        const [seen, store] = [new History(0, [...kept, ...lost]), new History(0, [...kept, ...later])];
        const checkpoint = createCheckpoint(seen, at, hasProgress, store);
        const show = (history: History) =>
          history
            .list(checkpoint.revision)
            .map(({ key, value, mod_revision }) => `${key}=${value}@${mod_revision}`)
            .sort()
            .join();
        const isSame = checkpoint.revision <= store.revision && show(seen) === show(store);
        expect(await checkpoint.findReset(signal)).toBe(isSame ? undefined : store.revision);
      },
    ),
    options,
  );
});

it('reports a reset for a large range that lost its last write or gained a different one', async () => {
  await fc.assert(
    fc.property(
      writes('1'),
      writes('old'),
      writes('new'),
      fractions,
      fc.boolean(),
      async (kept, lost, later, at, hasProgress) => {
        const puts = (batch: Write[]) => batch.filter(([, value]) => value !== undefined);
        const [seen, store] = [
          new History(LARGE_KEY_COUNT, [...kept, ...puts(lost)]),
          new History(LARGE_KEY_COUNT, [...kept, ...puts(later)]),
        ];
        const checkpoint = createCheckpoint(seen, at, hasProgress, store);
        const { revision } = checkpoint;
        const has = (history: History, value: string) => history.list(revision).some((kv) => `${kv.value}` === value);
        const differs = revision > store.revision || has(seen, 'old') || has(store, 'new');
        expect(await checkpoint.findReset(signal)).toBe(differs ? store.revision : undefined);
      },
    ),
    options,
  );
});

it('detects that the last observed deletion is missing', async () => {
  const seen = new History(LARGE_KEY_COUNT, [
    ['/w/a', '1'],
    ['/w/a', undefined],
  ]);
  const store = new History(LARGE_KEY_COUNT, [
    ['/w/b', '1'],
    ['/w/c', '1'],
  ]);
  expect(await createCheckpoint(seen, 0, false, store).findReset(signal)).toBe(store.revision);
});

it('detects a different cluster ID, even if the history is compacted', async () => {
  const store = Object.assign(new History(0, [['/other', '1']]), { clusterId: 2n, compacted: 3 });
  expect(await createCheckpoint(new History(0, []), 0, false, store).findReset(signal)).toBe(3);
});

it('requests a relist if a compaction prevents the comparison', async () => {
  const verify = async (compacted: number) => {
    const store = Object.assign(new History(0, [['/other', '1']]), { compacted });
    const checkpoint = createCheckpoint(new History(0, []), 0, false, store);
    return [await checkpoint.findReset(signal), checkpoint.unverifiedAt];
  };
  expect(await verify(2)).toEqual([undefined, undefined]);
  expect(await verify(3)).toEqual([undefined, 3]);
});

it('distinguishes a revision bump from a compaction', async () => {
  const findReset = (revision: number) => {
    const store = new History(0, []);
    const checkpoint = createCheckpoint(new History(0, []), 0, false, Object.assign(store, { compacted: revision }));
    Object.defineProperty(store, 'revision', { value: revision });
    store.list = () => [];
    return checkpoint.findReset(signal);
  };
  expect([await findReset(1_000_000), await findReset(1_000_000_000)]).toEqual([undefined, 1_000_000_000]);
});

it('verifies a large range with a single key, and scans it only if it has been idle', async () => {
  const history: Write[] = [
    ['/w/a', '1'],
    ['/other', '1'],
  ];
  for (const hasProgress of [false, true]) {
    const store = new History(LARGE_KEY_COUNT, history);
    await createCheckpoint(store, 0, hasProgress, store).findReset(signal);
    expect(store.cost).toEqual({ pairs: 1, scans: Number(hasProgress) });
  }
});
