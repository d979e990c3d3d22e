import { linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { replaceFile, replaceStateFile } from '../../../lib/files/replace-file.ts';
import { saveOrigin } from '../../../registrator/agent/state/origin.ts';

let directory: string;
let path: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'replace-file-'));
  path = join(directory, 'state');
});
afterEach(() => rmSync(directory, { recursive: true }));

it('creates a private state directory and file', async () => {
  await replaceStateFile(join(path, 'file'), 'new');
  expect([path, join(path, 'file')].map((entry) => statSync(entry).mode & 0o777)).toEqual([0o700, 0o600]);
});

it('reuses a temporary state file left behind by a crash', async () => {
  writeFileSync(`${path}.part`, 'a longer, incomplete text');
  await replaceStateFile(path, 'new');
  expect([readdirSync(directory), readFileSync(path, 'utf8')]).toEqual([['state'], 'new']);
});

it('removes the temporary state file after a failure', async () => {
  mkdirSync(path);
  await expect(replaceStateFile(path, 'new')).rejects.toThrow('EISDIR');
  expect(readdirSync(directory)).toEqual(['state']);
});

it('keeps the old content if the new file cannot be prepared', async () => {
  writeFileSync(path, 'old');
  await expect(replaceFile(path, 'new', { prepare: () => Promise.reject(new Error('no')) })).rejects.toThrow('no');
  expect([readdirSync(directory), readFileSync(path, 'utf8')]).toEqual([['state'], 'old']);
});

it("never overwrites a state directory's origin file in place", () => {
  saveOrigin(directory, { host: 'old', machineId: '1' });
  linkSync(join(directory, 'node-origin'), path);
  saveOrigin(directory, { host: 'new', machineId: '1' });
  const hosts = ['state', 'node-origin'].map((name) => JSON.parse(readFileSync(join(directory, name), 'utf8')).host);
  expect(hosts).toEqual(['old', 'new']);
});
