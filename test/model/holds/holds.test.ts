import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { readHoldAttribute } from '../../../client/registration/hold-attribute.ts';
import { CatalogState, type LostMarker, parseRegistration } from '../../../model/holds/catalog-state.ts';
import { ALL_SERVICES, RECORD_PREFIXES } from '../../../model/holds/hold-records.ts';
import { RESET_WINDOW_MS } from '../../../model/holds/marker-horizon.ts';
import {
  CHUNK_CHARS,
  collectCatalog,
  parseSavedCatalog,
  restoreCatalog,
  type SavedCatalog,
  serializeSavedCatalog,
  streamCatalog,
} from '../../../model/holds/saved-catalog.ts';
import type { CatalogInstance, StoredRegistration } from '../../../model/holds/tracked-instance.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { coversMarker, HOLD_MS_MAX, MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { scaleRuns } from '../../support/tier.ts';

const toSavedCatalog = (state: CatalogState, revision: number, confirmedMs: number) =>
  collectCatalog(streamCatalog(state, () => revision, confirmedMs));
const LAYOUTS = ['/services/', '/catalog/'];
const derivePort = (id: string) => 1_000 + id.charCodeAt(0);
const formatIds = (list: CatalogInstance[]) =>
  list
    .map(({ id, held }) => (held ? `${id}*` : id))
    .sort()
    .join(' ');

/** Serialized lists are reused until they change. Every scenario in this file checks that none is stale. */
function expectCurrentSerialization(state: CatalogState): void {
  const chunks = serializeSavedCatalog(streamCatalog(state, () => 1, 1));
  expect([...chunks].join('')).toBe(`${JSON.stringify(toSavedCatalog(state, 1, 1))}\n`);
}

interface InstanceOptions {
  name?: string;
  tags?: string[];
  zone?: string;
  weight?: number;
  port?: number;
  lease?: string;
  state?: string;
  fixedMs?: number;
  isReset?: boolean;
  writtenMs?: number;
  routes?: string[];
}

/** A catalog reader, with methods that simulate agent writes. Held instances are marked with an asterisk. */
class Reader {
  readonly state = new CatalogState({ maxMs: HOLD_MS_MAX, isProbing: true, guardMs: 60_000 }, true);
  now = 1_000_000;
  revision = 1;
  lostMarkers: LostMarker[] = [];

  constructor(ids = '') {
    for (const prefix of RECORD_PREFIXES) this.state.replaceRecords({ prefix, name: ALL_SERVICES }, []);
    for (const id of ids) this.register(id);
  }

  put(
    prefix: string,
    id: string,
    {
      name = 'web',
      tags = [],
      zone,
      weight,
      port = derivePort(id),
      lease = id,
      state,
      isReset,
      routes,
    }: InstanceOptions = {},
  ) {
    const value =
      prefix === '/catalog/'
        ? JSON.stringify({ ip: '10.0.0.1', port, tags, attrs: { zone }, state, weight, routes })
        : `10.0.0.1:${port}`;
    const revision = ++this.revision;
    const record = parseRegistration({ prefix, name, id }, { value, lease, created: revision, modified: revision });
    this.state.put(record as StoredRegistration, this.now, isReset);
    return this.wait(0);
  }

  delete(prefix: string, id: string) {
    this.state.delete({ prefix, name: 'web', id });
    return this.wait(0);
  }

  mark(id: string, { lease = id, fixedMs, writtenMs = this.now }: InstanceOptions = {}) {
    const leases = Object.fromEntries(LAYOUTS.map((prefix) => [prefix, lease]));
    return this.setRecord(id, serializeMarker({ leases, fixedMs, writer: id, writtenMs }));
  }

  setRecord(id: string, value: string | undefined) {
    this.state.setRecord(MARKERS_PREFIX, `${MARKERS_PREFIX}web/${id}`, value);
    return this.wait(0);
  }

  registerUnmarked(id: string, details?: InstanceOptions) {
    for (const prefix of LAYOUTS) this.put(prefix, id, details);
    return this;
  }

  register(id: string, details?: InstanceOptions) {
    return this.registerUnmarked(id, details).mark(id, details);
  }

