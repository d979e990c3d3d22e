import { lstatSync, readlinkSync } from 'node:fs';
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { Workshop } from '../workshop.ts';

describe('a group of files', () => {
  const shop = new Workshop();
  const table = (name: string, more = '') =>
    `[[template]]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/app"]\n${more}\n`;

  it('is checked and reloaded once, at one revision', async () => {
    await shop.put({ '/app/a': '1' });
    for (const name of ['x', 'y', 'z']) await shop.template(name, '{{getv "/app/a"}}');
    const commands =
      'check_cmd = "cat OUT/[xyz] >> OUT/checks; echo >> OUT/checks"\nreload_cmd = "echo r >> OUT/log"\n';
    await shop.resource('all', commands + ['x', 'y', 'z'].map((name) => table(name)).join(''));
    shop.start();
    await expect.poll(() => shop.lines('log')).toEqual(['r']);
    await shop.put({ '/app/a': '2' });
    await expect.poll(() => shop.lines('log')).toEqual(['r', 'r']);
    expect(shop.lines('checks')).toEqual(['111', '222']);
    await expect.poll(() => shop.files()).toEqual(['checks', 'log', 'x', 'y', 'z']);
    expect(new Set(shop.renders.slice(3).map((event) => event.revision)).size).toBe(1);
    expect(shop.reloads[1]?.dests).toEqual(['x', 'y', 'z'].map((name) => shop.out(name)));
  });

  it('stays unchanged while one file fails to render or fails its check, and is updated later', async () => {
    await shop.put({ '/app/a': '1', '/app/b': '1' });
    await shop.template('x', '{{getv "/app/a"}}');
    await shop.template('y', '{{getv "/app/b"}}');
    await shop.resource(
      'all',
      `reload_cmd = "echo r >> OUT/log"\n${table('x')}${table('y', 'check_cmd = "! grep bad {{src}}"')}`,
    );
    shop.start();
    await expect.poll(() => shop.lines('log').length).toBe(1);
    const txn = (a: string, b: string) =>
      shop.client.txn({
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
    await expect.poll(() => shop.failures.map((event) => event.stage)).toContain('check');
    expect([shop.read('x'), shop.read('y')]).toEqual(['1', '1']);
    await shop.client.delete('/app/b');
    await expect.poll(() => shop.failures.map((event) => event.stage)).toContain('render');
    expect([shop.read('x'), shop.read('y')]).toEqual(['1', '1']);
    await shop.put({ '/app/b': '3' });
    await expect.poll(() => shop.lines('log').length).toBe(2);
    expect([shop.read('x'), shop.read('y')]).toEqual(['2', '3']);
    await expect.poll(() => shop.files()).toEqual(['log', 'x', 'y']);
  });

  it('is restored if the common check fails, and new files are removed', async () => {
    await shop.put({ '/app/a': '1' });
    for (const name of ['x', 'y']) await shop.template(name, '{{getv "/app/a"}}');
    await writeFile(shop.out('x'), 'old', { mode: 0o640 });
    await shop.resource(
      'all',
      `check_cmd = "cat OUT/x >> OUT/seen; test -e OUT/permit"\nreload_cmd = "echo r >> OUT/log"\n${table('x')}${table('y')}`,
    );
    const renderer = shop.start({ timing: { retryMinMs: 200, retryMaxMs: 200 } });
    await expect.poll(() => renderer.status().map(({ error }) => error?.stage)).toEqual(['check', 'check']);
    expect(shop.read('seen')).toMatch(/^1/);
    await expect.poll(() => shop.files()).toEqual(['seen', 'x']);
    expect(shop.read('x')).toBe('old');
    expect(lstatSync(shop.out('x')).mode & 0o777).toBe(0o640);
    expect(shop.reloads).toEqual([]);
    await writeFile(shop.out('permit'), '');
    await expect.poll(() => shop.lines('log')).toEqual(['r']);
    expect([shop.read('x'), shop.read('y')]).toEqual(['1', '1']);
  });
});

describe('a rollback', () => {
  const shop = new Workshop();
  const resource = (more: string) =>
    shop.resource('x', `[template]\nsrc = "x"\ndest = "OUT/x"\nkeys = ["/app"]\nrollback = true\n${more}`);

  it('restores the previous file and does not retry the new content until it changes', async () => {
    await shop.put({ '/app/a': 'good 1' });
    await shop.template('x', '{{getv "/app/a"}}');
    await resource('reload_cmd = "cat OUT/x >> OUT/log; echo >> OUT/log; grep -q good OUT/x"');
    const renderer = shop.start();
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    await shop.put({ '/app/a': 'bad' });
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('; rolled back to the previous files');
    expect(shop.read('x')).toBe('good 1');
    expect(await shop.files()).toEqual(['log', 'x']);
    await shop.put({ '/app/a': 'good 2' });
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    expect(shop.lines('log')).toEqual(['good 1', 'bad', 'good 1', 'good 2']);
  });

  it('is triggered by a failed post-reload probe', async () => {
    await shop.put({ '/app/a': 'good' });
    await shop.template('x', '{{getv "/app/a"}}');
    await resource(
      'reload_cmd = "cp OUT/x OUT/service"\nprobe_cmd = "grep good OUT/service"\nprobe_cmd_timeout = "1s"',
    );
    const renderer = shop.start();
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    await shop.put({ '/app/a': 'bad' });
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('the post-reload probe failed: grep');
    expect([shop.read('x'), shop.read('service')]).toEqual(['good', 'good']);
    expect(shop.reloads.map((event) => event.ok)).toEqual([true, false, true]);
  });

  it('retries the new content if the reload fails with the previous file too', async () => {
    await shop.put({ '/app/a': '1' });
    await shop.template('x', '{{getv "/app/a"}}');
    await writeFile(shop.out('x'), 'old');
    await resource('reload_cmd = "test -e OUT/permit"');
    const renderer = shop.start();
    await expect.poll(() => shop.reloads.length).toBeGreaterThan(3);
    await writeFile(shop.out('permit'), '');
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    expect(shop.read('x')).toBe('1');
    expect(await shop.files()).toEqual(['permit', 'x']);
  });

  it('does not restore a file left behind by version 0.1.0', async () => {
    await shop.put({ '/app/a': 'bad' });
    await shop.template('x', '{{getv "/app/a"}}');
    await resource('reload_cmd = "grep -q good OUT/x"');
    await writeFile(shop.out('x'), 'good');
    await writeFile(shop.out('.x.roster-previous'), 'good but old');
    const renderer = shop.start();
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('rolled back to the previous files');
    expect(shop.read('x')).toBe('good');
  });

  it('works after a crash between the swap and the reload', async () => {
    await shop.put({ '/app/a': 'bad' });
    await shop.template('x', '{{getv "/app/a"}}');
    await resource('reload_cmd = "grep -q good OUT/x"');
    // Simulate the files left behind by a killed process.
    await writeFile(shop.out('x'), 'bad');
    await writeFile(shop.out('.x.roster-previous'), 'good');
    await writeFile(shop.out('.x.roster-pending'), '');
    const renderer = shop.start();
    await expect.poll(() => renderer.status()[0]?.error?.message).toContain('rolled back to the previous files');
    expect(shop.read('x')).toBe('good');
    expect(await shop.files()).toEqual(['x']);
  });
});

describe('guards', () => {
  const shop = new Workshop();

  it('leave a file unchanged if too few keys remain or it would shrink too much', async () => {
    const endpoints = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`/web/${i}`, `10.0.0.${i}:80`]));
    await shop.put(endpoints);
    await shop.template('x', 'upstreams\n{{range gets "/web/*"}}{{.Value}}\n{{end}}');
    const body = (name: string, guard: string) =>
      `[[template]]\nsrc = "x"\ndest = "OUT/${name}"\nkeys = ["/web"]\n${guard}\n`;
    await shop.resource('x', body('few', 'min_keys = 2') + body('shrink', 'max_shrink = "50%"') + body('free', ''));
    const renderer = shop.start();
    await expect.poll(() => shop.renders.length).toBe(3);
    await shop.client.delete('/web/', { prefix: true });
    await expect.poll(() => shop.read('free')).toBe('upstreams\n');
    await expect
      .poll(() => renderer.status().map(({ error }) => error?.message))
      .toEqual([
        '/web has 0 keys, but min_keys requires 2',
        expect.stringMatching(/^the file would shrink from \d+ to 10 bytes, but max_shrink allows only 50%/),
        undefined,
      ]);
    expect(shop.lines('few')).toHaveLength(101);
    expect(shop.lines('shrink')).toHaveLength(101);
    expect(new Set(shop.failures.map((event) => event.stage))).toEqual(new Set(['guard']));
    await shop.put(endpoints);
    await expect.poll(() => renderer.status().map(({ state }) => state)).toEqual(Array(3).fill('in sync'));
  });
});

