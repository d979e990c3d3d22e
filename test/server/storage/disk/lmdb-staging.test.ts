import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RosterError } from '../../../../core/errors.ts';
import type { Backend } from '../../../../core/mvcc/backend.ts';
import { AssertionError } from '../../../../core/util/assert.ts';
import { DbDirectory } from '../../../../server/storage/disk/db-directory.ts';
import { LmdbStaging } from '../../../../server/storage/disk/lmdb-staging.ts';

let memberDir: string;
let openStagings: LmdbStaging[];
let warnings: Error[];

beforeEach(() => {
  memberDir = fs.mkdtempSync(join(tmpdir(), 'roster-staging-'));
  openStagings = [];
  warnings = [];
});
afterEach(async () => {
  for (const staging of openStagings) await staging.close();
  fs.rmSync(memberDir, { recursive: true });
});

function start(): LmdbStaging {
  const staging = new LmdbStaging({ folder: new DbDirectory(memberDir), warn: (error) => warnings.push(error) });
  openStagings.push(staging);
  return staging;
}

async function stop(staging: LmdbStaging): Promise<void> {
  openStagings.splice(openStagings.indexOf(staging), 1);
  await staging.close();
}

function fromCallback(begin: (done: (error?: Error) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    begin((error) => (error === undefined ? resolve() : reject(error)));
  });
}

async function write(backend: Backend, value: string): Promise<void> {
  backend.put('meta', 'who', Buffer.from(value));
  await fromCallback((done) => backend.commit(done));
}

const readMarker = (backend: Backend) => Buffer.from(backend.get('meta', 'who') ?? []).toString();
const listEntries = () => fs.readdirSync(memberDir).sort();

/** Creates a current and a staged database on disk, both populated and closed. */
async function createStagedDatabases(): Promise<void> {
  const staging = start();
  await write(staging.first, 'old');
  await write(staging.begin(), 'new');
  await stop(staging);
  expect(listEntries()).toEqual(['db', 'db.1']);
}

/** Runs crash recovery, verifies that exactly one database remains, and returns its content. */
async function recoverAndRead(): Promise<string> {
  const staging = start();
  const found = readMarker(staging.first);
  await stop(staging);
  expect(listEntries().filter((name) => name !== 'db.current').length).toBe(1);
  const restarted = start();
  expect(readMarker(restarted.first)).toBe(found);
  await stop(restarted);
  return found;
}

describe('LmdbStaging', () => {
  it('replaces the database permanently and removes the old one', async () => {
    const staging = start();
    await write(staging.first, 'old');
    const fresh = staging.begin();
    expect(readMarker(fresh)).toBe('');
    await write(fresh, 'new');
    await fromCallback((done) => staging.adopt(fresh, done));
    expect({ first: readMarker(staging.first), fresh: readMarker(fresh) }).toEqual({ first: 'old', fresh: 'new' });
    staging.retire(staging.first);
    await write(fresh, 'newer');
    await stop(staging);
    expect(listEntries()).toEqual(['db.1', 'db.current']);
    expect(await recoverAndRead()).toBe('newer');
    expect(warnings).toEqual([]);
  });

  it('switches repeatedly without reusing a directory name', async () => {
    let staging = start();
    let current = staging.first;
    for (let round = 1; round <= 5; round++) {
      staging.discard(staging.begin());
      const next = staging.begin();
      expect(readMarker(next)).toBe('');
      await write(next, `round ${round}`);
      await fromCallback((done) => staging.adopt(next, done));
      staging.retire(current);
      current = next;
      if (round !== 3) continue;
      await stop(staging);
      staging = start();
      current = staging.first;
      expect(readMarker(current)).toBe('round 3');
    }
    await stop(staging);
    expect(await recoverAndRead()).toBe('round 5');
    expect(warnings).toEqual([]);
  });

  it('removes discarded databases and any not adopted before the process exits', async () => {
    const staging = start();
    await write(staging.first, 'old');
    const discarded = staging.begin();
    await write(discarded, 'new');
    staging.discard(discarded);
    expect(() => discarded.get('meta', 'who')).toThrow(AssertionError);
    const late = staging.begin();
    late.put('meta', 'who', Buffer.from('never committed'));
    expect(() => staging.begin()).toThrow('one state is staged at a time');
    await stop(staging);
    expect(await recoverAndRead()).toBe('old');
  });

  it('serves the old database until it is retired', async () => {
    const staging = start();
    await write(staging.first, 'old');
    const view = staging.first.view();
    const next = staging.begin();
    await write(next, 'new');
    await fromCallback((done) => staging.adopt(next, done));
    await write(next, 'newer');
    expect(Buffer.from(view.get('meta', 'who')!).toString()).toBe('old');
    view.close();
    staging.retire(staging.first);
    await stop(staging);
    expect(await recoverAndRead()).toBe('newer');
  });

  it('reports a failed switch and a directory that cannot be removed', async () => {
    const staging = start();
    await write(staging.first, 'old');
    const next = staging.begin();
    fs.mkdirSync(join(memberDir, 'db.current.tmp'));
    await expect(fromCallback((done) => staging.adopt(next, done))).rejects.toThrow(
      /^cannot switch to the database in/,
    );
    fs.rmdirSync(join(memberDir, 'db.current.tmp'));
    fs.rmSync(join(memberDir, 'db.1'), { recursive: true });
    staging.retire(next);
    await stop(staging);
    expect(warnings.map((error) => error.message)).toEqual([expect.stringMatching(/^cannot remove .*db\.1: ENOENT/)]);
    expect(await recoverAndRead()).toBe('old');
  });
});

