import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { SavedRecords } from '../../../confd/render/saved-records.ts';
import { silentLogger } from '../../../lib/log/log.ts';

let stateDir: string;
const open = () => new SavedRecords({ stateDir, isReadOnly: false, log: silentLogger });

beforeEach(async () => {
  stateDir = await mkdtemp(join(tmpdir(), 'roster-saved-records-'));
});
afterEach(() => rm(stateDir, { recursive: true, force: true }));

it('reads the records that it has written since it found the directory empty', async () => {
  const records = open();
  expect(await records.read('time', '/a')).toEqual({});
  records.write('time', '/a', { at: 1 });
  await records.flush();
  expect(await records.read('time', '/a')).toEqual({ at: 1 });
  expect(await records.read('typo', '/a')).toEqual({});
});

it('reads and removes the records of an earlier run', async () => {
  const earlier = open();
  earlier.write('time', '/a', { at: 1 });
  await earlier.flush();
  expect(await readdir(join(stateDir, 'targets'))).toEqual(['6a50dc8584134c7de537c0052ff6d236.time.json']);
  const records = open();
  expect(await records.read('time', '/b')).toEqual({});
  expect(await records.read('time', '/a')).toEqual({ at: 1 });
  records.remove('/a');
  await records.flush();
  expect(await records.read('time', '/a')).toEqual({});
  expect(await readdir(join(stateDir, 'targets'))).toEqual([]);
});
