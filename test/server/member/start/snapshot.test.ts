import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pino from 'pino';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { encode } from '../../../../core/wire/binary.ts';
import { KeyValue } from '../../../../core/wire/messages.ts';
import type { HardState, LogEntry } from '../../../../core/wire/stored.ts';
import type { Bootstrap } from '../../../../server/member/start/bootstrap.ts';
import { openStorage } from '../../../../server/member/start/open-storage.ts';
import type { Storage } from '../../../../server/member/start/storage.ts';
import { Harness } from '../../../core/apply/harness.ts';

/** Installs a snapshot in the server's storage, restarts it and checks the result. */

const identity = { clusterId: 7n, memberId: 2n };
const joiningBootstrap: Bootstrap = { identity, members: [], voters: [] };

let directory: string;
let lines: string[];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-snapshot-'));
  lines = [];
});
afterEach(() => rmSync(directory, { recursive: true }));

function open(): Promise<Storage> {
  return openStorage({
    dataDir: directory,
    bootstrap: () => Promise.resolve(joiningBootstrap),
    founders: () => joiningBootstrap,
    forceNewCluster: false,
    limits: { stagedCommitBytes: 20_000 },
    clock: { nowMs: () => 0 },
    log: pino({}, { write: (line: string) => void lines.push(line) }),
  });
}

function fromCallback(begin: (done: (error?: Error) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    begin((error) => (error === undefined ? resolve() : reject(error)));
  });
}

/** Builds the state of the member that sends the snapshot. */
function createLeader(): Harness {
  const h = new Harness();
  const member = { ID: 2n, name: 'two', peerURLs: ['http://two:2380'], clientURLs: [], isLearner: false };
  const conf = { voters: [2n], learners: [], voters_outgoing: [], learners_next: [], auto_leave: false };
  h.machine.bootstrap([member], conf);
  h.grant(1n);
  for (let i = 0; i < 500; i++) h.put(`k${i}`, 'v'.repeat(100), { lease: i % 10 === 0 ? 1n : 0n });
  h.compact(100);
  h.commit();
  return h;
}

async function install(storage: Storage, from: Harness): Promise<void> {
  const { machine } = storage;
  const reader = from.machine.read();
  const writer = machine.receive();
  for (let cursor: string | undefined = ''; cursor !== undefined;) {
    while (writer.congested) await new Promise((resolve) => setImmediate(resolve));
    const piece = reader.read(cursor, 10_000);
    expect(writer.write(piece.rows)).toBeUndefined();
    cursor = piece.next;
  }
  let isInstalled = false;
  const done = fromCallback((finished) => machine.install(writer, reader.point, finished)).then(() => {
    isInstalled = true;
  });
  while (!isInstalled) {
    machine.work();
    await new Promise((resolve) => setImmediate(resolve));
  }
  await done;
  reader.close();
}

/** Returns every key-value pair as hex, because the byte arrays may have different types. */
function dumpKeyValues({ store }: Storage['machine']): string[] {
  const all = store.range('\0', '\0');
  if (typeof all === 'string') throw new Error(all);
  return all.kvs.map((kv) => Buffer.from(encode(KeyValue, kv)).toString('hex'));
}

function expectSameState(storage: Storage, other: Harness): void {
  const { machine } = storage;
  expect({ appliedIndex: machine.appliedIndex, appliedTerm: machine.appliedTerm }).toEqual({
    appliedIndex: other.machine.appliedIndex,
    appliedTerm: other.machine.appliedTerm,
  });
  expect(machine.confState).toEqual(other.machine.confState);
  expect(machine.membership.members).toEqual(other.machine.membership.members);
  expect(dumpKeyValues(machine)).toEqual(dumpKeyValues(other.machine));
  expect({ revision: machine.store.revision, compactRevision: machine.store.compactRevision }).toEqual({
    revision: other.machine.store.revision,
    compactRevision: other.machine.store.compactRevision,
  });
  expect(machine.lessor.timeToLive(1n)!.keys().sort()).toEqual(other.machine.lessor.timeToLive(1n)!.keys().sort());
}

