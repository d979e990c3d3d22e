import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { WatchStream } from '../../../core/watch/watch-stream.ts';
import { encode } from '../../../core/wire/binary.ts';
import * as m from '../../../core/wire/messages.ts';
import { byTier, scaleRuns } from '../../support/tier.ts';
import { del, type Harness, put } from '../apply/harness.ts';
import { createHarness, formatEvent, PROGRESS_INTERVAL_MS, watch } from './fixture.ts';

/**
 * Runs writes, watches, slow clients, compactions and requests in random order, and checks the documented watch
 * guarantees: events are ordered, unique, complete, atomic and resumable, and progress responses never overtake them.
 */

const RESPONSE_BYTES_MAX = 220;

interface History {
  /** All events, derived from the writes. */
  events: m.Event[];
  live: Map<string, m.KeyValue>;
}

/** Client-side state of one watch. */
interface WatchState {
  request: m.WatchCreateRequest;
  from: number;
  events: m.Event[];
  /** Events from a fragmented response whose last fragment has not arrived yet. */
  fragmentEvents: m.Event[];
  ended: 'no' | 'canceled' | 'compacted';
}

const tally = {
  events: 0,
  fragments: 0,
  compacted: 0,
  progress: 0,
  notifications: 0,
  stops: 0,
  previous: 0,
  caughtUp: 0,
  copies: 0,
};

/** Number of responses delivered as additional copies of a shared response. */
let extraCopyCount = 0;

class ModelClient {
  readonly stream: WatchStream;
  readonly watches = new Map<bigint, WatchState>();
  readonly finishedWatches: WatchState[] = [];
  /** IDs of watches canceled by compaction. They stay reserved until the client also cancels them. */
  readonly #compactedIds = new Set<bigint>();
  readonly #harness: Harness;
  readonly #history: History;
  /** The create request that is awaiting a response. */
  #pendingCreate: m.WatchCreateRequest | undefined;
  #pendingCancelId: bigint | undefined;
  blocked = false;
  capacity = Number.POSITIVE_INFINITY;
  closed = false;

