import { lstatSync, readlinkSync } from 'node:fs';
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { RendererFixture } from '../renderer-fixture.ts';

describe('a group of files', () => {
  const fixture = new RendererFixture();
  const table = (name: string, extraFields = '') =>
    `[[template]]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/app"]\n${extraFields}\n`;

  it('is checked and reloaded once, at one revision', async () => {
    await fixture.put({ '/app/a': '1' });
    for (const name of ['x', 'y', 'z']) await fixture.writeTemplate(name, '{{getv "/app/a"}}');
    const commands =
      'check_cmd = "cat OUT/[xyz] >> OUT/checks; echo >> OUT/checks"\nreload_cmd = "echo r >> OUT/log"\n';
    await fixture.writeResource('all', commands + ['x', 'y', 'z'].map((name) => table(name)).join(''));
    fixture.start();
    await expect.poll(() => fixture.readLines('log')).toEqual(['r']);
    await fixture.put({ '/app/a': '2' });
    await expect.poll(() => fixture.readLines('log')).toEqual(['r', 'r']);
    expect(fixture.readLines('checks')).toEqual(['111', '222']);
    await expect.poll(() => fixture.listFiles()).toEqual(['checks', 'log', 'x', 'y', 'z']);
    expect(new Set(fixture.renders.slice(3).map((event) => event.revision)).size).toBe(1);
    expect(fixture.reloads[1]?.dests).toEqual(['x', 'y', 'z'].map((name) => fixture.outPath(name)));
  });

  it('stays unchanged while one file fails to render or fails its check, and is updated later', async () => {
    await fixture.put({ '/app/a': '1', '/app/b': '1' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await fixture.writeTemplate('y', '{{getv "/app/b"}}');
    await fixture.writeResource(
      'all',
      `reload_cmd = "echo r >> OUT/log"\n${table('x')}${table('y', 'check_cmd = "! grep bad {{src}}"')}`,
    );
    fixture.start();
    await expect.poll(() => fixture.readLines('log').length).toBe(1);
    const txn = (a: string, b: string) =>
      fixture.client.txn({
        compare: [],
        success: Object.entries({ '/app/a': a, '/app/b': b }).map(([key, value]) => ({
          request_put: {
            key,
            value: Buffer.from(value),
            lease: 0n,
            prev_kv: false,
            ignore_value: false,
            ignore_lease: false,
          },
        })),
        failure: [],
      });
    await txn('2', 'bad');
    await expect.poll(() => fixture.failures.map((event) => event.stage)).toContain('check');
    expect([fixture.read('x'), fixture.read('y')]).toEqual(['1', '1']);
    await fixture.client.delete('/app/b');
    await expect.poll(() => fixture.failures.map((event) => event.stage)).toContain('render');
    expect([fixture.read('x'), fixture.read('y')]).toEqual(['1', '1']);
    await fixture.put({ '/app/b': '3' });
    await expect.poll(() => fixture.readLines('log').length).toBe(2);
    expect([fixture.read('x'), fixture.read('y')]).toEqual(['2', '3']);
    await expect.poll(() => fixture.listFiles()).toEqual(['log', 'x', 'y']);
  });

  it('is printed as far as it renders', async () => {
    await fixture.writeTemplate('x', 'text');
    await fixture.writeTemplate('y', '{{getv "/app/missing"}}');
    await fixture.writeResource('all', `reload_cmd = "true"\n${table('x')}${table('y')}`);
    const printed: string[] = [];
    const renderer = fixture.createRenderer({
      noop: true,
      onOutput: (_dest, content) => printed.push(String(content)),
    });
    expect(await renderer.once(new AbortController().signal)).toBe(1);
    expect(printed).toEqual(['text']);
  });

  it('is restored after a kill during its check, even if it cannot be rendered', async () => {
    await fixture.writeTemplate('x', '{{end}}');
    await fixture.writeResource('all', `check_cmd = "true"\nreload_cmd = "cat OUT/x >> OUT/log"\n${table('x')}`);
    const left = { x: 'unchecked', '.x.roster-previous': 'old', '.x.roster-pending': '', '.x.roster-unchecked': '' };
    for (const [name, text] of Object.entries(left)) await writeFile(fixture.outPath(name), text);
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(1);
    expect([fixture.read('x'), fixture.read('log')]).toEqual(['old', 'old']);
    expect(await fixture.listFiles()).toEqual(['log', 'x']);
  });

  it('is restored if the common check fails, and new files are removed', async () => {
    await fixture.put({ '/app/a': '1' });
    for (const name of ['x', 'y']) await fixture.writeTemplate(name, '{{getv "/app/a"}}');
    await writeFile(fixture.outPath('x'), 'old', { mode: 0o640 });
    await fixture.writeResource(
      'all',
      `check_cmd = "cat OUT/x >> OUT/seen; test -e OUT/permit"\nreload_cmd = "echo r >> OUT/log"\n${table('x')}${table('y')}`,
    );
    const renderer = fixture.start({ timing: { retryMinMs: 200, retryMaxMs: 200 } });
    await expect.poll(() => renderer.status().map(({ error }) => error?.stage)).toEqual(['check', 'check']);
    expect(fixture.read('seen')).toMatch(/^1/);
    await expect.poll(() => fixture.listFiles()).toEqual(['seen', 'x']);
    expect(fixture.read('x')).toBe('old');
    expect(lstatSync(fixture.outPath('x')).mode & 0o777).toBe(0o640);
    expect(fixture.reloads).toEqual([]);
    await writeFile(fixture.outPath('permit'), '');
    await expect.poll(() => fixture.readLines('log')).toEqual(['r']);
    expect([fixture.read('x'), fixture.read('y')]).toEqual(['1', '1']);
  });
});

describe('a rollback', () => {
  const fixture = new RendererFixture();
  const defineResource = (extraFields: string) =>
    fixture.writeResource('x', `[template]\nsrc = "x"\ndest = "OUT/x"\nkeys = ["/app"]\n${extraFields}`);

  it('restores the previous file and does not retry the new content until it changes', async () => {
    await fixture.put({ '/app/a': 'good 1' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await defineResource('reload_cmd = "cat OUT/x >> OUT/log; echo >> OUT/log; grep -q good OUT/x"');
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    await fixture.put({ '/app/a': 'bad' });
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('; rolled back to the previous files');
    expect(fixture.read('x')).toBe('good 1');
    expect(await fixture.listFiles()).toEqual(['.x.roster-rejected', 'log', 'x']);
    await fixture.put({ '/app/a': 'good 2' });
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    expect(await fixture.listFiles()).toEqual(['log', 'x']);
    expect(fixture.readLines('log')).toEqual(['good 1', 'bad', 'good 1', 'good 2']);
  });

  it('is triggered by a failed post-reload probe', async () => {
    await fixture.put({ '/app/a': 'good' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await defineResource(
      'reload_cmd = "cp OUT/x OUT/service"\nprobe_cmd = "grep good OUT/service"\nprobe_cmd_timeout = "1s"',
    );
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    await fixture.put({ '/app/a': 'bad' });
    await expect
      .poll(() => renderer.status()[0]?.error?.message)
      .toMatch(/post-reload probe failed: grep.*; rolled back/);
    expect([fixture.read('x'), fixture.read('service')]).toEqual(['good', 'good']);
    expect(fixture.reloads.map((event) => event.ok)).toEqual([true, false, true]);
  });

  it("reports a failing probe's own error, although its last attempt is cut short", async () => {
    await fixture.put({ '/app/a': 'bad' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    const probe = 'test -e OUT/probed && exec sleep 60; touch OUT/probed; echo the reason; exit 3';
    await defineResource(`reload_cmd = "true"\nprobe_cmd = "${probe}"\nprobe_cmd_timeout = "2s"`);
    fixture.start();
    await expect.poll(() => fixture.reloads[0]?.outcome).toMatch(/exit status 3: the reason$/);
  });

  it('gives a service that is down the new file, and leaves it there after --onetime', async () => {
    await fixture.put({ '/app/a': 'new' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await writeFile(fixture.outPath('x'), 'old');
    await defineResource('reload_pid_file = "OUT/absent.pid"');
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(1);
    expect(fixture.read('x')).toBe('new');
  });

  describe('and a stop of the service', () => {
    const CRASHING_RELOAD = 'test -e OUT/down && exit 7; ! grep -q bad OUT/x || { touch OUT/down; exit 52; }';
    const once = (options = {}) => fixture.createRenderer(options).once(new AbortController().signal);

    async function rejectAndStop(reload = 'test ! -e OUT/down && ! grep -q bad OUT/x', others = {}) {
      await fixture.put({ '/app/a': 'good', '/app/other': '1' });
      await fixture.writeTemplate('x', '{{getv "/app/a"}} {{getv "/app/other"}}');
      await defineResource(`reload_cmd = "${reload}"`);
      const renderer = fixture.start();
      await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
      await fixture.put({ '/app/a': 'bad', ...others });
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('rolled back');
      await writeFile(fixture.outPath('down'), '');
      return renderer;
    }

    it('keeps the working file until the rejected key itself changes', async () => {
      const renderer = await rejectAndStop();
      await fixture.put({ '/app/other': '2' });
      await expect.poll(() => fixture.reloads.length).toBeGreaterThanOrEqual(5);
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('rolled back');
      await expect.poll(() => fixture.read('x')).toBe('good 1');
      await fixture.put({ '/app/a': 'corrected' });
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('do not work either');
      await expect.poll(() => fixture.read('x')).toBe('corrected 2');
    });

    it.each([{}, { syncOnly: true }])('keeps the working file in a later run with %o', async (options) => {
      await rejectAndStop();
      await fixture.stop();
      await fixture.put({ '/app/other': '2' });
      expect(await once(options)).toBe(1);
      expect(fixture.read('x')).toBe('good 1');
    });

    it.each([{}, { syncOnly: true }])('installs a correction in a later run with %o', async (options) => {
      await rejectAndStop();
      await fixture.stop();
      await fixture.put({ '/app/a': 'corrected' });
      await once(options);
      expect(fixture.read('x')).toBe('corrected 1');
    });

    it('does not take a change to the harmless key of a rejected release for a correction', async () => {
      const renderer = await rejectAndStop(undefined, { '/app/other': '2' });
      const count = fixture.reloads.length;
      await fixture.put({ '/app/other': '3' });
      await expect.poll(() => fixture.reloads.length).toBeGreaterThanOrEqual(count + 2);
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('rolled back');
      await fixture.stop();
      expect(fixture.read('x')).toBe('good 1');
    });

    it('recognizes a crash in the first reload after a restart, and does not repeat it for other keys', async () => {
      await fixture.put({ '/app/a': 'good', '/app/other': '1' });
      await fixture.writeTemplate('x', '{{getv "/app/a"}} {{getv "/app/other"}}');
      await writeFile(fixture.outPath('x'), 'good 1');
      await defineResource(`reload_cmd = "${CRASHING_RELOAD}"`);
      const renderer = fixture.start();
      await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
      await fixture.put({ '/app/a': 'bad' });
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('went down');
      await fixture.stop();
      await rm(fixture.outPath('down'));
      await fixture.put({ '/app/other': '2' });
      expect(await once()).toBe(1);
      expect([fixture.read('x'), fixture.read('down')]).toEqual(['good 1', undefined]);
    });

    it('recognizes a crash by a reload command that fails in another way', async () => {
      const renderer = await rejectAndStop(CRASHING_RELOAD);
      expect(renderer.status()[0]).toMatchObject({
        error: { message: expect.stringContaining('went down') },
        nextRetryMs: undefined,
      });
      expect(fixture.read('x')).toBe('good 1');
    });
  });

  it('does not restore a leftover file for which no reload is pending', async () => {
    await fixture.put({ '/app/a': 'bad' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await defineResource('reload_cmd = "grep -q good OUT/x"');
    await writeFile(fixture.outPath('x'), 'good');
    await writeFile(fixture.outPath('.x.roster-previous'), 'good but old');
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('rolled back to the previous files');
    expect(fixture.read('x')).toBe('good');
  });

  it('works after a crash between the swap and the reload', async () => {
    await fixture.put({ '/app/a': 'bad' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await defineResource('reload_cmd = "grep -q good OUT/x"');
    // Simulate the files left behind by a killed process.
    await writeFile(fixture.outPath('x'), 'bad');
    await writeFile(fixture.outPath('.x.roster-previous'), 'good');
    await writeFile(fixture.outPath('.x.roster-pending'), '');
    const renderer = fixture.start();
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('rolled back to the previous files');
    expect(fixture.read('x')).toBe('good');
    expect(await fixture.listFiles()).toEqual(['.x.roster-rejected', 'x']);
  });
});

describe('guards', () => {
  const fixture = new RendererFixture();

  it('leave a file unchanged if too few keys remain or it would shrink too much', async () => {
    const endpoints = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`/web/${i}`, `10.0.0.${i}:80`]));
    await fixture.put(endpoints);
    await fixture.writeTemplate('x', 'upstreams\n{{range gets "/web/*"}}{{.Value}}\n{{end}}');
    const body = (name: string, guard: string) =>
      `[[template]]\nsrc = "x"\ndest = "OUT/${name}"\nkeys = ["/web"]\n${guard}\n`;
    await fixture.writeResource(
      'x',
      body('few', 'min_keys = 2') + body('shrink', 'max_shrink = "50%"') + body('free', ''),
    );
    const renderer = fixture.start();
    await expect.poll(() => fixture.renders.length).toBe(3);
    await fixture.client.delete('/web/', { prefix: true });
    await expect.poll(() => fixture.read('free')).toBe('upstreams\n');
    await expect
      .poll(() => renderer.status().map(({ error }) => error?.message))
      .toEqual([
        '/web has 0 keys, but min_keys requires 2',
        expect.stringMatching(/^the file would shrink from \d+ to 10 bytes, but max_shrink allows only 50%/),
        undefined,
      ]);
    expect(fixture.readLines('few')).toHaveLength(101);
    expect(fixture.readLines('shrink')).toHaveLength(101);
    expect(new Set(fixture.failures.map((event) => event.stage))).toEqual(new Set(['guard']));
    await fixture.put(endpoints);
    await expect.poll(() => renderer.status().map(({ state }) => state)).toEqual(Array(3).fill('in sync'));
  });
});

describe('targets', () => {
  const fixture = new RendererFixture();
  const defineResource = (dest: string, extraFields = '') =>
    fixture.writeResource('x', `[template]\nsrc = "x"\ndest = "OUT/${dest}"\nkeys = ["/app"]\n${extraFields}`);

  it('have missing parent directories created, unless create_dest_dirs is false', async () => {
    await fixture.put({ '/app/a': '1' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await defineResource('new/deep/x');
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(0);
    expect(fixture.read('new/deep/x')).toBe('1');
    await defineResource('other/x', 'create_dest_dirs = false');
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(1);
    expect(await fixture.listFiles()).toEqual(['new']);
  });

  it('that are symbolic links remain links', async () => {
    await fixture.put({ '/app/a': '1' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await mkdir(fixture.outPath('available'));
    await symlink('available/x', fixture.outPath('x'));
    await defineResource('x', 'reload_cmd = "echo r >> OUT/log"');
    fixture.start();
    await expect.poll(() => fixture.readLines('log').length).toBe(1);
    await fixture.put({ '/app/a': '2' });
    await expect.poll(() => fixture.readLines('log').length).toBe(2);
    expect(readlinkSync(fixture.outPath('x'))).toBe('available/x');
    expect(fixture.read('available/x')).toBe('2');
    await expect.poll(() => fixture.listFiles('available')).toEqual(['x']);
  });

  it('keep the configured number of backups', async () => {
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await defineResource('x', 'backup = 2');
    for (const value of ['1', '2', '3', '4']) {
      await fixture.put({ '/app/a': value });
      expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(0);
    }
    expect(Object.fromEntries((await fixture.listFiles()).map((name) => [name, fixture.read(name)]))).toEqual({
      x: '4',
      'x.bak': '3',
      'x.bak.2': '2',
    });
  });
});

describe('for_each', () => {
  const fixture = new RendererFixture();
  const defineResource = (extraFields = '') =>
    fixture.writeResource(
      'vhosts',
      `[template]\nsrc = "vhost"\ndest = "OUT/sites/{{name}}.conf"\nfor_each = "/vhosts"\nreload_cmd = "echo r >> OUT/log"\n${extraFields}`,
    );
  const listSites = async () => (await fixture.listFiles('sites')).filter((name) => !name.startsWith('.'));

  it.each([
    ['go', '{{base .Key}} {{.Value}} {{getv (printf "%s/port" .Key) "80"}}{{/* Go */}}'],
    ['handlebars', '{{base key}} {{value}} {{getv (printf "%s/port" key) "80"}}{{! Handlebars }}'],
  ])('writes one file per name and removes it when its key is deleted (%s)', async (_engine, template) => {
    await fixture.put({ '/vhosts/a': '1', '/vhosts/b': '2', '/vhosts/c/port': '81' });
    await fixture.writeTemplate('vhost', template);
    await defineResource();
    await mkdir(fixture.outPath('sites'));
    await writeFile(fixture.outPath('sites/own.conf'), 'not from a key');
    fixture.start();
    await expect.poll(() => fixture.readLines('log').length).toBe(1);
    expect(['a', 'b', 'c'].map((name) => fixture.read(`sites/${name}.conf`))).toEqual(['a 1 80', 'b 2 80', 'c  81']);
    const before = fixture.renders.length;
    await fixture.put({ '/vhosts/b': '3' });
    await expect.poll(() => fixture.readLines('log').length).toBe(2);
    expect(fixture.renders.slice(before).map((event) => event.dest)).toEqual([fixture.outPath('sites/b.conf')]);
    await fixture.client.delete('/vhosts/a');
    await expect.poll(() => fixture.readLines('log').length).toBe(3);
    expect(await listSites()).toEqual(['b.conf', 'c.conf', 'own.conf']);
    await fixture.put({ '/vhosts/a': 'again' });
    await expect.poll(() => fixture.read('sites/a.conf')).toBe('a again 80');
  });

  it('passes names with spaces and shell metacharacters to the check literally', async () => {
    await fixture.put({ '/vhosts/two words': '1', '/vhosts/x;touch MARK;': '2', '/vhosts/$(touch MARK)': '3' });
    await fixture.writeTemplate('vhost', '{{.Value}}');
    await defineResource(`check_cmd = "cd OUT && test -s {{src}} && sh -c 'test -s {{src}}'"`);
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(0);
    expect(await listSites()).toEqual(['$(touch MARK).conf', 'two words.conf', 'x;touch MARK;.conf']);
    expect(await fixture.listFiles()).toEqual(['log', 'sites']);
  });

  it('does not write a file whose name the check could interpret as code', async () => {
    await fixture.put({ '/vhosts/a': '1', '/vhosts/"; system("touch MARK") "': '2' });
    await fixture.writeTemplate('vhost', '{{.Value}}');
    await defineResource(`check_cmd = '''cd OUT; awk 'BEGIN { exit "{{src}}" == "" }' '''`);
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBeGreaterThan(0);
    expect(fixture.failures.map(({ message }) => message)).toContainEqual(
      expect.stringContaining('{{src}} is inside a string passed to another command'),
    );
    expect(await listSites()).toEqual(['a.conf']);
    expect(await fixture.listFiles()).not.toContain('MARK');
  });

  it('loads valid changes in later runs, however many other files keep failing', async () => {
    const names = [...'abcdefgh'];
    const once = () => fixture.createRenderer().once(new AbortController().signal);
    await fixture.writeTemplate('vhost', '{{.Value}}');
    const reload = 'reload_cmd = "! grep -qs bad OUT/sites/*"\nrollback = true';
    await fixture.writeResource(
      'vhosts',
      `[template]\nsrc = "vhost"\ndest = "OUT/sites/{{name}}"\nfor_each = "/vhosts"\n${reload}`,
    );
    await fixture.put({ ...Object.fromEntries(names.map((name) => [`/vhosts/${name}`, 'bad'])), '/vhosts/y': 'good' });
    // Each run tries five of the nine files, at random.
    for (let run = 0; run < 30 && fixture.read('sites/y') === undefined; run++) await once();
    expect(await listSites()).toEqual(['y']);
    await fixture.put({ '/vhosts/a': 'corrected', '/vhosts/z': 'good' });
    expect(await once()).toBe(names.length - 1);
    expect(await listSites()).toEqual(['a', 'y', 'z']);
    await fixture.client.delete('/vhosts/', { prefix: true });
    expect(await once()).toBe(0);
    expect(await fixture.listFiles('sites')).toEqual([expect.stringMatching(/^\.roster-files/)]);
  });

  it('removes files whose keys were deleted while the renderer was stopped', async () => {
    await fixture.put({ '/vhosts/a': '1', '/vhosts/b': '2' });
    await fixture.writeTemplate('vhost', '{{.Value}}');
    await defineResource();
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(0);
    await fixture.client.delete('/vhosts/a');
    await writeFile(fixture.outPath('sites/own.conf'), '');
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(0);
    expect(await listSites()).toEqual(['b.conf', 'own.conf']);
    expect(fixture.readLines('log')).toHaveLength(2);
  });

  it('writes the other files if one fails its check, and removes none if max_shrink would be exceeded', async () => {
    await fixture.put({ '/vhosts/a': '1', '/vhosts/b': 'bad', '/vhosts/c': '3', '/vhosts/d': '4' });
    await fixture.writeTemplate('vhost', '{{.Value}}');
    await defineResource('check_cmd = "! grep bad {{src}}"\nmax_shrink = "50%"');
    const renderer = fixture.start();
    await expect.poll(() => fixture.readLines('log').length).toBe(1);
    expect(await listSites()).toEqual(['a.conf', 'c.conf', 'd.conf']);
    await fixture.client.delete('/vhosts/', { prefix: true });
    await expect
      .poll(() => renderer.status().map(({ error }) => error?.message))
      .toContainEqual(expect.stringContaining('4 of 4 files would be removed, but max_shrink allows only 50%'));
    expect(await listSites()).toEqual(['a.conf', 'c.conf', 'd.conf']);
    await rm(join(fixture.directory, 'conf.d/vhosts.toml'));
  });
});
