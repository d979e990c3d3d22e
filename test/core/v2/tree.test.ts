import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RosterError } from '../../../core/errors.ts';
import { EMPTY_BYTES } from '../../../core/util/bytes.ts';
import { V2StoreError } from '../../../core/v2/errors.ts';
import { computeWatchSpans, toV2Events } from '../../../core/v2/events.ts';
import type { V2Node, V2Result } from '../../../core/v2/node.ts';
import { cleanPath, DEPTH_MAX, getParentPath, isNodeKey, parseMarkerKey, toMarkerKey } from '../../../core/v2/paths.ts';
import { V2_STEP_KEYS_MAX } from '../../../core/v2/reader.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { WatchCreateRequest } from '../../../core/wire/messages.ts';
import { V2Action, V2Op, V2Request } from '../../../core/wire/stored.ts';
import { readEnvInteger, scaleRuns } from '../../support/tier.ts';
import { Harness } from '../apply/harness.ts';

/** Tests the v2 tree on an in-memory state machine: reads, TTLs and limits. */

function write(harness: Harness, request: Partial<V2Request>): V2Result | V2StoreError | RosterError {
  const v2 = { ...createDefaultMessage(V2Request), time_ms: harness.clock.ms, ...request };
  return harness.apply({ v2, id: BigInt(harness.machine.appliedIndex + 1000) }) as
    | V2Result
    | V2StoreError
    | RosterError;
}

const set = (harness: Harness, path: string, overrides: Partial<V2Request> = {}) =>
  write(harness, { op: V2Op.values.SET, path, value: Buffer.from('v'), ...overrides });

function read(harness: Harness, path: string, recursive = false): V2Node | V2StoreError {
  const reader = harness.machine.openV2Reader({ path, recursive, sorted: true });
  while (!reader.done) expect(reader.step()).toBeUndefined();
  return reader.node;
}

/** Revokes all expired leases, as a leader does. */
function revokeExpiredLeases(harness: Harness): void {
  for (const ID of harness.machine.expiredLeases(1000)) harness.apply({ lease_revoke: { ID } });
}

/** Maps the path of each visible node to its value, or to undefined for a directory. */
function flattenTree(node: V2Node): Map<string, string | undefined> {
  const all = new Map<string, string | undefined>();
  const visit = (current: V2Node) => {
    all.set(current.path, current.value === undefined ? undefined : Buffer.from(current.value).toString());
    for (const child of current.nodes ?? []) visit(child);
  };
  for (const child of node.nodes ?? []) visit(child);
  return all;
}

/** Reference model: computes the result of {@link flattenTree} directly from the keys. */
function computeExpectedTree(
  keys: readonly string[],
  markers: readonly string[],
  root: string,
): Map<string, string | undefined> {
  const files = new Set(keys.filter(isNodeKey));
  const dirs = new Set<string>(markers);
  for (const key of keys) {
    // Every prefix of the key that ends before a slash and is a valid path is a directory.
    for (let i = key.indexOf('/', 1); i > 0; i = key.indexOf('/', i + 1)) {
      if (isNodeKey(key.slice(0, i))) dirs.add(key.slice(0, i));
    }
  }
  const visible = new Map<string, string | undefined>();
  const isVisible = (path: string): boolean => {
    if (path === root) return true;
    if (path === '/') return false;
    const name = path.slice(path.lastIndexOf('/') + 1);
    const parent = getParentPath(path);
    // The requested node is visible even if one of its ancestors is a file.
    return !name.startsWith('_') && (parent === root || !files.has(parent)) && isVisible(parent);
  };
  for (const dir of dirs) if (dir !== root && !files.has(dir) && isVisible(dir)) visible.set(dir, undefined);
  for (const file of files) if (file !== root && isVisible(file)) visible.set(file, 'v');
  return visible;
}

const name = fc.constantFrom('a', 'b', 'a-b', 'a.b', '_h', '0', '', '.', '..', '\xff', '\xc3\xa4');
const keyArbitrary = fc
  .tuple(
    fc.constantFrom('/', '/', '/', ''),
    fc.array(name, { minLength: 1, maxLength: 4 }),
    fc.constantFrom('', '', '/'),
  )
  .map(([start, names, end]) => `${start}${names.join('/')}${end}`)
  .filter((key) => key !== '');

