import { chmodSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DEFAULT_PROXY_SETTINGS, type ProxyName } from '../../../confd/proxies/common/settings.ts';
import { chooseCountsFile } from '../../../confd/proxies/counts-file.ts';

const choose = (name: ProxyName, path: string, isPreview = false) =>
  chooseCountsFile({ ...DEFAULT_PROXY_SETTINGS, name }, path, isPreview);

function createDirectory(mode: number): string {
  const directory = mkdtempSync(join(tmpdir(), 'roster-counts-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  chmodSync(directory, mode);
  return directory;
}

it.for(['nginx', 'caddy'] as const)('leaves %s without a counts file that is unusable or unsafe', (name) => {
  const missing = join(createDirectory(0o755), 'missing/counts');
  expect(choose(name, missing)).toEqual({ path: '', problem: expect.stringContaining('ENOENT') });
  const shared = join(createDirectory(0o1777), 'counts');
  expect(choose(name, shared)).toEqual({ path: '', problem: expect.stringContaining('every user can write') });
  expect(choose(name, '')).toEqual({ path: '' });
});

it("creates Caddy's file, except in a preview", () => {
  const path = join(createDirectory(0o755), 'counts');
  expect([choose('caddy', path, true), existsSync(path)]).toEqual([{ path }, false]);
  expect([choose('caddy', path), existsSync(path)]).toEqual([{ path }, true]);
});