  expire(ids: string) {
    for (const id of ids) for (const prefix of LAYOUTS) this.state.delete({ prefix, name: 'web', id });
    return this.wait(0);
  }

  remove(ids: string) {
    for (const id of ids) this.setRecord(id, undefined).expire(id);
    return this;
  }

  rebuild(ids: string) {
    this.lostMarkers = this.state.replaceRecords({ prefix: MARKERS_PREFIX, name: ALL_SERVICES }, []);
    return this.wait(0).expire(ids);
  }

  probe(ids: string, result: 'open' | 'refused' | 'timeout') {
    for (const list of this.state.listsWithHolds) {
      for (const held of list.held) if (ids.includes(held.instance.id)) this.state.recordProbe(list, held, result);
    }
    return this.wait(0);
  }

  wait(ms: number) {
    this.now += ms;
    this.state.settle(this.now);
    if (this.state.getLists().length < 10) expectCurrentSerialization(this.state);
    return this;
  }

  list(tag?: string) {
    return formatIds(
      this.state.getLists('web').flatMap((list) => list.select(({ tags }) => !tag || tags.includes(tag))),
    );
  }

  zone(name: string) {
    return formatIds(this.state.getLists('web').flatMap((list) => list.select(({ attrs }) => attrs.zone === name)));
  }

  listGuarded() {
    return formatIds(this.state.getLists('web').flatMap((list) => list.selectGuarded()));
  }
}