describe('reading the v2 tree', () => {
  it('matches the tree implied by the keys, both recursively and for a single level', async () => {
    await fc.assert(
      fc.property(fc.array(keyArbitrary, { maxLength: 25 }), fc.array(keyArbitrary, { maxLength: 5 }), (keys, dirs) => {
        const harness = new Harness();
        for (const key of keys) harness.put(key, 'v');
        const markers: string[] = [];
        for (const dir of dirs.filter(isNodeKey)) {
          const result = set(harness, dir, { dir: true, value: EMPTY_BYTES });
          if (result instanceof V2StoreError) continue;
          keys = keys.filter((key) => key !== dir);
          for (let path = dir; path !== '/'; path = getParentPath(path)) markers.push(path);
        }
        for (const root of ['/', '/a', '/a/b', '/_h']) {
          const visible = computeExpectedTree(keys, markers, root);
          const tree = read(harness, root, true);
          const level = read(harness, root);
          if (root !== '/' && keys.includes(root)) expect(tree).toMatchObject({ dir: false });
          else if (tree instanceof V2StoreError) expect([...visible.keys()]).toEqual([]);
          else {
            expect(flattenTree(tree)).toEqual(new Map([...visible].sort(([a], [b]) => (a < b ? -1 : 1))));
            const children = [...visible].filter(([path]) => getParentPath(path) === root);
            expect(flattenTree(level as V2Node)).toEqual(new Map(children));
          }
        }
      }),
      { seed: readEnvInteger('FC_SEED', 2026), numRuns: scaleRuns(300) },
    );
  });

  it('reads at a single revision across several steps, unaffected by compaction', () => {
    const harness = new Harness();
    const count = 4 * V2_STEP_KEYS_MAX;
    const fill = () => {
      for (let i = 0; i < count; i++) set(harness, `/d/${i}`);
      // An updated node needs metadata that is not stored in the key-value pair. Update the node that is read last.
      set(harness, '/d/x/y', { value: Buffer.from('old') });
      write(harness, { op: V2Op.values.UPDATE, path: '/d/x/y', value: Buffer.from('v') });
    };
    fill();
    for (const recursive of [false, true]) {
      const before = read(harness, '/d', recursive);
      const reader = harness.machine.openV2Reader({ path: '/d', recursive, sorted: false });
      let steps = 0;
      for (; !reader.done; steps++) {
        expect(reader.step()).toBeUndefined();
        if (steps > 0) continue;
        for (let i = 0; i < count; i += 2) harness.del(`/d/${i}`);
        write(harness, { op: V2Op.values.DELETE, path: '/d/x', dir: true, recursive: true });
        harness.compact(harness.machine.store.revision);
        for (let i = 0; i < 100; i++) harness.machine.work();
      }
      expect(steps).toBeGreaterThan(2);
      const sortChildren = (node: V2Node | V2StoreError) =>
        (node as V2Node).nodes!.toSorted((a, b) => (a.path < b.path ? -1 : 1));
      expect(sortChildren(reader.node)).toEqual(sortChildren(before));
      expect(flattenTree(reader.node as V2Node).size).toBe(count + (recursive ? 2 : 1));
      fill();
    }
  });

  it('reads one level without scanning deeper levels', () => {
    const harness = new Harness();
    for (let dir = 0; dir < 5; dir++) for (let i = 0; i < 2000; i++) harness.put(`/d/${dir}/${i}`, 'v');
    const reader = harness.machine.openV2Reader({ path: '/d', recursive: false, sorted: false });
    reader.step();
    expect(reader.done).toBe(true);
    expect(flattenTree(reader.node as V2Node).size).toBe(5);
  });

  it('stops at the maximum depth', () => {
    const harness = new Harness();
    const pathAtDepth = (depth: number) => '/a'.repeat(depth);
    harness.put(pathAtDepth(DEPTH_MAX), 'v');
    expect(flattenTree(read(harness, '/', true) as V2Node).get(pathAtDepth(DEPTH_MAX))).toBe('v');
    harness.put(`/b${pathAtDepth(DEPTH_MAX)}`, 'v');
    const visible = flattenTree(read(harness, '/b', true) as V2Node);
    expect([...visible.values()]).toEqual(Array.from({ length: DEPTH_MAX - 1 }, () => undefined));
    harness.put(`/c${pathAtDepth(400_000)}`, 'v');
    expect(flattenTree(read(harness, '/', true) as V2Node).has('/c/a')).toBe(true);
  });
});

