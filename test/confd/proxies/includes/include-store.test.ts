import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { applyIncludes, findBlocker } from '../../../../confd/proxies/common/sites.ts';
import { HistoryFile } from '../../../../confd/proxies/includes/history-file.ts';
import { INCLUDE_BYTES_MAX, INCLUDE_FILES_MAX } from '../../../../confd/proxies/includes/include-files.ts';
import { type IncludeChecks, IncludeStore, RECHECK_MS } from '../../../../confd/proxies/includes/include-store.ts';
import { listUsedCombinations } from '../../../../confd/proxies/options/used-combinations.ts';
import { toSiteView } from '../../../../confd/routes/site-view.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { collectClaims } from '../../../../model/routes/claims.ts';
import { arrangeSites } from '../../../../model/routes/sites.ts';
import { buildRouteTable } from '../../../../model/routes/table.ts';

/** The model proxy rejects `bad`, `use` without `define`, and a host file that equals a snippet of one of the host's routes. */
function createFixture() {
  const root = mkdtempSync(join(tmpdir(), 'roster-includes-'));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const directory = join(root, 'routes.d');
  mkdirSync(join(directory, 'snippets'), { recursive: true });
  const proxy = { checks: 0, rejected: 'bad', isBroken: false };
  const checks: IncludeChecks = {
    async check(texts) {
      proxy.checks++;
      const all = [...texts.values()];
      if (proxy.isBroken) return 'the main file is broken';
      if (all.includes(proxy.rejected)) return 'unknown directive';
      return all.includes('use') && !all.includes('define') ? 'unknown zone' : undefined;
    },
    async checkUses(texts, history) {
      const isRepeated = listUsedCombinations(texts, history).some(({ host = '', options }) =>
        options.snippets.some((name) => texts.get(`snippets/${name}`) === texts.get(host)),
      );
      return isRepeated ? 'duplicate directive' : undefined;
    },
    listIgnored: async () => [],
  };
  const statePath = join(root, 'state.json');
  const open = (file = new HistoryFile(statePath, () => {})) =>
    new IncludeStore(directory, { checks, file, log: silentLogger });
  const write = (files: Record<string, string | Buffer>) => {
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(directory, name), text);
      utimesSync(join(directory, name), 1, 1);
    }
  };
  return { directory, statePath, proxy, open, write };
}

