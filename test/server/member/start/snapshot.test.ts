import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pino from 'pino';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { encode } from '../../../../core/wire/binary.ts';
import { KeyValue } from '../../../../core/wire/messages.ts';
import type { Entry, HardState } from '../../../../core/wire/stored.ts';
import type { Bootstrap } from '../../../../server/member/start/bootstrap.ts';
import { openStorage } from '../../../../server/member/start/open-storage.ts';
import type { Storage } from '../../../../server/member/start/storage.ts';
import { Harness } from '../../../core/apply/harness.ts';

/** Installs a snapshot in the server's storage, restarts it and checks the result. */

const identity = { clusterId: 7n, memberId: 2n };
const joining: Bootstrap = { identity, members: [], voters: [] };

let folder: string;
let lines: string[];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roster-snapshot-'));
  lines = [];
});
afterEach(() => rmSync(folder, { recursive: true }));

function open(): Promise<Storage> {
  return openStorage({
    dataDir: folder,
    bootstrap: () => Promise.resolve(joining),
    founders: () => joining,
    forceNewCluster: false,
    limits: { stagedCommitBytes: 20_000 },
    clock: { nowMs: () => 0 },
    log: pino({}, { write: (line: string) => void lines.push(line) }),
  });
}

function called(begin: (done: (error?: Error) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    begin((error) => (error === undefined ? resolve() : reject(error)));
  });
}

/** Builds the state of the member that sends the snapshot. */
function leader(): Harness {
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
  for (let at: string | undefined = ''; at !== undefined; ) {
    while (writer.congested) await new Promise((resolve) => setImmediate(resolve));
    const piece = reader.read(at, 10_000);
    expect(writer.write(piece.rows)).toBeUndefined();
    at = piece.next;
  }
  let inForce = false;
  const done = called((finished) => machine.install(writer, reader.point, finished)).then(() => {
    inForce = true;
  });
  while (!inForce) {
    machine.work();
    await new Promise((resolve) => setImmediate(resolve));
  }
  await done;
  reader.close();
}

/** Returns every key-value pair as hex, because the byte arrays may have different types. */
function pairs({ store }: Storage['machine']): string[] {
  const all = store.range('\0', '\0');
  if (typeof all === 'string') throw new Error(all);
  return all.kvs.map((kv) => Buffer.from(encode(KeyValue, kv)).toString('hex'));
}

function same(storage: Storage, other: Harness): void {
  const { machine } = storage;
  expect({ appliedIndex: machine.appliedIndex, appliedTerm: machine.appliedTerm }).toEqual({
    appliedIndex: other.machine.appliedIndex,
    appliedTerm: other.machine.appliedTerm,
  });
  expect(machine.confState).toEqual(other.machine.confState);
  expect(machine.membership.members).toEqual(other.machine.membership.members);
  expect(pairs(machine)).toEqual(pairs(other.machine));
  expect({ revision: machine.store.revision, compactRevision: machine.store.compactRevision }).toEqual({
    revision: other.machine.store.revision,
    compactRevision: other.machine.store.compactRevision,
  });
  expect(machine.lessor.timeToLive(1n)!.keys().sort()).toEqual(other.machine.lessor.timeToLive(1n)!.keys().sort());
}

const entry = (index: number, term: number): Entry => ({ index, term, type: 0, data: Buffer.from('x') });
const hard: HardState = { term: 1, vote: 9n, commit: 1 };

describe('installing a snapshot', () => {
  it('survives a shutdown before the log is reset', async () => {
    const from = leader();
    const first = await open();
    await called((done) => first.wal.append([entry(1, 1), entry(2, 1)], hard, done));
    await install(first, from);
    same(first, from);
    await called((done) => first.wal.close(done));
    await first.close();
    expect(readdirSync(join(folder, 'member')).sort()).toEqual(['db.1', 'db.current', 'wal']);

    const second = await open();
    same(second, from);
    const { appliedIndex: index } = from.machine;
    expect(lines.join('')).toContain('resuming the log from the last installed snapshot');
    const recovered = { hardState: { term: 1, vote: 9n, commit: index }, prevIndex: index, prevTerm: 1, entries: [] };
    expect(second.recovered).toEqual(recovered);
    expect(second.machine.snapshotMark).toBeUndefined();
    await called((done) => second.wal.append([entry(index + 1, 1)], undefined, done));
    await called((done) => second.wal.close(done));
    await second.close();

    // The snapshot mark is still in the state, but the log has already been reset and must not be reset again.
    lines = [];
    const third = await open();
    expect(third.recovered.entries.map((item) => item.index)).toEqual([index + 1]);
    expect(lines.join('')).not.toContain('resuming the log from');
    await called((done) => third.machine.commit(done));
    await called((done) => third.wal.close(done));
    await third.close();
    const fourth = await open();
    expect(fourth.machine.snapshotMark).toBeUndefined();
    same(fourth, from);
    await called((done) => fourth.wal.close(done));
    await fourth.close();
  });

  it('survives a shutdown after the log is reset, even if a second snapshot follows', async () => {
    const from = leader();
    const first = await open();
    for (let round = 0; round < 2; round++) {
      await install(first, from);
      const { index, term } = first.machine.snapshotMark!;
      await called((done) => first.wal.reset(index, term, { term: 1, vote: 0n, commit: index }, done));
      first.machine.installed();
      await called((done) => first.machine.commit(done));
      from.put('again', String(round));
      from.commit();
    }
    await called((done) => first.wal.close(done));
    await first.close();
    expect(readdirSync(join(folder, 'member')).sort()).toEqual(['db.2', 'db.current', 'wal']);
    const second = await open();
    expect(second.recovered.prevIndex).toBe(from.machine.appliedIndex - 1);
    expect(second.machine.appliedIndex).toBe(from.machine.appliedIndex - 1);
    await called((done) => second.wal.close(done));
    await second.close();
  });

  it('leaves the old state in place if the member stops before the snapshot is complete', async () => {
    const first = await open();
    await called((done) => first.wal.append([entry(1, 1)], hard, done));
    const writer = first.machine.receive();
    const reader = leader().machine.read();
    expect(writer.write(reader.read('', 30_000).rows)).toBeUndefined();
    await called((done) => first.wal.close(done));
    await first.close();
    const second = await open();
    expect({
      appliedIndex: second.machine.appliedIndex,
      recoveredEntriesCount: second.recovered.entries.length,
    }).toEqual({ appliedIndex: 0, recoveredEntriesCount: 1 });
    expect(readdirSync(join(folder, 'member')).sort()).toEqual(['db', 'wal']);
    await called((done) => second.wal.close(done));
    await second.close();
  });
});
