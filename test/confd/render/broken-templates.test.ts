import { existsSync, readFileSync } from 'node:fs';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { SecretKeyFile } from '../../../confd/keys/secret-key-file.ts';
import type { AcceptedVersions } from '../../../confd/render/accepted-templates.ts';
import type { Logger } from '../../../lib/log/log.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const KEY_LINE = SecretKeys.generateKeyLine('k1');
const KEYS = SecretKeys.parse(KEY_LINE, 'keys');
const LIST_TEMPLATE = '{{range gets "/up/*"}}server {{.Value}};\n{{end}}';
const LIST_HBS = '{{#gets "/up/*"}}server {{value}};\n{{/gets}}';

interface Case {
  /** Templates by name. `main` is the resource's `src`. */
  good: Readonly<Record<string, string>>;
  /** New content for one of the templates, or undefined to delete the file. */
  brokenTemplate: readonly [name: string, text: string | undefined];
  expectedError: RegExp;
}

const goTemplates = { main: LIST_TEMPLATE };
const withInclude = { main: `{{include "part"}}${LIST_TEMPLATE}`, part: '# by hand\n' };
const withPartial = { main: `{{> part}}${LIST_HBS}`, part: '# by hand\n' };

const CASES: Readonly<Record<string, Case>> = {
  'a missing end': {
    good: goTemplates,
    brokenTemplate: ['main', '{{range gets "/up/*"}}server {{.Value}};'],
    expectedError: /main:1/,
  },
  'an unclosed block of Handlebars': {
    good: { main: LIST_HBS },
    brokenTemplate: ['main', '{{#gets "/up/*"}}'],
    expectedError: /main/,
  },
  'an unknown function': {
    good: goTemplates,
    brokenTemplate: ['main', `{{if plugin "x"}}{{end}}${LIST_TEMPLATE}`],
    expectedError: /plugin/,
  },
  'a key that does not exist': {
    good: goTemplates,
    brokenTemplate: ['main', `{{getv "/up/typo"}}${LIST_TEMPLATE}`],
    expectedError: /\/up\/typo/,
  },
  'UTF-16 text': { good: goTemplates, brokenTemplate: ['main', '{\0{\0x\0}\0}\0'], expectedError: /UTF-16/ },
  'a deleted file': { good: goTemplates, brokenTemplate: ['main', undefined], expectedError: /ENOENT/ },
  'a file without content': {
    good: goTemplates,
    brokenTemplate: ['main', ''],
    expectedError: /main: the file is now empty/,
  },
  'a broken included file': { good: withInclude, brokenTemplate: ['part', '{{end}}'], expectedError: /part:1/ },
  'a deleted included file': {
    good: withInclude,
    brokenTemplate: ['part', undefined],
    expectedError: /file "part" not found/,
  },
  'an included file without content': {
    good: withInclude,
    brokenTemplate: ['part', ''],
    expectedError: /part: the file is now empty/,
  },
  'a broken partial': { good: withPartial, brokenTemplate: ['part', '{{#if}}'], expectedError: /part/ },
  'a deleted partial': {
    good: withPartial,
    brokenTemplate: ['part', undefined],
    expectedError: /partial part not found/,
  },
};

