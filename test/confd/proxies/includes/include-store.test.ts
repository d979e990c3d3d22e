import { mkdirSync, mkdtempSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { INCLUDE_BYTES_MAX, INCLUDE_FILES_MAX } from '../../../../confd/proxies/includes/include-files.ts';
import { IncludeStore, RECHECK_MS } from '../../../../confd/proxies/includes/include-store.ts';
import { silentLogger } from '../../../../lib/log/log.ts';

/** The model proxy rejects `bad`, and `use` without `define`. */
function createFixture() {
  const root = mkdtempSync(join(tmpdir(), 'roster-includes-'));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const directory = join(root, 'routes.d');
  mkdirSync(directory);
  const proxy = { checks: 0, rejected: 'bad', isBroken: false };
  const check = async (texts: ReadonlyMap<string, string>) => {
    proxy.checks++;
    const all = [...texts.values()];
    if (proxy.isBroken) return 'the main file is broken';
    if (all.includes(proxy.rejected)) return 'unknown directive';
    return all.includes('use') && !all.includes('define') ? 'unknown zone' : undefined;
  };
  const open = () => new IncludeStore(directory, { check, statePath: join(root, 'state.json'), log: silentLogger });
  const write = (files: Record<string, string | Buffer>) => {
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(directory, name), text);
      utimesSync(join(directory, name), 1, 1);
    }
  };
  return { directory, proxy, open, write };
}

async function refresh(store: IncludeStore) {
  const { texts, blocked } = await store.refresh();
  return { ...Object.fromEntries(texts), ...Object.fromEntries([...blocked].map((name) => [name, 503])) };
}

it('keeps the last good version, also after a restart, and blocks an include without one', async () => {
  const { open, write } = createFixture();
  const store = open();
  write({ 'a.test.conf': 'one' });
  expect(await refresh(store)).toEqual({ 'a.test': 'one' });
  write({ 'a.test.conf': 'bad', 'b.test.conf': 'bad', 'c.test.conf': 'good' });
  const expected = { 'a.test': 'one', 'b.test': 503, 'c.test': 'good' };
  expect([await refresh(store), await refresh(open())]).toEqual([expected, expected]);
  expect(store.problems).toEqual([
    expect.stringMatching(/a\.test\.conf: unknown directive; still using its last good version$/),
    expect.stringMatching(/b\.test\.conf: unknown directive; its hosts answer 503$/),
  ]);
  write({ 'a.test.conf': 'two', 'b.test.conf': '' });
  expect([await refresh(store), store.problems]).toEqual([{ 'a.test': 'two', 'b.test': '', 'c.test': 'good' }, []]);
});

it('admits files that depend on each other next to a broken one, and keeps a removed file that another needs', async () => {
  const { directory, open, write } = createFixture();
  const store = open();
  write({ 'a.test.conf': 'use', 'b.test.conf': 'bad', 'global.conf': 'define' });
  expect(await refresh(store)).toEqual({ 'a.test': 'use', 'b.test': 503, global: 'define' });
  for (const name of ['global.conf', 'b.test.conf']) rmSync(join(directory, name));
  expect(await refresh(store)).toEqual({ 'a.test': 'use', global: 'define' });
  expect(store.problems).toEqual([expect.stringContaining('global.conf: cannot be removed: unknown zone')]);
  rmSync(join(directory, 'a.test.conf'));
  expect([await refresh(store), store.problems]).toEqual([{}, []]);
});

it('finds one broken file among many in few checks, and checks nothing while nothing changes', async () => {
  const { open, write, proxy } = createFixture();
  const store = open();
  write(Object.fromEntries(Array.from({ length: 128 }, (_, at) => [`h${at}.conf`, at === 77 ? 'bad' : 'good'])));
  const includes = await store.refresh();
  expect([includes.texts.size, [...includes.blocked], proxy.checks]).toEqual([127, ['h77'], 16]);
  expect(await store.refresh()).toBe(includes);
  expect(proxy.checks).toBe(16);
});

it('checks a rejected file again later', async () => {
  const { open, write, proxy } = createFixture();
  const store = open();
  write({ 'a.test.conf': 'bad' });
  expect(await refresh(store)).toEqual({ 'a.test': 503 });
  proxy.rejected = 'nothing';
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + RECHECK_MS + 1);
  onTestFinished(() => clock.mockRestore());
  expect(await refresh(store)).toEqual({ 'a.test': 'bad' });
});

it('blames no file while the check also fails without it', async () => {
  const { open, write, proxy } = createFixture();
  const store = open();
  write({ 'a.test.conf': 'good' });
  proxy.isBroken = true;
  await expect(store.refresh()).rejects.toThrow('the main file is broken');
  proxy.isBroken = false;
  expect(await refresh(store)).toEqual({ 'a.test': 'good' });
});

it('reads files as editors save them, and blocks those that it cannot read', async () => {
  const { directory, open, write } = createFixture();
  const store = open();
  write({
    'Bom.Test.conf': '\ufeffa\r\nb\r\n',
    '*.utf16.conf': Buffer.from('\ufeffa\r\nb', 'utf16le'),
    'latin.conf': Buffer.from('caf\xe9', 'latin1'),
    'large.conf': '#'.repeat(INCLUDE_BYTES_MAX + 1),
    'twice.conf': 'a',
    'TWICE.conf': 'b',
    'shop.test': 'no extension',
    '.a.conf.swp': 'bad',
    'a.conf~': 'bad',
  });
  symlinkSync('missing', join(directory, 'dangling.conf'));
  const blocked = { latin: 503, large: 503, twice: 503, dangling: 503 };
  expect(await refresh(store)).toEqual({ 'bom.test': 'a\nb', '*.utf16': 'a\nb', ...blocked });
  expect(store.problems.at(-1)).toMatch(/shop\.test is ignored; name it/);
  expect(store.problems).toHaveLength(5);
});

it('rejects more files than the limit, instead of skipping some', async () => {
  const { open, write } = createFixture();
  write(Object.fromEntries(Array.from({ length: INCLUDE_FILES_MAX + 1 }, (_, at) => [`h${at}.conf`, ''])));
  await expect(open().refresh()).rejects.toThrow('limited to 1000 files');
});

it('blocks a version in use that no longer passes, after a failed update or a restart', async () => {
  const { open, write, proxy } = createFixture();
  const store = open();
  write({ 'a.test.conf': 'refers to a file', 'b.test.conf': 'good' });
  const includes = await store.refresh();
  expect(await store.refresh(true)).toBe(includes);
  proxy.rejected = 'refers to a file';
  expect(await store.refresh()).toBe(includes);
  expect(await refresh(open())).toEqual({ 'a.test': 503, 'b.test': 'good' });
  expect([...(await store.refresh(true)).blocked]).toEqual(['a.test']);
});

it('does not take a dangling link or a missing parent for the removal of all files', async () => {
  const { directory, open, write } = createFixture();
  const store = open();
  write({ 'a.test.conf': 'good' });
  await store.refresh();
  rmSync(directory, { recursive: true });
  symlinkSync('missing', directory);
  for (const each of [store, open()]) await expect(each.refresh()).rejects.toThrow('ENOENT');
  rmSync(dirname(directory), { recursive: true });
  await expect(store.refresh()).rejects.toThrow('ENOENT');
  expect(await refresh(open())).toEqual({});
});