describe('expired instances', () => {
  it('are removed if at most half of the instances expire', () => {
    expect(new Reader('abcd').expire('a').wait(1_000).expire('b').list()).toBe('c d');
  });

  it('are held if more than half expire within a minute, but those already removed must pass a probe first', () => {
    const reader = new Reader('abcd').expire('ab').wait(59_000).expire('c');
    expect([reader.list(), reader.probe('ab', 'open').list()]).toEqual(['c* d', 'a* b* c* d']);
    expect(new Reader('abcd').expire('ab').wait(60_000).expire('c').list()).toBe('d');
  });

  it('are displaced in order of expiry', () => {
    const reader = new Reader('abcd').expire('ab').wait(30_000).expire('c').probe('ab', 'open');
    expect(reader.register('x').list()).toBe('a* c* d x');
  });

  it('need no probe if they expired just before a majority was reached', () => {
    expect(new Reader('abcd').expire('ab').wait(20).expire('c').list()).toBe('a* b* c* d');
  });

  it('are held for a day if the last instance expires', () => {
    const reader = new Reader('a').expire('a');
    expect([reader.wait(HOLD_MS_MAX - 1).list(), reader.wait(1).list()]).toEqual(['a*', '']);
    expect(reader.state.getLists()).toEqual([]);
  });

  it('are held if an unmarked instance was the last to expire', () => {
    const reader = new Reader('a').registerUnmarked('z').expire('a').wait(1_000).expire('z');
    expect(reader.probe('a', 'open').list()).toBe('a*');
  });

  it('stay held while the others return one by one', () => {
    const reader = new Reader('abc').expire('abc').wait(3_600_000);
    expect(reader.register('a', { lease: 'x' }).register('b', { lease: 'y' }).list()).toBe('a b c*');
  });

  it('are hidden by a probe timeout and released by a refused connection', () => {
    const reader = new Reader('ab').expire('ab').probe('a', 'timeout').probe('b', 'refused');
    expect([reader.list(), reader.probe('ab', 'open').list()]).toEqual(['', 'a*']);
  });

  it.each([
    ['has no marker', (reader: Reader) => reader.registerUnmarked('u')],
    ['has hold=false', (reader: Reader) => reader.register('u', { fixedMs: 0 })],
  ])('are not displaced when an instance that expired with them returns and %s', (_, register) => {
    const listAfter = ([first, second]: string, gapMs: number) =>
      register(
        register(new Reader('a')).wait(1).expire(first!).wait(gapMs).expire(second!).probe('a', 'open').wait(90_000),
      ).list();
    for (const order of ['ua', 'au']) expect(listAfter(order, 4_000)).toContain('a*');
    expect(listAfter('ua', 30_000)).toBe('u');
  });

  it('fill a list only up to its previous size, and do not return once replaced', () => {
    const reader = new Reader('ab').expire('ab');
    expect([reader.register('x').list(), reader.register('y').list(), reader.remove('xy').list()]).toEqual([
      'a* x',
      'x y',
      '',
    ]);
  });

  it('are counted separately for each tag', () => {
    const reader = new Reader()
      .register('a', { tags: ['blue', 'prod'] })
      .expire('a')
      .register('x', { tags: ['green', 'prod'] });
    expect([reader.list(), reader.list('blue'), reader.list('prod')]).toEqual(['x', 'a*', 'x']);
  });

  it("stay in their zone's list until that zone is full, regardless of growth in other zones", () => {
    const [east, west] = [{ zone: 'east' }, { zone: 'west' }];
    const reader = new Reader().register('a', east).register('b', east).register('c', west).expire('ab');
    reader.register('d', west).register('e', west);
    expect([reader.list(), reader.zone('east'), reader.zone('west')]).toEqual(['c d e', 'a* b*', 'c d e']);
    expect(reader.register('x', east).zone('east')).toBe('a* x');
    expect(reader.register('y', east).remove('xy').zone('east')).toBe('');
  });

  it('stay in the unfiltered list when they are replaced only within their own zone', () => {
    const reader = new Reader().register('a', { zone: 'east' }).register('b', { zone: 'west' }).expire('ab');
    reader.probe('b', 'refused').register('x', { zone: 'east' });
    expect([reader.list(), reader.zone('east')]).toEqual(['a* x', 'x']);
  });

  it("leave the unfiltered list and their tag's list when an instance in another zone takes over the tag", () => {
    const reader = new Reader()
      .register('a', { tags: ['primary'], zone: 'east' })
      .register('b', { tags: ['replica'], zone: 'west' })
      .expire('ab')
      .register('b', { tags: ['primary'], zone: 'west', lease: 'x' });
    expect([reader.list(), reader.list('primary')]).toEqual(['b', 'b']);
  });

  it('are not displaced by instances with weight 0, which would leave nothing to send traffic to', () => {
    const reader = new Reader('ab').expire('ab').register('x', { weight: 0 }).register('y', { weight: 0 });
    expect([reader.list(), reader.register('z').list()]).toEqual(['a* b* x y', 'a* x y z']);
  });

  it('count toward the size of a list even with weight 0', () => {
    const reader = new Reader('a').register('b', { weight: 0 }).expire('ab');
    expect([reader.list(), reader.register('x', { weight: 0 }).list()]).toEqual(['a* b*', 'a* x']);
  });

  it('are reported only while a list has room for them', () => {
    const report = (reader: Reader) =>
      formatIds(reader.state.listsWithHolds.flatMap((list) => list.selectVisibleHeld().map(({ view }) => view)));
    expect(report(new Reader('abc').expire('abc').register('x'))).toBe('a* b*');
    expect(
      report(
        new Reader()
          .register('a', { tags: ['blue'] })
          .expire('a')
          .register('x'),
      ),
    ).toBe('a*');
  });

  it('leave every list when another instance takes over their tag', () => {
    const reader = new Reader()
      .register('a', { tags: ['primary'] })
      .register('b', { tags: ['replica'] })
      .expire('ab');
    reader.register('b', { tags: ['primary'], lease: 'x' });
    expect([reader.list(), reader.list('primary')]).toEqual(['b', 'b']);
  });

  it('are released when drained, when their marker is deleted, or when their address is reused', () => {
    const reader = new Reader('abcd').expire('abcd').setRecord('a', undefined);
    reader.state.setRecord(OVERRIDES_PREFIX, `${OVERRIDES_PREFIX}web/b`, '{"state":"draining"}');
    expect(reader.put('/services/', 'x', { name: 'db', port: derivePort('c') }).list()).toBe('d*');
  });

  describe('whose address is also registered under another ID', () => {
    const port = derivePort('a');
    const registerBoth = (a?: InstanceOptions) => new Reader().register('a', a).register('b', { port }).wait(600_000);
    const drain = (reader: Reader) =>
      reader.setRecord('b', undefined).put('/catalog/', 'b', { port, state: 'draining' }).delete('/services/', 'b');

    it('do not undo the drain or removal of that instance', () => {
      expect(drain(registerBoth().expire('a')).probe('a', 'open').listGuarded()).toBe('');
      expect(drain(registerBoth()).expire('a').probe('a', 'open').listGuarded()).toBe('');
      expect(registerBoth().expire('a').remove('b').probe('a', 'open').listGuarded()).toBe('');
    });

    it('leave the address listed if both expire', () => {
      expect(registerBoth().expire('a').wait(1_000).expire('b').list()).toBe('b*');
      expect(registerBoth().expire('ab').list()).toBe('a* b*');
    });

    it('are held if the other instance lacks their tags, cannot be held, or is a leftover', () => {
      expect(
        registerBoth({ tags: ['blue'] })
          .expire('a')
          .list('blue'),
      ).toBe('a*');
      const unmarked = new Reader('a').registerUnmarked('b', { port }).wait(600_000);
      expect(unmarked.expire('a').expire('b').list()).toBe('a*');
      const failing = { port, state: 'failing' };
      expect(
        new Reader('a')
          .put('/catalog/', 'b', { ...failing, isReset: true })
          .expire('a')
          .listGuarded(),
      ).toBe('a*');
      expect(new Reader().put('/catalog/', 'b', failing).register('a').expire('a').listGuarded()).toBe('a*');
    });
  });

  it('honor the `hold` attribute', () => {
    expect(
      ['true', 'false', 'flase', '90s', '5m', '1h30m', '1d', '1.5ms'].map((hold) => readHoldAttribute({ hold })),
    ).toEqual([undefined, 0, 0, 90_000, 300_000, 5_400_000, 86_400_000, 2]);
    const reader = new Reader().register('a', { fixedMs: 0 }).register('b', { fixedMs: 5_000 }).expire('ab');
    expect([reader.listGuarded(), reader.wait(5_000).listGuarded()]).toEqual(['b*', '']);
  });

  it('are not held by a reader that cannot read the markers', () => {
    const reader = new Reader('a');
    reader.state.records.deny({ prefix: MARKERS_PREFIX, name: ALL_SERVICES });
    expect(reader.expire('a').list()).toBe('');
  });
});