/** Does what a render does, and returns the routes that are served. */
async function serve(store: IncludeStore, ...routes: string[]): Promise<string[]> {
  const policy = { domains: {}, allowHostless: true, allowLoopback: true };
  const instance = { id: '1', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1, created: 1 } as const;
  const table = buildRouteTable([collectClaims('web', [{ ...instance, routes }], policy)], policy);
  const sites = arrangeSites(table, policy).sites.map((site) => toSiteView(site, () => undefined));
  const includes = await store.refresh();
  await store.noteRoutes(sites, (host, route) => findBlocker(includes, host, route) !== undefined);
  return applyIncludes(sites, includes)
    .flatMap(({ host, routes: own }) => own.flatMap(({ path, servers }) => (servers.length > 0 ? host + path : [])))
    .sort();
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

it('rejects only the new files past the limit, also after a restart', async () => {
  const { open, write } = createFixture();
  const store = open();
  write(Object.fromEntries(Array.from({ length: INCLUDE_FILES_MAX }, (_, at) => [`h${at}.conf`, ''])));
  await serve(store, 'a.test');
  write({ 'a.test.conf': 'deny', 'b.test.conf': 'deny', 'h999.conf': 'edited' });
  for (const each of [store, open()]) {
    expect(await serve(each, 'a.test', 'b.test', 'c.test')).toEqual(['a.test/', 'c.test/']);
    expect(await refresh(each)).toMatchObject({ h999: 'edited' });
    expect(each.problems).toEqual([
      expect.stringContaining(
        'a.test.conf: the directory is limited to 1000 files; existing routes are served without it',
      ),
      expect.stringContaining('b.test.conf: the directory is limited to 1000 files'),
    ]);
  }
});

it('serves the routes that preceded a broken new file, and no others, also after a restart', async () => {
  const { open, write } = createFixture();
  const store = open();
  await serve(store, 'a.test', 'gone.test', '*.t.test');
  write({ 'all-hosts.conf': 'bad', 'admin.t.test.conf': 'bad' });
  const routes = ['a.test', 'a.test/new', 'new.test', '*.t.test'];
  const before = ['*.t.test/', 'a.test/', 'admin.t.test/'];
  expect(await serve(store, ...routes)).toEqual(before);
  expect(await serve(open(), ...routes, 'gone.test')).toEqual(before);
  write({ 'all-hosts.conf': 'good', 'new.test.conf': 'bad' });
  expect(await serve(open(), ...routes)).toEqual(['*.t.test/', 'a.test/', 'a.test/new', 'admin.t.test/']);
});

it('recognizes the served routes if a broken file appears while the renderer is stopped', async () => {
  const { open, write } = createFixture();
  await serve(open(), 'a.test');
  write({ 'global.conf': 'bad' });
  expect(await serve(open(), 'a.test', 'b.test')).toEqual(['a.test/']);
});

it.each([
  ['no history', undefined],
  ['a history without routes', '{"format":1,"includes":{}}'],
])('keeps a host closed with %s, although its wildcard is served', async (_, saved) => {
  const { open, write, statePath } = createFixture();
  if (saved !== undefined) writeFileSync(statePath, saved);
  write({ 'admin.t.test.conf': 'bad' });
  const store = open();
  for (const each of [store, store, open()]) expect(await serve(each, '*.t.test')).toEqual(['*.t.test/']);
});

it('never opens a host whose file has lost its good version', async () => {
  const { open, write, proxy } = createFixture();
  write({ 'a.test.conf': 'deny' });
  await serve(open(), 'a.test');
  proxy.rejected = 'deny';
  for (const each of [open(), open()]) expect(await serve(each, 'a.test')).toEqual([]);
});

it('rejects an edit or a new file that breaks a combination in use, but not the deletion of a snippet', async () => {
  const { directory, open, write } = createFixture();
  write({ 'a.test.conf': 'one', 'b.test.conf': 'one', 'snippets/s.conf': 'two' });
  await serve(open(), 'a.test:use=s', 'b.test', '*.t.test:use=s');
  write({ 'a.test.conf': 'two', 'b.test.conf': 'two', 'x.t.test.conf': 'two' });
  const store = open();
  expect(await refresh(store)).toEqual({ 'a.test': 'one', 'b.test': 'two', 'snippets/s': 'two', 'x.t.test': 503 });
  expect(store.problems[0]).toMatch(/a\.test\.conf: it would break a route: duplicate directive; still using/);
  rmSync(join(directory, 'snippets/s.conf'));
  expect(await refresh(store)).toEqual({ 'a.test': 'two', 'b.test': 'two', 'x.t.test': 'two' });
});

it('keeps the versions in use while no check can run, also after a restart', async () => {
  const { open, write, proxy } = createFixture();
  write({ 'a.test.conf': 'one' });
  await serve(open(), 'a.test', 'b.test');
  write({ 'a.test.conf': 'two', 'b.test.conf': 'new' });
  proxy.isBroken = true;
  const store = open();
  expect(await serve(store, 'a.test', 'b.test', 'c.test')).toEqual(['a.test/', 'b.test/', 'c.test/']);
  expect(await refresh(store)).toMatchObject({ 'a.test': 'one' });
  expect(store.problems[0]).toMatch(/^cannot check the files in .*: the main file is broken$/);
  proxy.isBroken = false;
  expect([...(await store.refresh(true)).texts.values(), ...store.problems]).toEqual(['two', 'new']);
});

it('reports a history that cannot be saved, and retries', async () => {
  const { open, write, statePath } = createFixture();
  const onProblem = vi.fn();
  const file = new HistoryFile(statePath, onProblem);
  const store = open(file);
  mkdirSync(statePath);
  write({ 'a.test.conf': 'one' });
  expect([await refresh(store), file.problem]).toEqual([{ 'a.test': 'one' }, expect.stringContaining('EISDIR')]);
  rmSync(statePath, { recursive: true });
  await store.refresh();
  expect([file.problem, onProblem.mock.calls.length]).toEqual([undefined, 2]);
  write({ 'a.test.conf': 'bad' });
  expect(await refresh(open())).toEqual({ 'a.test': 'one' });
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

it('keeps the versions in use while the directory is missing, also after a restart, until it is empty', async () => {
  const { directory, open, write } = createFixture();
  const store = open();
  write({ 'a.test.conf': 'deny' });
  await store.refresh();
  renameSync(directory, `${directory}.old`);
  for (const each of [store, open()]) {
    expect(await refresh(each)).toEqual({ 'a.test': 'deny' });
    expect(each.problems).toEqual([expect.stringMatching(/routes\.d is missing .*an empty directory to delete them/)]);
  }
  mkdirSync(directory);
  expect([await refresh(store), store.problems]).toEqual([{}, []]);
  rmSync(directory, { recursive: true });
  expect([await refresh(store), store.problems]).toEqual([{}, []]);
});

it('does not take a dangling link or a missing parent for the removal of all files', async () => {
  const { directory, statePath, open, write } = createFixture();
  const store = open();
  write({ 'a.test.conf': 'good' });
  await store.refresh();
  rmSync(directory, { recursive: true });
  symlinkSync('missing', directory);
  for (const each of [store, open()]) {
    expect(await refresh(each)).toEqual({ 'a.test': 'good' });
    expect(each.problems).toEqual([expect.stringMatching(/ENOENT.*new and edited files have no effect$/)]);
  }
  // Without a history, nothing says which hosts need protection.
  rmSync(statePath);
  await expect(open().refresh()).rejects.toThrow('ENOENT');
  rmSync(dirname(directory), { recursive: true });
  expect(await refresh(store)).toEqual({ 'a.test': 'good' });
  expect(await refresh(open())).toEqual({});
});