const entry = (index: number, term: number): LogEntry => ({ index, term, type: 0, data: Buffer.from('x') });
const initialHardState: HardState = { term: 1, vote: 9n, commit: 1 };

describe('installing a snapshot', () => {
  it('survives a shutdown before the log is reset', async () => {
    const from = createLeader();
    const first = await open();
    await fromCallback((done) => first.wal.append([entry(1, 1), entry(2, 1)], initialHardState, done));
    await install(first, from);
    expectSameState(first, from);
    await fromCallback((done) => first.wal.close(done));
    await first.close();
    expect(readdirSync(join(directory, 'member')).sort()).toEqual(['db.1', 'db.current', 'wal']);

    const second = await open();
    expectSameState(second, from);
    const { appliedIndex: index } = from.machine;
    expect(lines.join('')).toContain('resuming the log from the last installed snapshot');
    const recovered = { hardState: { term: 1, vote: 9n, commit: index }, prevIndex: index, prevTerm: 1, entries: [] };
    expect(second.recovered).toEqual(recovered);
    expect(second.machine.snapshotMark).toBeUndefined();
    await fromCallback((done) => second.wal.append([entry(index + 1, 1)], undefined, done));
    await fromCallback((done) => second.wal.close(done));
    await second.close();

    // The snapshot mark is still in the state, but the log has already been reset and must not be reset again.
    lines = [];
    const third = await open();
    expect(third.recovered.entries.map((item) => item.index)).toEqual([index + 1]);
    expect(lines.join('')).not.toContain('resuming the log from');
    await fromCallback((done) => third.machine.commit(done));
    await fromCallback((done) => third.wal.close(done));
    await third.close();
    const fourth = await open();
    expect(fourth.machine.snapshotMark).toBeUndefined();
    expectSameState(fourth, from);
    await fromCallback((done) => fourth.wal.close(done));
    await fourth.close();
  });

  it('survives a shutdown after the log is reset, even if a second snapshot follows', async () => {
    const from = createLeader();
    const first = await open();
    for (let round = 0; round < 2; round++) {
      await install(first, from);
      const { index, term } = first.machine.snapshotMark!;
      await fromCallback((done) => first.wal.reset(index, term, { term: 1, vote: 0n, commit: index }, done));
      first.machine.installed();
      await fromCallback((done) => first.machine.commit(done));
      from.put('again', String(round));
      from.commit();
    }
    await fromCallback((done) => first.wal.close(done));
    await first.close();
    expect(readdirSync(join(directory, 'member')).sort()).toEqual(['db.2', 'db.current', 'wal']);
    const second = await open();
    expect(second.recovered.prevIndex).toBe(from.machine.appliedIndex - 1);
    expect(second.machine.appliedIndex).toBe(from.machine.appliedIndex - 1);
    await fromCallback((done) => second.wal.close(done));
    await second.close();
  });

  it('leaves the old state in place if the member stops before the snapshot is complete', async () => {
    const first = await open();
    await fromCallback((done) => first.wal.append([entry(1, 1)], initialHardState, done));
    const writer = first.machine.receive();
    const reader = createLeader().machine.read();
    expect(writer.write(reader.read('', 30_000).rows)).toBeUndefined();
    await fromCallback((done) => first.wal.close(done));
    await first.close();
    const second = await open();
    expect({
      appliedIndex: second.machine.appliedIndex,
      recoveredEntriesCount: second.recovered.entries.length,
    }).toEqual({ appliedIndex: 0, recoveredEntriesCount: 1 });
    expect(readdirSync(join(directory, 'member')).sort()).toEqual(['db', 'wal']);
    await fromCallback((done) => second.wal.close(done));
    await second.close();
  });
});