describe('recovery from a crash', () => {
  it.each<[string, 'old' | 'new', () => void]>([
    ['before the switch', 'old', () => {}],
    ['while writing the new database', 'old', () => fs.truncateSync(join(memberDir, 'db.1', 'data.mdb'), 5000)],
    ['while creating the new directory', 'old', () => fs.rmSync(join(memberDir, 'db.1', 'data.mdb'))],
    ['with an empty temporary pointer file', 'old', () => fs.writeFileSync(join(memberDir, 'db.current.tmp'), '')],
    [
      'with a complete temporary pointer file',
      'old',
      () => fs.writeFileSync(join(memberDir, 'db.current.tmp'), 'db.1\n'),
    ],
    ['right after the switch', 'new', () => fs.writeFileSync(join(memberDir, 'db.current'), 'db.1\n')],
    [
      'while removing the old database',
      'new',
      () => {
        fs.writeFileSync(join(memberDir, 'db.current'), 'db.1\n');
        fs.rmSync(join(memberDir, 'db', 'data.mdb'));
      },
    ],
    [
      'after removing the old database',
      'new',
      () => {
        fs.writeFileSync(join(memberDir, 'db.current'), 'db.1\n');
        fs.rmSync(join(memberDir, 'db'), { recursive: true });
      },
    ],
  ])('%s finds the %s database', async (_when, expected, crash) => {
    await createStagedDatabases();
    crash();
    expect(await recoverAndRead()).toBe(expected);
  });

  it.each<[string, RegExp, () => void]>([
    [
      'the pointer refers to a missing database',
      /db\.2, referenced by .*db\.current, is missing$/,
      () => writePointer('db.2\n'),
    ],
    ['the pointer is corrupt', /db\.current is damaged/, () => writePointer('\0\0\0')],
    ['the pointer is empty', /db\.current is damaged/, () => writePointer('')],
    ['the pointer refers to a path outside the directory', /db\.current is damaged/, () => writePointer('../db.1')],
    [
      'the pointer is missing',
      /\(db\.1\), but the file .* is missing/,
      () => fs.rmSync(join(memberDir, 'db'), { recursive: true }),
    ],
  ])('fails and removes nothing when %s', async (_what, message, corrupt) => {
    await createStagedDatabases();
    corrupt();
    const before = listEntries();
    expect(() => new DbDirectory(memberDir)).toThrow(RosterError);
    expect(() => new DbDirectory(memberDir)).toThrow(message);
    expect(listEntries()).toEqual(before);
  });

  function writePointer(text: string): void {
    fs.writeFileSync(join(memberDir, 'db.current'), text);
  }

  it('ignores directories that are not databases', async () => {
    await createStagedDatabases();
    for (const name of ['db.old', 'db.01', 'database', 'wal']) fs.mkdirSync(join(memberDir, name));
    const staging = start();
    expect(listEntries()).toEqual(['database', 'db', 'db.01', 'db.old', 'wal']);
    await stop(staging);
  });
});