describe('a template that breaks', () => {
  const fixture = new RendererFixture();

  const write = async (name: string, text: string | undefined) => {
    if (text === undefined) await rm(join(fixture.directory, 'templates', name));
    else await fixture.writeTemplate(name, text);
  };
  const defineResource = (extraFields = '') =>
    fixture.writeResource('r', `[template]\nsrc = "main"\ndest = "OUT/f"\nkeys = ["/up"]\n${extraFields}`);
  const readServers = (name = 'f') => fixture.readLines(name).filter((line) => line.startsWith('server'));

  it.each(Object.entries(CASES))(
    'keeps its last good version: %s',
    async (_name, { good, brokenTemplate, expectedError }) => {
      await fixture.put({ '/up/a': '1', '/up/b': '2' });
      for (const [name, text] of Object.entries(good)) await write(name, text);
      await defineResource();
      const renderer = fixture.start();
      await expect.poll(() => readServers()).toEqual(['server 1;', 'server 2;']);
      const [name, text] = brokenTemplate;
      await write(name, text);
      await expect.poll(() => renderer.status()[0]?.error?.message).toMatch(expectedError);
      expect(renderer.status()[0]?.error?.message).toContain('still using the last working version');
      expect(renderer.status()[0]?.state).toBe('failed');
      await fixture.client.delete('/up/b');
      await expect.poll(() => readServers()).toEqual(['server 1;']);
      await fixture.put({ '/up/c': '3' });
      await expect.poll(() => readServers()).toEqual(['server 1;', 'server 3;']);
      await write(name, `${good[name]}# mended\n`);
      await expect.poll(() => fixture.read('f')).toContain('# mended');
      await expect
        .poll(() => renderer.status().map(({ state, error }) => ({ state, error })))
        .toEqual([{ state: 'in sync', error: undefined }]);
    },
  );

  it('keeps its last good version while its output fails the check', async () => {
    await fixture.put({ '/up/a': '1', '/up/b': '2' });
    await write('main', LIST_TEMPLATE);
    await defineResource('check_cmd = "! grep bad {{src}}"\n');
    const renderer = fixture.start();
    await expect.poll(() => readServers()).toEqual(['server 1;', 'server 2;']);
    await write('main', `bad\n${LIST_TEMPLATE}`);
    await expect.poll(() => renderer.status()[0]?.error?.stage).toBe('check');
    expect(renderer.status()[0]?.error?.message).toContain('still using the last working version');
    await fixture.client.delete('/up/b');
    await expect.poll(() => fixture.readLines('f')).toEqual(['server 1;']);
    // Neither version passes the check with this value, so the file is left unchanged.
    await fixture.put({ '/up/c': 'bad' });
    await expect.poll(() => renderer.status()[0]?.error?.message).not.toContain('last working version');
    expect(fixture.readLines('f')).toEqual(['server 1;']);
    await fixture.put({ '/up/c': '3' });
    await expect.poll(() => fixture.readLines('f')).toEqual(['server 1;', 'server 3;']);
    await write('main', `good\n${LIST_TEMPLATE}`);
    await expect.poll(() => fixture.readLines('f')).toEqual(['good', 'server 1;', 'server 3;']);
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
  });

  it('keeps its last good version while its output is not valid for output_format', async () => {
    await fixture.put({ '/up/a': '1' });
    await write('main', '{"a": {{getv "/up/a"}}}');
    await defineResource('output_format = "JSON"\n');
    const renderer = fixture.start();
    await expect.poll(() => fixture.read('f')).toBe('{"a": 1}');
    await write('main', '{"a": {{getv "/up/a"}},}');
    await expect.poll(() => renderer.status()[0]?.error?.message).toMatch(/^the output is not valid JSON: .*line 1/);
    await fixture.put({ '/up/a': '2' });
    await expect.poll(() => fixture.read('f')).toBe('{"a": 2}');
    await fixture.put({ '/up/a': 'two words' });
    await expect.poll(() => renderer.status()[0]?.error?.message).not.toContain('last working version');
    expect(fixture.read('f')).toBe('{"a": 2}');
  });

  it('does not bypass a new `required` with its earlier version after a restart', async () => {
    const runOnce = () => fixture.createRenderer().once(new AbortController().signal);
    await fixture.put({ '/up/h': 'db1' });
    await write('main', 'host={{getv "/up/h" ""}}');
    await defineResource();
    expect(await runOnce()).toBe(0);
    await write('main', 'host={{getv "/up/h" "" | required "set h"}}');
    await fixture.client.delete('/up/h');
    expect([await runOnce(), fixture.read('f')]).toEqual([1, 'host=db1']);
  });

  it.each([
    ['plain', (text: string) => text],
    ['encrypted', (text: string) => KEYS.encrypt(text)],
  ])('does not bypass a new `fail` with its earlier version: %s values', async (_name, encode) => {
    const keyPath = join(fixture.directory, 'keys');
    await writeFile(keyPath, KEY_LINE, { mode: 0o600 });
    await fixture.put({ '/up/n': encode('150') });
    await write('main', '{{getv "/up/n"}}');
    await defineResource();
    const renderer = fixture.start({ keyFile: await SecretKeyFile.read(keyPath, silentLogger) });
    await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
    await write('main', '{{$n := getv "/up/n"}}{{if gt (atoi $n) 100}}{{fail (print $n " is too high")}}{{end}}{{$n}}');
    await expect.poll(() => renderer.status()[0]?.state).toBe('failed');
    expect(renderer.status()[0]?.error?.message).not.toContain('last working version');
    await fixture.put({ '/up/n': encode('99999') });
    const seen = fixture.failures.length;
    await expect.poll(() => fixture.failures.length).toBeGreaterThan(seen + 2);
    expect(fixture.read('f')).toBe('150');
    await fixture.put({ '/up/n': encode('50') });
    await expect.poll(() => [fixture.read('f'), renderer.status()[0]?.state]).toEqual(['50', 'in sync']);
  });

  it('is logged once and published as failed', async () => {
    const errors: string[] = [];
    const log: Logger = { ...silentLogger, error: (fields) => void errors.push((fields as { error: string }).error) };
    await fixture.put({ '/up/a': '1' });
    await write('main', LIST_TEMPLATE);
    await defineResource();
    const states: (string | undefined)[] = [];
    const update = (read: () => readonly { error?: string | undefined }[]) => void states.push(read()[0]?.error);
    fixture.start({ log, publisher: { withOutput: false, update } });
    await expect.poll(() => readServers()).toEqual(['server 1;']);
    await write('main', '{{end}}');
    await expect.poll(() => states.at(-1)).toMatch(/^render: .*main:1/);
    for (const value of ['2', '3']) {
      await fixture.put({ '/up/a': value });
      await expect.poll(() => readServers()).toEqual([`server ${value};`]);
    }
    expect(errors).toHaveLength(1);
  });

  describe('so that the service cannot load it', () => {
    const lines = () => fixture.readLines('f');
    /** The service rejects files that contain "bad", and fails every reload while the file "down" exists. */
    const service = 'test ! -e OUT/down && cat OUT/* | tee -a OUT/../log | { ! grep -q bad; }';
    const countAttempts = () =>
      readFileSync(join(fixture.directory, 'log'), 'utf8')
        .split('\n')
        .filter((line) => line === 'bad').length;

    it('keeps its last good version, even without rollback', async () => {
      await fixture.put({ '/up/a': '1' });
      await write('main', LIST_TEMPLATE);
      await defineResource(`reload_cmd = "${service}"\n`);
      const renderer = fixture.start();
      await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
      await write('main', `bad\n${LIST_TEMPLATE}`);
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('still using the last working version');
      expect(renderer.status()[0]?.error?.stage).toBe('reload');
      for (const value of ['2', '3']) {
        await fixture.put({ '/up/a': value });
        await expect.poll(lines).toEqual([`server ${value};`]);
      }
      expect(countAttempts()).toBe(1);
      await write('main', `good\n${LIST_TEMPLATE}`);
      await expect.poll(lines).toEqual(['good', 'server 3;']);
      await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
      await expect.poll(() => fixture.listFiles()).toEqual(['f']);
    });

    it('stays in place while the service is down', async () => {
      await fixture.put({ '/up/a': '1' });
      await write('main', LIST_TEMPLATE);
      await defineResource(`reload_cmd = "${service}"\n`);
      const renderer = fixture.start({ timing: { retryMinMs: 3_600_000, retryMaxMs: 3_600_000 } });
      await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
      await writeFile(fixture.outPath('down'), '');
      await write('main', `new\n${LIST_TEMPLATE}`);
      await expect.poll(() => fixture.reloads.map(({ ok }) => ok)).toEqual([true, false, false, false, false]);
      await expect.poll(lines).toEqual(['new', 'server 1;']);
      expect(renderer.status()[0]).toMatchObject({ state: 'failed', error: { stage: 'reload' } });
    });
  });

  it.each([
    ['the shared check', 'check_cmd = "! cat OUT/main OUT/other | grep bad"\nreload_cmd = "true"\n', ''],
    ['a per-file check', 'reload_cmd = "true"\n', 'check_cmd = "! grep bad {{src}}"\n'],
    ['the reload', 'reload_cmd = "! cat OUT/main OUT/other | grep bad"\n', ''],
  ])('keeps the last good versions of all files in a group if %s fails', async (_name, common, own) => {
    await fixture.put({ '/up/a': '1' });
    const table = (name: string) => `[[template]]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/up"]\n${own}`;
    await write('main', 'old {{getv "/up/a"}}');
    await write('other', 'old {{getv "/up/a"}}');
    await fixture.writeResource('r', `${common}${table('main')}${table('other')}`);
    const renderer = fixture.start();
    const readBoth = () => [fixture.read('main'), fixture.read('other')];
    await expect.poll(() => renderer.status().map(({ state }) => state)).toEqual(['in sync', 'in sync']);
    await write('other', 'bad {{getv "/up/a"}}');
    await expect.poll(() => renderer.status()[1]?.error?.message).toContain('still using the last working version');
    await write('main', 'new {{getv "/up/a"}}');
    await fixture.put({ '/up/a': '2' });
    await expect.poll(readBoth).toEqual(['old 2', 'old 2']);
    await write('other', 'new {{getv "/up/a"}}');
    await expect.poll(readBoth).toEqual(['new 2', 'new 2']);
    await expect.poll(() => renderer.status().map(({ state }) => state)).toEqual(['in sync', 'in sync']);
    expect(await fixture.listFiles()).toEqual(['main', 'other']);
  });

  it('also uses its last good version for new for_each files', async () => {
    await fixture.put({ '/up/a': '1' });
    await write('main', 'server {{.Value}};');
    await fixture.writeResource('r', '[template]\nsrc = "main"\ndest = "OUT/{{name}}"\nfor_each = "/up"');
    const renderer = fixture.start();
    await expect.poll(() => fixture.read('a')).toBe('server 1;');
    await write('main', '{{end}}');
    await expect.poll(() => renderer.status()[0]?.error).toBeDefined();
    await fixture.put({ '/up/b': '2' });
    await expect.poll(() => fixture.read('b')).toBe('server 2;');
  });

  it('reverts the other files in its resource to their last good versions', async () => {
    await fixture.put({ '/up/a': '1' });
    await write('main', 'old {{getv "/up/a"}}');
    await write('other', 'old {{getv "/up/a"}}');
    const table = (name: string) => `[[template]]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/up"]\n`;
    await fixture.writeResource('r', `reload_cmd = "true"\n${table('main')}${table('other')}`);
    let published: readonly PublishedTemplate[] = [];
    let publications = 0;
    const update = (read: () => readonly PublishedTemplate[]) => {
      published = read();
      publications++;
    };
    const renderer = fixture.start({ publisher: { withOutput: true, update } });
    await expect.poll(() => [fixture.read('main'), fixture.read('other')]).toEqual(['old 1', 'old 1']);
    await write('other', '{{end}}');
    await expect.poll(() => renderer.status()[1]?.error).toBeDefined();
    await write('main', 'new {{getv "/up/a"}}');
    await fixture.put({ '/up/a': '2' });
    await expect.poll(() => [fixture.read('main'), fixture.read('other')]).toEqual(['old 2', 'old 2']);
    // Each retry also renders the new version of the first file, but that must not be published as a change.
    await expect.poll(() => published.map(({ output }) => output)).toEqual(['old 2', 'old 2']);
    const [before, since] = [published, publications];
    await expect.poll(() => publications).toBeGreaterThan(since + 3);
    expect(published.map(({ renderedAt }) => renderedAt)).toEqual(before.map(({ renderedAt }) => renderedAt));
    await write('other', 'new {{getv "/up/a"}}');
    await expect.poll(() => [fixture.read('main'), fixture.read('other')]).toEqual(['new 2', 'new 2']);
  });

  it.each([
    ['has a syntax error', '{{end}}'],
    ['fails to render', '{{getv "/up/typo"}}'],
    ['is empty', ''],
    ['is deleted', undefined],
  ])('holds back an edit of its neighbor while it %s, even if none of its keys change', async (_name, broken) => {
    await fixture.put({ '/up/a': '1' });
    await write('main', 'old {{getv "/up/a"}}');
    await write('other', 'old');
    const table = (name: string) => `[[template]]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/up"]\n`;
    await fixture.writeResource('r', `reload_cmd = "true"\n${table('main')}${table('other')}`);
    const renderer = fixture.start();
    await expect.poll(() => renderer.status().map(({ state }) => state)).toEqual(['in sync', 'in sync']);
    await write('other', broken);
    await expect.poll(() => renderer.status()[1]?.error).toBeDefined();
    await write('main', 'new {{getv "/up/a"}}');
    await fixture.put({ '/up/a': '2' });
    await expect.poll(() => fixture.read('main')).toMatch(/2/);
    expect([fixture.read('main'), fixture.read('other')]).toEqual(['old 2', 'old']);
    await write('other', 'new');
    await expect.poll(() => [fixture.read('main'), fixture.read('other')]).toEqual(['new 2', 'new']);
  });

  it.each([
    ['breaks', 'old {{getv "/up/a"}}'],
    ['breaks and its neighbor is edited', 'new {{getv "/up/a"}}'],
  ])('keeps the version that was being reloaded when it %s', async (_name, main) => {
    const [started, gate] = ['started', 'gate'].map((name) => join(fixture.directory, name)) as [string, string];
    await fixture.put({ '/up/a': '1' });
    for (const name of ['main', 'other']) await write(name, 'old {{getv "/up/a"}}');
    const table = (name: string) => `[[template]]\nsrc = "${name}"\ndest = "OUT/${name}"\nkeys = ["/up"]\n`;
    const reload = `touch ${started}; until [ -e ${gate} ]; do sleep 0.02; done`;
    await fixture.writeResource('r', `reload_cmd = "${reload}"\n${table('main')}${table('other')}`);
    const renderer = fixture.start();
    await expect.poll(() => existsSync(started)).toBe(true);
    await write('main', main);
    await write('other', '{{end}}');
    await expect.poll(() => renderer.status()[1]?.error).toBeDefined();
    await writeFile(gate, '');
    await fixture.put({ '/up/a': '2' });
    await expect.poll(() => [fixture.read('main'), fixture.read('other')]).toEqual(['old 2', 'old 2']);
  });

  it('keeps its last good version across resource and settings changes, unless `keys` changes', async () => {
    await fixture.put({ '/up/a': '1', '/down/a': '9' });
    await write('main', LIST_TEMPLATE);
    await defineResource();
    const accepted: AcceptedVersions = new Map();
    const first = fixture.start({ accepted });
    await expect.poll(() => readServers()).toEqual(['server 1;']);
    await rename(join(fixture.directory, 'templates/main'), join(fixture.directory, 'templates/moved'));
    // The watcher can miss a file that turns into a directory at once.
    await expect.poll(() => first.status()[0]?.error).toBeDefined();
    await mkdir(join(fixture.directory, 'templates/main'));
    await expect.poll(() => first.status()[0]?.error?.message).toContain('EISDIR');
    await defineResource('backup = true');
    await fixture.put({ '/up/a': '2' });
    await expect.poll(() => readServers()).toEqual(['server 2;']);
    await fixture.stop();
    const second = fixture.start({ accepted });
    await fixture.put({ '/up/a': '3' });
    await expect.poll(() => readServers()).toEqual(['server 3;']);
    await fixture.writeResource('r', '[template]\nsrc = "main"\ndest = "OUT/f"\nkeys = ["/down"]');
    await expect.poll(() => second.status()[0]?.error?.message).not.toContain('last working version');
    expect(readServers()).toEqual(['server 3;']);
    expect(existsSync(fixture.outPath('f'))).toBe(true);
  });
});
