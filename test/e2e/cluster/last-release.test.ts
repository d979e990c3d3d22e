import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createStateMachine } from '../../../core/apply/create.ts';
import { type Backend, BUCKETS } from '../../../core/mvcc/backend.ts';
import { createDefaultMessage, decode, encode } from '../../../core/wire/binary.ts';
import { PutRequest } from '../../../core/wire/messages.ts';
import { bytes, counter, key, message, repeated, string, sub } from '../../../core/wire/schema.ts';
import { InternalRequest } from '../../../core/wire/stored.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';
import { RELEASED_COMMITS } from '../../support/released-versions.ts';
import { buildVersion, hasCommit, type VersionBuild } from './releases.ts';

/**
 * Verifies the compatibility rules in CONTRIBUTING.md against the actual 0.1.0 code. The rules define what a newer
 * version may store and send while 0.1.0 members are running.
 */
const COMMIT = RELEASED_COMMITS['0.1.0'];

const Extra = message('test.Extra', { text: string(1) });

describe.skipIf(!hasCommit(COMMIT))('a member running 0.1.0', () => {
  let build: VersionBuild;
  // biome-ignore lint/suspicious/noExplicitAny: modules of another release have no types here.
  let old: Record<string, any>;

  beforeAll(async () => {
    build = buildVersion(COMMIT);
    const modules = [
      'core/wire/binary',
      'core/wire/stored',
      'core/apply/create',
      'core/apply/state-rows',
      'core/mvcc/backend',
    ];
    const paths = [...modules, 'server/storage/memory/memory-backend'].map((path) =>
      join(build.folder, 'dist', `${path}.js`),
    );
    old = Object.assign({}, ...(await Promise.all(paths.map((path) => import(pathToFileURL(path).href)))));
  });
  afterAll(() => build?.remove());

  /** Creates a 0.1.0 state machine that contains one key. */
  function start() {
    const backend = new old.MemoryBackend((task: () => void) => task(), new old.MemoryDisk());
    const machine = old.createStateMachine({ backend, clock: { nowMs: () => 0 } });
    const apply = (entry: Uint8Array) =>
      machine.apply(machine.appliedIndex + 1, 1, old.decode(old.InternalRequest, entry));
    apply(
      encode(InternalRequest, { put: { ...createDefaultMessage(PutRequest), key: 'a', value: new Uint8Array([1]) } }),
    );
    const hash = () => {
      let result: object | undefined;
      machine.hashKeys(0, (found: object) => (result = found), 'members');
      while (machine.work());
      return result;
    };
    return { backend, machine, apply, hash };
  }

  it('ignores unknown fields in a log entry', () => {
    const { machine, apply } = start();
    apply(encode(InternalRequest, { cluster_version: { version: '3.7.0', release: '0.2.0' } }));
    expect(machine.membership.clusterVersion).toBe('3.7.0');
  });

  it('halts on an unknown request type', () => {
    const entry = encode(message('test.Entry', { newest: sub(900, () => Extra) }), { newest: { text: 'x' } });
    expect(() => start().apply(entry)).toThrow('an entry holds a request this version knows');
  });

  it('rejects state with an unknown bucket, but accepts new rows in meta', () => {
    const Rows = message('test.Rows', {
      rows: repeated(sub(1, () => message('test.Row', { bucket: counter(1), key: key(2), value: bytes(3) }))),
    });
    const rows = (bucket: number) => encode(Rows, { rows: [{ bucket, key: 'newest', value: new Uint8Array([1]) }] });
    expect(old.decodeRows(rows(old.BUCKETS.length))).toMatchObject({
      message: expect.stringContaining('unknown bucket'),
    });
    expect(old.decodeRows(rows(old.BUCKETS.indexOf('meta')))).toHaveLength(1);
  });

  it('runs on state that contains authors, and preserves them for a later version', () => {
    const createBackend = () => new MemoryBackend((task) => task());
    const machine = createStateMachine({ backend: createBackend(), clock: { nowMs: () => 0 } });
    const entries: Uint8Array[] = [];
    const apply = (request: Partial<InternalRequest>) => {
      entries.push(encode(InternalRequest, request));
      machine.apply(machine.appliedIndex + 1, 1, decode(InternalRequest, entries.at(-1)!));
    };
    apply({ cluster_version: { version: '3.7.0', release: '0.2.0' } });
    for (const [i, name] of ['a', 'a', 'b', 'a'].entries()) {
      const put = { ...createDefaultMessage(PutRequest), key: name, value: new Uint8Array([i]) };
      apply({
        time_ms: 1_700_000_000_000 + i,
        put,
        signature: { name: `writer${i}`, verified: false, reason: 'why', automated: i % 2 === 0 },
      });
    }
    machine.commit(() => {});

    const copy = (from: Pick<Backend, 'scan'>, to: Pick<Backend, 'put'>) => {
      for (const bucket of BUCKETS) {
        from.scan(bucket, '', undefined, (row, value) => {
          to.put(bucket, row, value);
          return true;
        });
      }
    };
    const oldBackend = new old.MemoryBackend((task: () => void) => task(), new old.MemoryDisk());
    copy(machine.backend, oldBackend);
    const member = old.createStateMachine({ backend: oldBackend, clock: { nowMs: () => 0 } });
    for (const _ of member.restore());
    // Replaying the same entries produces the same key-value pairs.
    const replayed = old.createStateMachine({
      backend: new old.MemoryBackend(() => {}, new old.MemoryDisk()),
      clock: { nowMs: () => 0 },
    });
    for (const [i, entry] of entries.entries()) replayed.apply(i + 1, 1, old.decode(old.InternalRequest, entry));
    expect(replayed.store.range('\0', '\0')).toEqual(member.store.range('\0', '\0'));

    const applyOnOld = (request: Partial<InternalRequest>) =>
      member.apply(member.appliedIndex + 1, 1, old.decode(old.InternalRequest, encode(InternalRequest, request)));
    applyOnOld({ put: { ...createDefaultMessage(PutRequest), key: 'c', value: new Uint8Array([9]) } });
    applyOnOld({ compaction: { revision: 6, physical: false } });
    while (member.work());
    member.commit(() => {});

    const backend = createBackend();
    copy(oldBackend, backend);
    const upgraded = createStateMachine({ backend, clock: { nowMs: () => 0 } });
    for (const _ of upgraded.restore());
    while (upgraded.work());
    const names = [2, 3, 4, 5, 6].map((revision) => upgraded.store.authors.find(revision)?.name);
    expect(names).toEqual([undefined, undefined, 'writer2', 'writer3', undefined]);
  });

  it('hashes every byte of a stored key-value pair', () => {
    const { backend, hash } = start();
    const before = hash();
    const stored: [string, Uint8Array][] = [];
    backend.scan('key', '', undefined, (row: string, value: Uint8Array) => stored.push([row, value]));
    const extra = encode(message('test.Pair', { author: string(900) }), { author: 'x' });
    for (const [row, value] of stored) backend.put('key', row, Buffer.concat([value, extra]));
    expect(hash()).not.toEqual(before);
    for (const [row, value] of stored) backend.put('key', row, value);
    expect(hash()).toEqual(before);
  });
});