describe('targets', () => {
  const shop = new Workshop();
  const resource = (dest: string, more = '') =>
    shop.resource('x', `[template]\nsrc = "x"\ndest = "OUT/${dest}"\nkeys = ["/app"]\n${more}`);

  it('have missing parent directories created, unless create_dest_dirs is false', async () => {
    await shop.put({ '/app/a': '1' });
    await shop.template('x', '{{getv "/app/a"}}');
    await resource('new/deep/x');
    expect(await shop.renderer().once(new AbortController().signal)).toBe(0);
    expect(shop.read('new/deep/x')).toBe('1');
    await resource('other/x', 'create_dest_dirs = false');
    expect(await shop.renderer().once(new AbortController().signal)).toBe(1);
    expect(await shop.files()).toEqual(['new']);
  });

  it('that are symbolic links remain links', async () => {
    await shop.put({ '/app/a': '1' });
    await shop.template('x', '{{getv "/app/a"}}');
    await mkdir(shop.out('available'));
    await symlink('available/x', shop.out('x'));
    await resource('x', 'reload_cmd = "echo r >> OUT/log"');
    shop.start();
    await expect.poll(() => shop.lines('log').length).toBe(1);
    await shop.put({ '/app/a': '2' });
    await expect.poll(() => shop.lines('log').length).toBe(2);
    expect(readlinkSync(shop.out('x'))).toBe('available/x');
    expect(shop.read('available/x')).toBe('2');
    await expect.poll(() => shop.files('available')).toEqual(['x']);
  });

  it('keep the configured number of backups', async () => {
    await shop.template('x', '{{getv "/app/a"}}');
    await resource('x', 'backup = 2');
    for (const value of ['1', '2', '3', '4']) {
      await shop.put({ '/app/a': value });
      expect(await shop.renderer().once(new AbortController().signal)).toBe(0);
    }
    expect(Object.fromEntries((await shop.files()).map((name) => [name, shop.read(name)]))).toEqual({
      x: '4',
      'x.bak': '3',
      'x.bak.2': '2',
    });
  });
});