  constructor(h: Harness, history: History, copying: boolean) {
    this.#harness = h;
    this.#history = history;
    const send = (response: m.WatchResponse) => this.#receive(response);
    this.stream = h.machine.hub.openStream(copying ? { send, sendCopies: this.#receiveCopies } : { send });
  }

  create(request: m.WatchCreateRequest): void {
    this.#pendingCreate = request;
    this.stream.create(request);
    expect(this.closed || this.#pendingCreate === undefined).toBe(true);
  }

  cancel(id: bigint): void {
    this.#pendingCancelId = id;
    const known = this.#isTaken(id);
    this.stream.cancel(id);
    expect(this.#pendingCancelId === undefined).toBe(known && !this.closed);
    this.#pendingCancelId = undefined;
  }

  read(capacity: number): void {
    this.capacity = capacity;
    this.blocked = false;
    this.stream.drained();
  }

  close(): void {
    this.closed = true;
    this.stream.close();
  }

  #receive(response: m.WatchResponse): boolean {
    expect(this.closed).toBe(false);
    const { revision } = this.#harness.machine.store;
    if (response.created) this.#onCreated(response, revision);
    else if (response.compact_revision !== 0) this.#onCompacted(response);
    else if (response.canceled) this.#onCanceled(response, revision);
    else if (response.events.length > 0) this.#onEvents(response, revision);
    else this.#onProgress(response, revision);
    if (!this.blocked && --this.capacity <= 0) {
      this.blocked = true;
      tally.stops++;
    }
    return !this.blocked;
  }

  /** A shared response may block the stream partway through, but is always delivered to all of its watches. */
  readonly #receiveCopies = (response: m.WatchResponse, ids: readonly bigint[]): boolean => {
    expect(this.blocked).toBe(false);
    tally.copies += ids.length;
    extraCopyCount += ids.length - 1;
    let stopped = false;
    for (const watch_id of ids) {
      if (!this.#receive({ ...response, watch_id })) stopped = true;
      this.blocked = false;
    }
    this.blocked = stopped;
    return !stopped;
  };

  #onCreated(response: m.WatchResponse, revision: number): void {
    const request = this.#pendingCreate!;
    this.#pendingCreate = undefined;
    expect(response.header!.revision).toBe(revision);
    const rejected = request.start_revision < 0 || (request.watch_id !== 0n && this.#isTaken(request.watch_id));
    expect(response.canceled).toBe(rejected);
    if (rejected) return;
    expect(this.#isTaken(response.watch_id)).toBe(false);
    const from = request.start_revision || revision + 1;
    if (from <= revision) tally.caughtUp++;
    this.watches.set(response.watch_id, { request, from, events: [], fragmentEvents: [], ended: 'no' });
  }

  #onCompacted(response: m.WatchResponse): void {
    const state = this.watches.get(response.watch_id)!;
    const compacted = this.#harness.machine.store.compactRevision;
    expect({ revision: response.header!.revision, compact_revision: response.compact_revision }).toEqual({
      revision: 0,
      compact_revision: compacted,
    });
    // The missing events must begin before the compacted revision, or the watch could have continued.
    expect(Math.max(state.from, getLastRevision(state) + 1)).toBeLessThan(compacted);
    this.#end(response.watch_id, 'compacted');
    this.#compactedIds.add(response.watch_id);
    tally.compacted++;
  }

  #onCanceled(response: m.WatchResponse, revision: number): void {
    expect({ watch_id: response.watch_id, revision: response.header!.revision }).toEqual({
      watch_id: this.#pendingCancelId,
      revision,
    });
    this.#pendingCancelId = undefined;
    if (!this.#compactedIds.delete(response.watch_id)) this.#end(response.watch_id, 'canceled');
  }

  #isTaken(id: bigint): boolean {
    return this.watches.has(id) || this.#compactedIds.has(id);
  }

  #end(id: bigint, reason: 'canceled' | 'compacted'): void {
    const state = this.watches.get(id)!;
    state.ended = reason;
    this.finishedWatches.push(state);
    this.watches.delete(id);
  }

  #onEvents(response: m.WatchResponse, revision: number): void {
    expect(this.blocked).toBe(false);
    const state = this.watches.get(response.watch_id)!;
    expect(state, 'created comes before events').toBeDefined();
    expect(response.header!.revision).toBeLessThanOrEqual(revision);
    expect(response.header!.revision).toBeGreaterThanOrEqual(response.events.at(-1)!.kv!.mod_revision);
    const revisions = new Set(response.events.map((event) => event.kv!.mod_revision));
    const bytes = encode(m.WatchResponse, response).length;
    if (bytes > RESPONSE_BYTES_MAX) expect(state.request.fragment ? response.events.length : revisions.size).toBe(1);
    if (response.fragment) expect(state.request.fragment).toBe(true);
    for (const event of response.events) this.#checkPrevious(state, event);
    state.fragmentEvents.push(...response.events);
    tally.events += response.events.length;
    if (response.fragment) tally.fragments++;
    else {
      state.events.push(...state.fragmentEvents);
      state.fragmentEvents = [];
      // The watch must be resumable after every response: only complete revisions, with no gaps.
      this.assertReceived(state, getLastRevision(state));
    }
  }

  #checkPrevious(state: WatchState, event: m.Event): void {
    const { key, mod_revision } = event.kv!;
    const older = this.#history.events.filter((e) => e.kv!.key === key && e.kv!.mod_revision < mod_revision).at(-1);
    const previous = older?.type === 0 ? older.kv : undefined;
    if (event.prev_kv !== undefined) {
      expect(state.request.prev_kv).toBe(true);
      expect(formatEvent({ type: 0, kv: event.prev_kv })).toBe(formatEvent({ type: 0, kv: previous! }));
      tally.previous++;
    } else if (state.request.prev_kv && previous !== undefined) {
      expect(mod_revision - 1).toBeLessThan(this.#harness.machine.store.compactRevision);
    }
  }