describe('a minority of expired instances', () => {
  const createTaggedReader = () => new Reader('cd').register('a', { tags: ['blue'] }).register('b', { tags: ['blue'] });

  it('is held only for a tag in which it is the majority', () => {
    const reader = createTaggedReader().expire('a');
    expect(reader.list('blue')).toBe('b');
    expect(reader.wait(5_000).expire('b').list('blue')).toBe('b*');
    expect([reader.probe('ab', 'open').wait(3_600_000).list('blue'), reader.list()]).toEqual(['a* b*', 'c d']);
    expect(reader.probe('a', 'refused').wait(HOLD_MS_MAX).list('blue')).toBe('');
  });

  it('does not count toward a later majority if it is unreachable', () => {
    expect(createTaggedReader().register('e').expire('ab').probe('ab', 'timeout').wait(60_000).expire('c').list()).toBe(
      'd e',
    );
  });

  it('does not return after its tag has been taken over', () => {
    const reader = new Reader('bc').register('a', { tags: ['primary'] }).expire('a');
    expect(reader.list('primary')).toBe('a*');
    expect(reader.register('x', { tags: ['primary'] }).list('primary')).toBe('x');
    expect(reader.remove('x').probe('a', 'open').list('primary')).toBe('');
  });

  it('is held for its tag if an instance that cannot be held is the last of that tag to expire', () => {
    const reader = new Reader('cd').register('a', { tags: ['blue'] }).register('b', { tags: ['blue'], fixedMs: 0 });
    expect(reader.expire('a').wait(2_000).expire('b').probe('a', 'open').list('blue')).toBe('a*');
  });

  it('still counts toward a majority within a minute if it was held in reserve until a peer returned', () => {
    const reader = new Reader('cd');
    for (const id of 'abe') reader.register(id, { zone: 'x' });
    expect(reader.expire('ab').wait(1).register('b', { zone: 'x' }).zone('x')).toBe('b e');
    expect(reader.wait(2_000).expire('cd').probe('a', 'open').list()).toBe('a* b c* d* e');
  });

  it('still counts toward a majority within a minute if it was held in reserve until a peer was released', () => {
    const reader = new Reader('cd');
    for (const id of 'abe') reader.register(id, { zone: 'x' });
    expect(reader.expire('ab').zone('x')).toBe('a* b* e');
    expect(reader.wait(1).probe('b', 'refused').zone('x')).toBe('e');
    expect(reader.wait(2_000).expire('cd').probe('a', 'open').list()).toBe('a* c* d* e');
  });

  it('is held if the others have weight 0', () => {
    expect(new Reader('a').register('b', { weight: 0 }).expire('a').list()).toBe('a* b');
  });

  it('returns after a probe if the others are removed within a minute', () => {
    const reader = new Reader('ab').expire('a').wait(7_000).remove('b');
    expect([reader.list(), reader.probe('a', 'open').wait(3_600_000).list()]).toEqual(['', 'a*']);
    expect(reader.register('x').remove('x').list()).toBe('');
  });
});