describe('a watch on nodes and directory markers', () => {
  it('receives every revision live, from history, and after a snapshot', () => {
    const harness = new Harness();
    const other = new Harness();
    const writeToBoth = (request: Partial<V2Request>) => {
      write(harness, request);
      write(other, request);
    };
    const { nodes, markers } = computeWatchSpans({ path: '/d', recursive: true });
    const received: V2Result[] = [];
    const stream = harness.machine.hub.openStream({
      send: ({ events }) => {
        for (const revision of new Set(events.map(({ kv }) => kv!.mod_revision))) {
          const revisionEvents = events.filter(({ kv }) => kv!.mod_revision === revision);
          received.push(
            ...toV2Events(harness.machine.store, revision, revisionEvents, { path: '/d', recursive: true }),
          );
        }
        return true;
      },
    });
    writeToBoth({ path: '/d/early', value: Buffer.from('v') });
    const request = {
      ...createDefaultMessage(WatchCreateRequest),
      key: nodes.from,
      range_end: nodes.to,
      start_revision: 2,
    };
    stream.create(request, { key: markers.from, rangeEnd: markers.to });
    harness.settle();
    writeToBoth({ path: '/d/dir', dir: true });
    writeToBoth({ path: '/dd', value: Buffer.from('v') });
    const createDirOnOther = (path: string) => write(other, { path, dir: true });
    createDirOnOther('/d/missed');
    other.commit();
    harness.installFrom(other);
    harness.settle();
    write(harness, { path: '/d/late', dir: true });
    expect(received.map(({ node, action }) => [action, node.path])).toEqual(
      ['/d/early', '/d/dir', '/d/missed', '/d/late'].map((path) => [V2Action.values.SET, path]),
    );
    expect(harness.machine.hub.counts.watchers).toBe(1);
    stream.close();
    expect(harness.machine.hub.counts).toEqual({ streams: 0, watchers: 0, unsynced: 0 });
  });
});

describe('paths', () => {
  it("are normalized like Go's path.Clean", () => {
    for (const [input, clean] of [
      ['', '/'],
      ['/', '/'],
      ['//', '/'],
      ['/a/', '/a'],
      ['a', '/a'],
      ['/a//b/./c/../d', '/a/b/d'],
      ['/../../a', '/a'],
      ['/a/..', '/'],
      ['/a.b/..c/...', '/a.b/..c/...'],
    ]) {
      expect(cleanPath(input!)).toBe(clean);
    }
  });

  it('round-trip through a marker key', () => {
    for (const path of ['/', '/a', '/a/b', '/a-b']) expect(parseMarkerKey(toMarkerKey(path))).toBe(path);
    expect(parseMarkerKey('/a')).toBeUndefined();
    expect(parseMarkerKey('\0roster/v2/file/a')).toBeUndefined();
  });
});