describe('for_each', () => {
  const shop = new Workshop();
  const resource = (more = '') =>
    shop.resource(
      'vhosts',
      `[template]\nsrc = "vhost"\ndest = "OUT/sites/{{name}}.conf"\nfor_each = "/vhosts"\nreload_cmd = "echo r >> OUT/log"\n${more}`,
    );
  const sites = async () => (await shop.files('sites')).filter((name) => !name.startsWith('.'));

  it.each([
    ['go', '{{base .Key}} {{.Value}} {{getv (printf "%s/port" .Key) "80"}}{{/* Go */}}'],
    ['handlebars', '{{base key}} {{value}} {{getv (printf "%s/port" key) "80"}}{{! Handlebars }}'],
  ])('writes one file per name and removes it when its key is deleted (%s)', async (_engine, template) => {
    await shop.put({ '/vhosts/a': '1', '/vhosts/b': '2', '/vhosts/c/port': '81' });
    await shop.template('vhost', template);
    await resource();
    await mkdir(shop.out('sites'));
    await writeFile(shop.out('sites/own.conf'), 'not from a key');
    shop.start();
    await expect.poll(() => shop.lines('log').length).toBe(1);
    expect(['a', 'b', 'c'].map((name) => shop.read(`sites/${name}.conf`))).toEqual(['a 1 80', 'b 2 80', 'c  81']);
    const before = shop.renders.length;
    await shop.put({ '/vhosts/b': '3' });
    await expect.poll(() => shop.lines('log').length).toBe(2);
    expect(shop.renders.slice(before).map((event) => event.dest)).toEqual([shop.out('sites/b.conf')]);
    await shop.client.delete('/vhosts/a');
    await expect.poll(() => shop.lines('log').length).toBe(3);
    expect(await sites()).toEqual(['b.conf', 'c.conf', 'own.conf']);
    await shop.put({ '/vhosts/a': 'again' });
    await expect.poll(() => shop.read('sites/a.conf')).toBe('a again 80');
  });

  it('passes names with spaces and shell metacharacters to the check literally', async () => {
    await shop.put({ '/vhosts/two words': '1', '/vhosts/x;touch MARK;': '2', '/vhosts/$(touch MARK)': '3' });
    await shop.template('vhost', '{{.Value}}');
    await resource(`check_cmd = "cd OUT && test -s {{src}} && sh -c 'test -s {{src}}'"`);
    expect(await shop.renderer().once(new AbortController().signal)).toBe(0);
    expect(await sites()).toEqual(['$(touch MARK).conf', 'two words.conf', 'x;touch MARK;.conf']);
    expect(await shop.files()).toEqual(['log', 'sites']);
  });

  it('does not write a file whose name the check could interpret as code', async () => {
    await shop.put({ '/vhosts/a': '1', '/vhosts/"; system("touch MARK") "': '2' });
    await shop.template('vhost', '{{.Value}}');
    await resource(`check_cmd = '''cd OUT; awk 'BEGIN { exit "{{src}}" == "" }' '''`);
    expect(await shop.renderer().once(new AbortController().signal)).toBeGreaterThan(0);
    expect(shop.failures.map(({ message }) => message)).toContainEqual(
      expect.stringContaining('{{src}} is inside a string passed to another command'),
    );
    expect(await sites()).toEqual(['a.conf']);
    expect(await shop.files()).not.toContain('MARK');
  });

  it('removes files whose keys were deleted while the renderer was stopped', async () => {
    await shop.put({ '/vhosts/a': '1', '/vhosts/b': '2' });
    await shop.template('vhost', '{{.Value}}');
    await resource();
    expect(await shop.renderer().once(new AbortController().signal)).toBe(0);
    await shop.client.delete('/vhosts/a');
    await writeFile(shop.out('sites/own.conf'), '');
    expect(await shop.renderer().once(new AbortController().signal)).toBe(0);
    expect(await sites()).toEqual(['b.conf', 'own.conf']);
    expect(shop.lines('log')).toHaveLength(2);
  });

  it('writes the other files if one fails its check, and removes none if max_shrink would be exceeded', async () => {
    await shop.put({ '/vhosts/a': '1', '/vhosts/b': 'bad', '/vhosts/c': '3', '/vhosts/d': '4' });
    await shop.template('vhost', '{{.Value}}');
    await resource('check_cmd = "! grep bad {{src}}"\nmax_shrink = "50%"');
    const renderer = shop.start();
    await expect.poll(() => shop.lines('log').length).toBe(1);
    expect(await sites()).toEqual(['a.conf', 'c.conf', 'd.conf']);
    await shop.client.delete('/vhosts/', { prefix: true });
    await expect
      .poll(() => renderer.status().map(({ error }) => error?.message))
      .toContainEqual(expect.stringContaining('4 of 4 files would be removed, but max_shrink allows only 50%'));
    expect(await sites()).toEqual(['a.conf', 'c.conf', 'd.conf']);
    await rm(join(shop.folder, 'conf.d/vhosts.toml'));
  });
});