describe('an instance that did not expire under its marker', () => {
  it('is removed immediately if it was deregistered, even if it is the last instance', () => {
    expect(new Reader('abc').remove('abc').listGuarded()).toBe('');
  });

  it('is not guarded if its marker was created and deleted before its own events arrived', () => {
    expect(new Reader().mark('a').setRecord('a', undefined).registerUnmarked('a').expire('a').listGuarded()).toBe('');
  });

  it('does not inherit the marker of an earlier registration', () => {
    expect(new Reader('a').registerUnmarked('a', { lease: 'x' }).expire('a').list()).toBe('');
  });

  it('is not held if it was unhealthy', () => {
    expect(new Reader('a').put('/catalog/', 'a', { state: 'failing' }).expire('a').listGuarded()).toBe('');
  });
});

describe('the guard for unmarked instances', () => {
  const createUnmarkedReader = (ids: string) =>
    [...ids].reduce((reader, id) => reader.registerUnmarked(id), new Reader());

  it('keeps an expired majority until the guard times out or the instances return', () => {
    const reader = createUnmarkedReader('abcd');
    expect(reader.expire('ab').listGuarded()).toBe('c d');
    expect([reader.wait(30_000).expire('c').listGuarded(), reader.list()]).toEqual(['a* b* c* d', 'd']);
    expect(reader.registerUnmarked('a').listGuarded()).toBe('a d');
    expect(reader.wait(1_000).expire('ad').listGuarded()).toBe('a* b* c* d*');
    expect([reader.wait(29_000).listGuarded(), reader.wait(31_000).listGuarded()]).toEqual(['a* c* d*', '']);
  });

  it('releases one or two instances when a new instance registers', () => {
    const reader = createUnmarkedReader('ab').expire('ab');
    expect([reader.listGuarded(), reader.registerUnmarked('x').listGuarded()]).toEqual(['a* b*', 'x']);
  });
});