describe('node TTL', () => {
  it('uses a dedicated lease that is revoked once it is no longer needed', () => {
    const harness = new Harness();
    harness.machine.setLeader(true);
    const countLeases = () => harness.machine.lessor.size;
    set(harness, '/a', { has_ttl: true, ttl: 10 });
    expect(countLeases()).toBe(1);
    set(harness, '/a', { has_ttl: true, ttl: 20 });
    write(harness, { op: V2Op.values.UPDATE, path: '/a', has_ttl: true, ttl: 20, refresh: true });
    expect(countLeases()).toBe(1);
    set(harness, '/a');
    expect(countLeases()).toBe(0);
    set(harness, '/d', { dir: true, has_ttl: true, ttl: 10 });
    set(harness, '/d/x', { has_ttl: true, ttl: 10 });
    set(harness, '/d/y', { dir: true, has_ttl: true, ttl: 10 });
    expect(countLeases()).toBe(3);
    write(harness, { op: V2Op.values.DELETE, path: '/d', recursive: true, dir: true });
    expect(countLeases()).toBe(0);
  });

  it('is not raised to the v3 lease minimum, and expires immediately if 0', () => {
    const harness = new Harness({ minTtlSeconds: 5 });
    harness.machine.setLeader(true);
    set(harness, '/a', { has_ttl: true, ttl: 0 });
    set(harness, '/b', { has_ttl: true, ttl: 1 });
    revokeExpiredLeases(harness);
    expect(read(harness, '/a')).toBeInstanceOf(V2StoreError);
    harness.clock.ms += 999;
    revokeExpiredLeases(harness);
    expect(read(harness, '/b')).not.toBeInstanceOf(V2StoreError);
    harness.clock.ms += 1;
    revokeExpiredLeases(harness);
    expect(read(harness, '/b')).toBeInstanceOf(V2StoreError);
    expect(harness.machine.v2Counts.expired).toBe(2);
  });

  it('removes a directory with its subtree in one revision', () => {
    const harness = new Harness();
    harness.machine.setLeader(true);
    set(harness, '/d', { dir: true, has_ttl: true, ttl: 10 });
    for (const path of ['/d/a', '/d/b/c']) set(harness, path);
    harness.put('/d/b/v3', 'v');
    harness.put('/dd', 'v');
    const before = harness.machine.store.revision;
    harness.clock.ms += 10_000;
    revokeExpiredLeases(harness);
    expect(harness.machine.store.revision).toBe(before + 1);
    expect([...flattenTree(read(harness, '/', true) as V2Node).keys()]).toEqual(['/dd']);
  });

  it('does not apply to a v3 lease on a directory marker, which deletes only its attached keys', () => {
    const harness = new Harness();
    harness.grant(7n);
    set(harness, '/d', { dir: true });
    set(harness, '/d/x');
    // Keep the marker's value, but attach a lease that the value does not reference.
    harness.put(toMarkerKey('/d'), '', { ignore_value: true, lease: 7n });
    harness.put('/f', 'v', { lease: 7n });
    harness.apply({ lease_revoke: { ID: 7n } });
    expect(flattenTree(read(harness, '/', true) as V2Node)).toEqual(
      new Map([
        ['/d', undefined],
        ['/d/x', 'v'],
      ]),
    );
  });

  it('keeps its lease if a v3 key is attached to it', () => {
    const harness = new Harness();
    set(harness, '/a', { has_ttl: true, ttl: 10 });
    const lease = harness.machine.lessor.getLeaseId('/a');
    harness.put('/v3', 'v', { lease });
    set(harness, '/a');
    expect(harness.machine.lessor.has(lease)).toBe(true);
    harness.apply({ lease_revoke: { ID: lease } });
    expect(read(harness, '/v3')).toBeInstanceOf(V2StoreError);
    expect(read(harness, '/a')).not.toBeInstanceOf(V2StoreError);
  });

  it('cannot exceed the maximum', () => {
    const harness = new Harness();
    expect(set(harness, '/a', { has_ttl: true, ttl: 9_000_000_000 })).not.toBeInstanceOf(RosterError);
    const before = harness.machine.store.revision;
    expect(set(harness, '/b/c', { has_ttl: true, ttl: 9_000_000_001 })).toMatchObject({ code: 'LeaseTTLTooLarge' });
    expect(harness.machine.store.revision).toBe(before);
  });
});

describe('a write', () => {
  it('is rejected while the NOSPACE alarm is active, unless it is a delete', () => {
    const harness = new Harness();
    set(harness, '/a');
    harness.apply({ alarm: { action: 1, memberID: 1n, alarm: 1, automatic: false } });
    expect(set(harness, '/b')).toMatchObject({ code: 'NoSpace' });
    expect(write(harness, { op: V2Op.values.DELETE, path: '/a' })).toMatchObject({ node: { path: '/a' } });
  });

  it('is rejected while the CORRUPT alarm is active', () => {
    const harness = new Harness();
    harness.apply({ alarm: { action: 1, memberID: 1n, alarm: 2, automatic: false } });
    expect(set(harness, '/b')).toMatchObject({ code: 'Corrupt' });
  });

  it('survives a restart with its metadata and TTL', () => {
    const harness = new Harness();
    set(harness, '/d', { dir: true, has_ttl: true, ttl: 10 });
    set(harness, '/d/a');
    write(harness, { op: V2Op.values.UPDATE, path: '/d/a', value: Buffer.from('w') });
    const before = read(harness, '/d', true);
    harness.commit();
    const restarted = harness.reopen();
    expect(read(restarted, '/d', true)).toEqual(before);
    restarted.machine.setLeader(true);
    restarted.clock.ms += 20_000;
    revokeExpiredLeases(restarted);
    expect(read(restarted, '/d')).toBeInstanceOf(V2StoreError);
  });
});