  #onProgress(response: m.WatchResponse, revision: number): void {
    expect(response.header!.revision).toBe(revision);
    const covered = response.watch_id === -1n ? [...this.watches.values()] : [this.watches.get(response.watch_id)!];
    expect(covered.length).toBeGreaterThan(0);
    for (const state of covered) this.assertReceived(state, revision);
    if (response.watch_id === -1n) tally.progress++;
    else {
      expect(covered[0]!.request.progress_notify).toBe(true);
      tally.notifications++;
    }
  }

  /** Asserts that the watch has received exactly the events it requested, up to `revision`. */
  assertReceived(state: WatchState, revision: number): void {
    expect(state.fragmentEvents).toEqual([]);
    const expected = this.#history.events.filter((e) => e.kv!.mod_revision <= revision && matchesWatch(state, e));
    expect(state.events.map((e) => formatEvent({ ...e, prev_kv: undefined }))).toEqual(expected.map(formatEvent));
  }
}

/** Returns the revision of the last fully delivered event, or 0. */
function getLastRevision(state: WatchState): number {
  return state.events.at(-1)?.kv?.mod_revision ?? 0;
}

function matchesWatch({ request, from }: WatchState, { type, kv }: m.Event): boolean {
  const { key, range_end: end, filters } = request;
  const inRange = end === '' ? kv!.key === key : kv!.key >= key && (end === '\0' || kv!.key < end);
  return inRange && kv!.mod_revision >= from && !filters.includes(type);
}

/** Applies puts and deletes on distinct keys in one transaction and records the expected events. */
function write(h: Harness, history: History, changes: readonly { key: string; value: string | undefined }[]): void {
  const revision = h.machine.store.revision + 1;
  const ops: m.RequestOp[] = [];
  for (const { key, value } of changes) {
    const old = history.live.get(key);
    if (value === undefined) {
      ops.push(del(key));
      if (old === undefined) continue;
      history.live.delete(key);
      const kv = { key, create_revision: 0, mod_revision: revision, version: 0, value: Buffer.alloc(0), lease: 0n };
      history.events.push({ type: 1, kv });
    } else {
      ops.push(put(key, value));
      const version = (old?.version ?? 0) + 1;
      const created = old?.create_revision ?? revision;
      const kv = {
        key,
        create_revision: created,
        mod_revision: revision,
        version,
        value: Buffer.from(value),
        lease: 0n,
      };
      history.live.set(key, kv);
      history.events.push({ type: 0, kv });
    }
  }
  h.txn({ success: ops });
}

const key = fc.constantFrom('a', 'b', 'c', 'd');
const change = fc.record({
  key,
  value: fc.option(fc.constantFrom('', 'v', 'w'.repeat(60)), { nil: undefined, freq: 3 }),
});
const clientIndex = fc.nat({ max: 2 });
const request = fc
  .record({
    key,
    range_end: fc.constantFrom('', '', '\0', 'e'),
    start_revision: fc.oneof(fc.constant(0), fc.integer({ min: -1, max: 60 })),
    filters: fc.constantFrom<number[]>([], [], [0], [1]),
    prev_kv: fc.boolean(),
    fragment: fc.boolean(),
    progress_notify: fc.boolean(),
    watch_id: fc.constantFrom(0n, 0n, 0n, 1n, 9n),
  })
  .map((fields) => watch(fields.key, fields));