describe('after a restore or rebuild', () => {
  it('missing instances are held even though their markers are also missing', () => {
    expect(new Reader('ab').rebuild('ab').list()).toBe('a* b*');
  });

  it('held instances are released by a marker that turns out to be deleted, or by a later `forget`', () => {
    const reader = new Reader('ab').setRecord('', '2026-01-01').rebuild('ab');
    reader.state.retractMarker(reader.lostMarkers[0]!);
    expect([reader.setRecord('', '2026-01-01').list(), reader.setRecord('', '2026-01-02').list()]).toEqual(['b*', '']);
  });

  it('a rewritten marker cannot be retracted as lost', () => {
    const reader = new Reader('a').rebuild('a').mark('a');
    reader.state.retractMarker(reader.lostMarkers[0]!);
    expect(reader.wait(0).list()).toBe('a*');
  });

  it('a `forget` from the backup releases nothing', () => {
    const reader = new Reader().setRecord('', '2026-01-02').setRecord('', undefined).register('a');
    expect(reader.rebuild('a').setRecord('', '2026-01-01').list()).toBe('a*');
  });

  it("a marker counts as deleted only if its writer's record is from the same period", () => {
    const covers = (sinceMs: number, writtenMs: number) =>
      coversMarker({ sinceMs, writtenMs }, { writer: 'a', writtenMs: 50 });
    expect([covers(0, 49), covers(0, 50), covers(0, 90), covers(60, 90)]).toEqual([false, true, true, false]);
  });

  it('a failure restored from the backup counts as an expiry until the hold ends', () => {
    const reader = new Reader('a').delete('/services/', 'a').put('/catalog/', 'a', { state: 'failing', isReset: true });
    const states = () =>
      reader.state
        .getLists('web')[0]!
        .select()
        .map(({ state }) => state);
    expect([reader.list(), states()]).toEqual(['a*', ['up']]);
    expect([reader.probe('a', 'refused').list(), states()]).toEqual(['a', ['failing']]);
  });

  it('a reserve instance that the backup re-registers is still held when it expires', () => {
    const reader = new Reader('bc').register('a', { zone: 'x' }).wait(RESET_WINDOW_MS).expire('a');
    reader.registerUnmarked('a', { zone: 'x', isReset: true }).expire('a');
    expect(reader.zone('x')).toBe('a*');
  });

  it('an older key revision reveals a restore that the mirror missed', () => {
    const reader = Object.assign(new Reader('a').delete('/services/', 'a'), { revision: 0 });
    expect(reader.put('/catalog/', 'a', { state: 'failing' }).list()).toBe('a*');
  });

  it('an older key revision also reveals a restore after the instance has expired', () => {
    const fail = (revision: number) =>
      Object.assign(new Reader('a').expire('a'), { revision }).put('/catalog/', 'a', { state: 'failing' }).list();
    expect([fail(0), fail(100)]).toEqual(['a*', 'a']);
  });

  it('an unknown instance can be held once its marker is newer than all earlier markers', () => {
    const reader = new Reader('a').wait(RESET_WINDOW_MS).remove('a').wait(RESET_WINDOW_MS);
    reader.register('y', { isReset: true, writtenMs: 1 }).register('z', { isReset: true });
    expect(reader.expire('yz').list()).toBe('z*');
  });

  it('instances with old markers do not displace held instances, and are not held when they expire', () => {
    const reader = new Reader('a').rebuild('a').register('z', { isReset: true, writtenMs: 0 });
    expect([reader.list(), reader.wait(15_000).expire('z').list()]).toEqual(['a* z', 'a*']);
  });
});

it('keeps a tagged instance listed through expiry and re-registration, for any interleaving of the three watches', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(2), { minLength: 30, maxLength: 30 }), (order) => {
      const reader = new Reader().register('a', { tags: ['blue'] });
      const details = { tags: ['blue'], lease: 'x' };
      const watches = [
        ...LAYOUTS.map((prefix) => [() => reader.delete(prefix, 'a'), () => reader.put(prefix, 'a', details)]),
        [() => reader.mark('a', details)],
      ];
      for (const index of [...order, 0, 0, 1, 1, 2]) {
        watches[index]!.shift()?.();
        expect(reader.list('blue')).toMatch(/^a\*?$/);
      }
      expect([reader.list('blue'), reader.expire('a').list('blue')]).toEqual(['a', 'a*']);
    }),
    { numRuns: scaleRuns(500) },
  );
});

describe('a saved catalog', () => {
  const restart = (reader: Reader) => {
    const saved = parseSavedCatalog(JSON.parse(JSON.stringify(toSavedCatalog(reader.state, 9, 1))));
    const next = Object.assign(new Reader(), { now: reader.now, revision: reader.revision });
    restoreCatalog(next.state, saved as SavedCatalog, () => true, next.now);
    return next;
  };

  it('hides its holds until the markers are readable', () => {
    const next = restart(new Reader('ab').expire('ab').wait(120_000));
    const range = { prefix: MARKERS_PREFIX, name: ALL_SERVICES } as const;
    next.state.replaceRecords(range, []);
    expect(next.wait(0).list()).toBe('a* b*');
    next.state.suspendHolds(range);
    expect([next.state.settle(next.now).changes.length, next.wait(120_000).list()]).toEqual([2, '']);
    next.state.replaceRecords(range, []);
    expect([next.state.settle(next.now).changes.length, next.list()]).toEqual([2, 'a* b*']);
  });

  it('resumes holds with their age and list size intact', () => {
    const next = restart(new Reader('abc').expire('abc').wait(HOLD_MS_MAX - 10));
    for (const id of 'abc') {
      const leases = { '/services/': id, '/catalog/': id };
      const marker = serializeMarker({ leases, writer: id, writtenMs: 1 });
      next.state.setRecord(MARKERS_PREFIX, `${MARKERS_PREFIX}web/${id}`, marker);
    }
    expect([next.register('x').list(), next.wait(10).list()]).toEqual(['a* b* x', 'x']);
  });

  it.each([
    [{ phase: 'new', isListed: true }, 'undecided'],
    [{ phase: 'removed', isListed: true }, 'removed'],
    [{ phase: 'removed', isListed: false, isReserve: true }, 'recentReserve'],
    [{ phase: 'reserved', isListed: true, isReserve: true }, 'agedReserve'],
    [{ phase: 'held', isListed: false }, 'held'],
  ])('reads and writes %j for state %s', (fields, kind) => {
    const text = JSON.stringify(toSavedCatalog(new Reader('a').expire('a').state, 9, 1));
    const saved = JSON.parse(text, (key, value) => (key === 'absence' ? { sinceMs: 5, ...fields } : value));
    const { state, now } = new Reader();
    restoreCatalog(state, parseSavedCatalog(saved) as SavedCatalog, () => true, now);
    expect(state.getLists('web')[0]!.instances.get('a')!.state.kind).toBe(kind);
    expect(toSavedCatalog(state, 9, 1)).toEqual(saved);
  });

  it('releases instances that were forgotten in the meantime', () => {
    expect(restart(new Reader('ab').expire('ab')).mark('b').list()).toBe('b*');
  });

  it('is rejected or restored without throwing when any one field is corrupted', async () => {
    const text = JSON.stringify(toSavedCatalog(new Reader('abc').expire('ab').state, 9, 1));
    await fc.assert(
      fc.property(fc.nat(150), fc.jsonValue(), (target, replacement) => {
        let index = 0;
        const saved = parseSavedCatalog(JSON.parse(text, (_key, value) => (index++ === target ? replacement : value)));
        const next = new Reader();
        if (!(saved instanceof InvalidRecord)) restoreCatalog(next.state, saved, () => true, next.now);
        expect(next.wait(0).list().length).toBeLessThan(1_000);
      }),
      { numRuns: scaleRuns(500) },
    );
  });
});

it.each([0, 1, 3_000])('writes a catalog of %i services as JSON in bounded chunks', (count) => {
  const reader = new Reader();
  for (let n = 1; n <= count; n++) reader.registerUnmarked('a', { name: `s${n}`, port: n });
  const saved = toSavedCatalog(reader.state, 9, 1);
  const chunks = [...serializeSavedCatalog(streamCatalog(reader.state, () => 9, 1))];
  expect(chunks.join('')).toBe(`${JSON.stringify(saved)}\n`);
  for (const { length } of chunks) expect(length).toBeLessThan(CHUNK_CHARS + 1_000);
});

it('saves a revision that covers the changes made during the save', () => {
  const reader = new Reader();
  for (let n = 1; n <= 3_000; n++) reader.registerUnmarked('a', { name: `s${n}`, port: n });
  let [revision, text] = [0, ''];
  for (const chunk of serializeSavedCatalog(streamCatalog(reader.state, () => revision, 1))) {
    text += chunk;
    revision++;
  }
  expect(revision).toBeGreaterThan(1);
  expect(JSON.parse(text).revision).toBe(revision - 1);
});

it('holds an instance that has only TCP routes without probing it', () => {
  const reader = new Reader().register('a', { routes: ['tcp:3306'] }).register('b', { routes: ['tcp:22', 'b.test'] });
  expect(reader.expire('ab').list()).toBe('a* b*');
  const probed = [...reader.state.listsWithHolds].flatMap((list) =>
    [...list.held].filter((each) => list.needsProbe(each)),
  );
  expect(probed.map(({ instance }) => instance.id)).toEqual(['b']);
});