const step = fc.oneof(
  {
    weight: 12,
    arbitrary: fc
      .array(fc.uniqueArray(change, { minLength: 1, maxLength: 4, selector: (c) => c.key }), {
        minLength: 1,
        maxLength: 3,
      })
      .map((transactions) => ({ do: 'write' as const, transactions })),
  },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('create' as const), who: clientIndex, request }) },
  {
    weight: 1,
    arbitrary: fc.record({ do: fc.constant('cancel' as const), who: clientIndex, id: fc.integer({ min: 0, max: 9 }) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constant('limit' as const), who: clientIndex, room: fc.integer({ min: 1, max: 4 }) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constant('read' as const), who: clientIndex, room: fc.integer({ min: 1, max: 8 }) }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('ask' as const), who: clientIndex }) },
  { weight: 6, arbitrary: fc.constant({ do: 'work' as const }) },
  { weight: 2, arbitrary: fc.constant({ do: 'tick' as const }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('compact' as const), back: fc.nat({ max: 12 }) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('close' as const), who: clientIndex }) },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

function runStep(h: Harness, history: History, clients: ModelClient[], s: Step): void {
  if (s.do === 'write') {
    h.batch(() => {
      for (const changes of s.transactions) write(h, history, changes);
    });
  } else if (s.do === 'work') h.machine.work();
  else if (s.do === 'compact') h.compact(Math.max(0, h.machine.store.revision - s.back));
  else if (s.do === 'tick') {
    h.clock.ms += PROGRESS_INTERVAL_MS;
    h.machine.hub.tick();
  } else if (s.do === 'close') {
    clients[s.who]!.close();
    clients[s.who] = new ModelClient(h, history, supportsCopies(s.who));
  } else runClientStep(clients[s.who]!, s);
}

/** Whether the client's transport accepts a single response for multiple watches. */
const supportsCopies = (index: number): boolean => index > 0;

function runClientStep(
  client: ModelClient,
  s: Extract<Step, { do: 'create' | 'cancel' | 'read' | 'limit' | 'ask' }>,
): void {
  if (s.do === 'create') client.create(s.request);
  else if (s.do === 'cancel') client.cancel(BigInt(s.id));
  else if (s.do === 'read') client.read(s.room);
  else if (s.do === 'ask') client.stream.requestProgress();
  else if (!client.blocked) client.capacity = s.room;
}

it('delivers every matching event to each watch exactly once and in order', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 40, maxLength: 150, size: 'max' }), (steps) => {
      const h = createHarness({
        responseBytesMax: RESPONSE_BYTES_MAX,
        copiesBytesMax: 2 * RESPONSE_BYTES_MAX,
        sliceRevisionsMax: 5,
        sliceCostMax: 12,
      });
      const history: History = { events: [], live: new Map() };
      const clients = [0, 1, 2].map((index) => new ModelClient(h, history, supportsCopies(index)));
      for (const s of steps) runStep(h, history, clients, s);
      const { revision } = h.machine.store;
      for (const client of clients) {
        // Even a slow client must eventually receive everything.
        for (let i = 0; client.blocked && i < 1_000; i++) {
          client.read(2);
          h.settle();
        }
        client.read(Number.POSITIVE_INFINITY);
        h.settle();
        for (const state of client.watches.values()) client.assertReceived(state, revision);
        for (const state of client.finishedWatches)
          client.assertReceived({ ...state, fragmentEvents: [] }, getLastRevision(state));
        const pending = [...client.watches.values()].filter((state) => state.request.start_revision > revision).length;
        const before = tally.progress;
        client.stream.requestProgress();
        expect(tally.progress - before).toBe(client.watches.size > 0 && pending === 0 ? 1 : 0);
        client.close();
      }
      expect(h.machine.hub.counts).toEqual({ streams: 0, watchers: 0, unsynced: 0 });
      expect(h.machine.work()).toBe(false);
    }),
    { numRuns: scaleRuns(300), seed: 7 },
  );
  // Verify that the random steps exercised each case often enough.
  const countMin = byTier({ quick: 0, ci: 100, soak: 1_000 });
  for (const [label, count] of Object.entries(tally)) expect(count, label).toBeGreaterThan(countMin);
  expect(extraCopyCount).toBeGreaterThan(countMin / 5);
});
