import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { chmod, lstat, mkdir, mkdtemp, readdir, readFile, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readSettings } from '../../../confd/cli/settings.ts';
import { formatUsage } from '../../../confd/cli/settings-table.ts';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import { ConcurrencyLimiter } from '../../../confd/render/concurrency-limiter.ts';
import { loadResources } from '../../../confd/resources/conf-directory.ts';
import { ResourceError } from '../../../confd/resources/template-resource.ts';
import { unifiedDiff } from '../../../confd/targets/diff.ts';
import { STALE_STAGE_MS, StagedFileCleaner } from '../../../confd/targets/stale-stages.ts';
import { createMarker, inspectTarget, removeMarker, stageFile, swapTarget } from '../../../confd/targets/target.ts';
import { TemplateCache } from '../../../confd/templates/template-cache.ts';
import { UsageError } from '../../../core/util/usage-error.ts';
import { OUTPUT_BYTES_MAX, runCommand } from '../../../lib/process/command.ts';
import { parseResourcesWithSchema } from '../../packaging/docgen/fields/schemas.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-confd-'));
});
afterEach(async () => {
  await rm(directory, { recursive: true, force: true });
});

const settings = { templateDir: '/etc/confd/templates', prefix: '', prefixMode: 'replace' } as const;
const minimalResource = 'src = "a.tmpl"\ndest = "/tmp/a"\n';
const parseResourceFile = (text: string) => parseResourcesWithSchema('/x/a.toml', text, settings);
const parseResource = (body: string, overrides: object = {}) =>
  parseResourcesWithSchema('/x/a.toml', `[template]\n${minimalResource}${body}`, { ...settings, ...overrides })[0]!;
const parseTemplate = (body: string, overrides: object = {}) => parseResource(body, overrides).templates[0]!;

describe('template resources', () => {
  it("use confd's defaults", () => {
    expect(parseResource('')).toEqual({
      id: '/x/a.toml#0',
      file: '/x/a.toml',
      templates: [
        {
          file: '/x/a.toml',
          index: 0,
          src: '/etc/confd/templates/a.tmpl',
          engine: undefined,
          dest: '/tmp/a',
          forEach: undefined,
          prefix: '',
          scopes: [],
          mode: undefined,
          uid: undefined,
          gid: undefined,
          createFolders: true,
          backups: 0,
          minKeys: 0,
          holds: true,
          maxShrink: 1,
          checkCommand: undefined,
          checkTimeoutMs: 30_000,
        },
      ],
      together: false,
      checkCommand: undefined,
      checkTimeoutMs: 0,
      reload: {
        action: undefined,
        haproxySocket: undefined,
        timeoutMs: 60_000,
        minIntervalMs: 0,
        probeCommand: undefined,
        probeTimeoutMs: 10_000,
        rollback: false,
      },
      warnings: [],
    });
  });

  it('treat an empty string as an unset field', () => {
    expect(parseResource('check_cmd = ""\nreload_cmd = ""\nmode = ""')).toEqual(parseResource(''));
  });

  it('parse a mode as octal in any notation', () => {
    const modes = ['"0644"', '"644"', '"0o644"', '0o644', '644', '420', '1777', '0o620'].map(
      (mode) => parseTemplate(`mode = ${mode}`).mode,
    );
    expect(modes).toEqual([0o644, 0o644, 0o644, 0o644, 0o644, 0o644, 0o1777, 0o620]);
  });

  it('warn about unknown fields and ignore them', () => {
    const resource = parseResource(
      'description = "main"\nreload_command = "x"\nmin_reload_interval = "5s"\n[other]\na = 1',
    );
    expect(resource.reload.minIntervalMs).toBe(5_000);
    expect(resource.warnings).toEqual([
      'other: unknown field ignored',
      'template.description: unknown field ignored',
      'template.reload_command: unknown field ignored',
    ]);
  });

  it('are loaded only once from a mounted ConfigMap', async () => {
    await mkdir(join(directory, 'conf.d/..2026_01_01'), { recursive: true });
    await writeFile(join(directory, 'conf.d/..2026_01_01/a.toml'), `[template]\n${minimalResource}`);
    await symlink('..2026_01_01', join(directory, 'conf.d/..data'));
    await symlink('..data/a.toml', join(directory, 'conf.d/a.toml'));
    const loaded = await loadResources({ confDir: directory, prefix: '', prefixMode: 'replace' });
    expect(loaded.errors).toEqual([]);
    expect(loaded.resources.map((resource) => resource.file)).toEqual([join(directory, 'conf.d/a.toml')]);
  });

  it('accept every field', () => {
    const resource = parseResource(
      'prefix = "/app/"\nkeys = ["/db/", "web", "/db"]\nmode = "0640"\nowner = "root"\ngroup = "0"\n' +
        'check_cmd = "test -s {{.src}}"\nreload_cmd = ["/bin/true", "{{dest}}"]\ncheck_cmd_timeout = "1m30s"\nreload_cmd_timeout = 5\n' +
        'min_keys = 2\nmax_shrink = "12.5%"\nbackup = true\ncreate_dest_dirs = false\nrollback = true\nprobe_cmd = "curl x"\nprobe_cmd_timeout = "3s"',
    );
    expect(resource.templates[0]).toMatchObject({
      prefix: '/app',
      scopes: ['/app/db', '/app/web'],
      mode: 0o640,
      uid: 0,
      gid: 0,
      checkCommand: 'test -s {{.src}}',
      checkTimeoutMs: 90_000,
      minKeys: 2,
      maxShrink: 0.125,
      backups: 1,
      createFolders: false,
    });
    expect(resource.reload).toEqual({
      action: { kind: 'command', command: ['/bin/true', '{{dest}}'] },
      haproxySocket: undefined,
      timeoutMs: 5_000,
      minIntervalMs: 0,
      probeCommand: 'curl x',
      probeTimeoutMs: 3_000,
      rollback: true,
    });
    expect(parseTemplate('mode = 0o600').mode).toBe(0o600);
    expect(parseTemplate('owner = 33\ngroup = "root"')).toMatchObject({ uid: 33, gid: 0 });
    const upper = parseResourceFile('[Template]\nSrc = "a"\nDest = "/b"\nKeys = ["/k"]');
    expect(upper[0]!.templates[0]!.scopes).toEqual(['/k']);
  });

  it('can share a file and remain independent', () => {
    const resources = parseResourceFile(
      `[[template]]\n${minimalResource}reload_cmd = "x"\n[[template]]\nsrc = "b"\ndest = "/tmp/b"\nmode = 644\nnote = 1`,
    );
    expect(resources.map(({ id, together, templates }) => ({ id, together, dest: templates[0]!.dest }))).toEqual([
      { id: '/x/a.toml#0', together: false, dest: '/tmp/a' },
      { id: '/x/a.toml#1', together: false, dest: '/tmp/b' },
    ]);
    expect(resources[1]!.templates[0]!.mode).toBe(0o644);
    expect(resources[0]!.warnings).toEqual(['template 2.note: unknown field ignored']);
  });

  it('form a group if the file has top-level fields', () => {
    const [resource, ...others] = parseResourceFile(
      `check_cmd = "nginx -t"\nreload_cmd = "nginx -s reload"\n[[template]]\n${minimalResource}[[template]]\nsrc = "b"\ndest = "/tmp/b"`,
    );
    expect(others).toEqual([]);
    expect(resource).toMatchObject({
      together: true,
      checkCommand: 'nginx -t',
      reload: { action: { kind: 'command', command: 'nginx -s reload' } },
      templates: [{ dest: '/tmp/a' }, { dest: '/tmp/b' }],
    });
  });

  it.each([
    [
      `reload_cmd = "x"\n[[template]]\n${minimalResource}reload_cmd = "y"`,
      'template 1.reload_cmd: this field applies to all templates in the file; move it above',
    ],
    [
      `check_cmd = "x {{src}}"\n[template]\n${minimalResource}`,
      "check_cmd: {{src}} and {{dest}} are only valid in a template's check_cmd",
    ],
    [`[[template]]\n${minimalResource}[[template]]\nsrc = "b"`, 'template 2.dest: '],
    [`rollback = true\n[template]\n${minimalResource}`, '/x/a.toml: rollback: requires a reload method'],
    [
      `reload_cmd = "x {{dest}}"\n[[template]]\n${minimalResource}[[template]]\nsrc = "b"\ndest = "/b"`,
      'reload_cmd: {{dest}} cannot be used in a command that runs once for multiple files',
    ],
    [
      `reload_cmd = "x"\nprobe_cmd = "y {{.dest}}"\n[[template]]\n${minimalResource}[[template]]\nsrc = "b"\ndest = "/b"`,
      '/x/a.toml: probe_cmd: {{dest}} cannot be used in a command that runs once for multiple files',
    ],
    [
      `[template]\nsrc = "a"\ndest = "/tmp/{{name}}"\nfor_each = "/a"\nexec_cmd = "x {{dest}}"`,
      'template.exec_cmd: {{dest}} cannot be used in a command that runs once for multiple files',
    ],
  ])('reject %j', (text, message) => {
    expect(() => parseResourceFile(text)).toThrow(message);
  });

  it('substitute {{dest}} in probe_cmd', () => {
    expect(parseResource('reload_cmd = "x"\nprobe_cmd = "test -s {{dest}}"').reload.probeCommand).toBe(
      'test -s /tmp/a',
    );
    const [together] = parseResourceFile(
      `reload_cmd = "x"\nprobe_cmd = ["test", "-s", "{{.dest}}"]\n[template]\n${minimalResource}`,
    );
    expect(together!.reload.probeCommand).toEqual(['test', '-s', '/tmp/a']);
  });

  it('replace or join the prefix, depending on the prefix mode', () => {
    const body = 'prefix = "/app"\nkeys = ["/db"]';
    expect(parseTemplate(body, { prefix: '/prod' }).scopes).toEqual(['/prod/db']);
    expect(parseTemplate(body, { prefix: '/prod', prefixMode: 'join' }).scopes).toEqual(['/prod/app/db']);
    expect(parseTemplate(`${body}\nprefix_mode = "join"`, { prefix: '/prod' }).prefix).toBe('/prod/app');
  });

  it.each([
    ['mode = "888"', /\/x\/a\.toml: template\.mode: /],
    ['mode = "0644x"', /template\.mode/],
    ['uid = -1', /template\.uid/],
    ['owner = "no-such-user"', /template\.owner: unknown user "no-such-user"/],
    ['group = "no-such-group"', /template\.group/],
    ['owner = "root"\nuid = 0', /template\.owner: cannot be combined with uid/],
    ['keys = "/a"', /template\.keys/],
    ['mode = 400', /template\.mode: 400 is a decimal number; use "0400"/],
    ['mode = 888', /template\.mode: 888 is not an octal mode; use a quoted string such as "0644"/],
    ['check_cmd = []', /template\.check_cmd/],
    ['check_cmd_timeout = "soon"', /template\.check_cmd_timeout: must be a duration/],
    ['reload_cmd_timeout = 0', /template\.reload_cmd_timeout/],
    ['reload_cmd = "x {{.src}}"', /template\.reload_cmd: \{\{src\}\} is only valid in check_cmd/],
    ['exec_cmd = ["x", "{{src}}"]', /template\.exec_cmd: \{\{src\}\} is only valid in check_cmd/],
    ['reload_cmd = "x"\nprobe_cmd = "x {{ src }}"', /template\.probe_cmd: \{\{src\}\} is only valid in check_cmd/],
    ['prefix_mode = "both"', /template\.prefix_mode/],
    ['max_shrink = "half"', /template\.max_shrink: must be a percentage such as "50%"/],
    ['backup = 1000', /template\.backup: must be true, false or a number up to 100/],
    ['probe_cmd = "x"', /template\.probe_cmd: requires a reload method/],
    ['reload_cmd = "x"\nreload_url = "http://x/"', /template\.reload_url: cannot be combined with reload_cmd/],
    ['reload_url = "file:///x"', /template\.reload_url: must be an http or https URL/],
    ['reload_pid_file = "/x"\nreload_signal = "LOUD"', /template\.reload_signal: unknown signal "LOUD"/],
    ['reload_cmd = "x"\nreload_signal = "HUP"', /template\.reload_signal: requires reload_pid_file/],
    ['for_each = "/a"', /template\.dest: must contain \{\{name\}\} when for_each is set/],
    ['keys = [', /\/x\/a\.toml: line \d+: /],
  ])('reject %j with an error that names the file and field', (body, message) => {
    expect(() => parseResource(body)).toThrow(ResourceError);
    expect(() => parseResource(body)).toThrow(message);
  });

  it('require src and dest', () => {
    expect(() => parseResourceFile('[template]\ndest = "/a"')).toThrow(/a\.toml: template\.src/);
    expect(() => parseResourceFile('[template]\nsrc = "a"')).toThrow(/a\.toml: template\.dest/);
    expect(() => parseResourceFile('')).toThrow(/a\.toml: the file has no \[template\] table/);
  });

  it('are loaded from nested directories, even if one file is invalid', async () => {
    await mkdir(join(directory, 'conf.d/deep/er'), { recursive: true });
    const write = (name: string, text: string) => writeFile(join(directory, 'conf.d', name), text);
    await write('a.toml', `[template]\n${minimalResource}`);
    await write('bad.toml', 'nonsense');
    await write('deep/er/b.toml', '[template]\nsrc = "b"\ndest = "/tmp/b"');
    await write('same.toml', `[template]\n${minimalResource}`);
    await write('readme.md', 'not a resource');
    const loaded = await loadResources({ confDir: directory, prefix: '', prefixMode: 'replace' });
    expect(loaded.resources.map((resource) => resource.templates[0]!.dest)).toEqual(['/tmp/a', '/tmp/b']);
    expect(loaded.errors.map((error) => error.message)).toEqual([
      expect.stringContaining(`${directory}/conf.d/bad.toml: `),
      `${directory}/conf.d/same.toml: template.dest: /tmp/a is already the destination of ${directory}/conf.d/a.toml`,
    ]);
  });

  it('recompile a template only if its content has changed', async () => {
    const cache = new TemplateCache(directory);
    const path = join(directory, 't');
    await writeFile(path, 'one');
    const [first, concurrent] = await Promise.all([cache.load(path), cache.load(path)]);
    expect(concurrent).toBe(first);
    expect(await cache.load(path)).toBe(first);
    await writeFile(path, 'one');
    cache.invalidate(path);
    expect(await cache.load(path)).toBe(first);
    await writeFile(path, 'two!');
    expect(await cache.load(path)).not.toBe(first);
    cache.retain(new Set());
    await rm(path);
    await expect(cache.load(path)).rejects.toThrow('ENOENT');
  });
});

describe('partials', () => {
  const render = (template: Awaited<ReturnType<TemplateCache['load']>>) =>
    template
      .render(new TrackingReader(new KeyTree(), '', ['']), {
        names: { addresses: () => [], services: () => [] },
        now: new Date(0),
      })
      .toString();

  it('have their byte order mark stripped, like the main template', async () => {
    await writeFile(join(directory, 'main'), '\ufeffa{{> end}}');
    await writeFile(join(directory, 'end'), '\ufeffb\ufeff');
    expect(render(await new TemplateCache(directory).load(join(directory, 'main')))).toBe('ab\ufeff');
  });

  it('are loaded from the templates directory and recompiled when they change', async () => {
    const cache = new TemplateCache(directory);
    const write = (name: string, text: string) => writeFile(join(directory, name), text);
    await mkdir(join(directory, 'common'));
    await write(
      'main',
      '{{> common/server port=80}} {{#> frame}}inner{{/frame}}{{#*inline "own"}}!{{/inline}}{{> own}}',
    );
    await write('common/server.hbs', 'listen {{port}}{{> end}}');
    await write('end', ';');
    await write('frame.hbs', '[{{> @partial-block}}]');
    const first = await cache.load(join(directory, 'main'));
    expect(render(first)).toBe('listen 80; [inner]!');
    expect(await cache.load(join(directory, 'main'))).toBe(first);
    await write('end', ' default;');
    expect(cache.invalidate(join(directory, 'end'))).toContain(join(directory, 'main'));
    expect(render(await cache.load(join(directory, 'main')))).toBe('listen 80 default; [inner]!');
  });

  it.each([
    ['{{> nosuch}}', /partial nosuch not found: neither .*nosuch nor .*nosuch\.hbs exists/],
    ['{{> ../other}}', /partial \.\.\/other is outside/],
  ])('reject %s', async (text, message) => {
    await writeFile(join(directory, 'main'), text);
    await expect(new TemplateCache(directory).load(join(directory, 'main'))).rejects.toThrow(message);
  });
});

describe('Go template includes', () => {
  const write = (name: string, text: string) => writeFile(join(directory, name), text);
  const render = async (cache: TemplateCache) => {
    const tree = new KeyTree();
    tree.set('/a/b', '1');
    const names = { addresses: () => [], services: () => [] };
    const template = await cache.load(join(directory, 'main.tmpl'));
    return template.render(new TrackingReader(tree, '', ['']), { names, now: new Date(0) }).toString();
  };

  it('receive their argument as dot, can be nested, and are recompiled when they change', async () => {
    const cache = new TemplateCache(directory);
    await mkdir(join(directory, 'parts'));
    await write(
      'main.tmpl',
      '{{range gets "/a/*"}}{{include "parts/line.tmpl" .}}{{end}}{{include `end`}} include "x"',
    );
    await write('parts/line.tmpl', '{{.Key}}={{.Value}}{{include "end" 5}}');
    await write('end', '{{with .}}{{.}}{{end}};');
    expect(await render(cache)).toBe('/a/b=15;; include "x"');
    await write('end', '!');
    expect(cache.invalidate(join(directory, 'end'))).toContain(join(directory, 'main.tmpl'));
    expect(await render(cache)).toBe('/a/b=1!! include "x"');
  });

  it.each([
    ['{{include "main.tmpl"}}', /include: more than 10 nested includes/],
    ['{{include "../x"}}', /include: file "\.\.\/x" not found in the templates directory/],
    ['{{$x := "main.tmpl"}}{{include $x}}', /the name must be a string literal/],
    ['{{include "bad"}}', /bad:1:3: /],
  ])('are rejected in %s', async (text, message) => {
    await write('main.tmpl', text);
    await write('bad', '{{nosuch}}');
    await expect(render(new TemplateCache(directory))).rejects.toThrow(message);
  });
});

describe('a target file', () => {
  const createResource = (dest: string, extraFields = '') =>
    parseResourceFile(`[template]\nsrc = "a"\ndest = "${dest}"\n${extraFields}`)[0]!.templates[0]!;

  it('is replaced by a file staged in the same directory, and keeps its mode', async () => {
    const dest = join(directory, 'out');
    await writeFile(dest, 'old', { mode: 0o640 });
    const content = Buffer.from('new');
    const current = await inspectTarget(createResource(dest), content);
    expect(current).toMatchObject({ inSync: false, content: Buffer.from('old'), mode: 0o640, reloadPending: false });
    const staged = await stageFile(createResource(dest), current, content);
    expect(staged).toMatch(/\/\.out\.[0-9a-f]{16}$/);
    expect(await readFile(dest, 'utf8')).toBe('old');
    await swapTarget(staged, dest, content);
    expect(await readFile(dest, 'utf8')).toBe('new');
    expect((await lstat(dest)).mode & 0o7777).toBe(0o640);
    expect(await readdir(directory)).toEqual(['out']);
    expect((await inspectTarget(createResource(dest), content)).inSync).toBe(true);
    expect((await inspectTarget(createResource(dest, 'mode = "0600"'), content)).inSync).toBe(false);
  });

  it('is created with the configured mode, or 0644 by default', async () => {
    const dest = join(directory, 'out');
    const content = Buffer.from('x');
    for (const [extraFields, mode] of [
      ['', 0o644],
      ['mode = "0400"', 0o400],
    ] as const) {
      const resource = createResource(dest, extraFields);
      await swapTarget(await stageFile(resource, await inspectTarget(resource, content), content), dest, content);
      expect((await lstat(dest)).mode & 0o7777).toBe(mode);
    }
  });

  it('is never staged through an existing symbolic link', async () => {
    const dest = join(directory, 'out');
    const victim = join(directory, 'victim');
    await writeFile(victim, 'precious');
    await symlink(victim, join(directory, '.out.0123456789abcdef'));
    const content = Buffer.from('x');
    const current = await inspectTarget(createResource(dest), content);
    await expect(stageFile(createResource(dest), current, content, () => '0123456789abcdef')).rejects.toThrow('EEXIST');
    expect(await readFile(victim, 'utf8')).toBe('precious');
    expect((await lstat(join(directory, '.out.0123456789abcdef'))).isSymbolicLink()).toBe(true);
  });

  it('is replaced if it is a symbolic link, and rejected if it is any other non-regular file', async () => {
    const dest = join(directory, 'out');
    const victim = join(directory, 'victim');
    await writeFile(victim, 'x');
    await symlink(victim, dest);
    const content = Buffer.from('x');
    const current = await inspectTarget(createResource(dest), content);
    expect(current.inSync).toBe(false);
    await swapTarget(await stageFile(createResource(dest), current, content), dest, content);
    expect((await lstat(dest)).isFile()).toBe(true);
    await expect(inspectTarget(createResource(directory), content)).rejects.toThrow('is not a regular file');
    await expect(inspectTarget(createResource('/dev/null'), content)).rejects.toThrow('is not a regular file');
  });

  it('is overwritten in place if a rename cannot replace it', async () => {
    const dest = join(directory, 'out');
    await writeFile(dest, 'a much longer old text');
    const content = Buffer.from('new');
    const current = await inspectTarget(createResource(dest), content);
    const staged = await stageFile(createResource(dest), current, content);
    const { ino } = await lstat(dest);
    await swapTarget(staged, dest, content, () => Promise.reject(Object.assign(new Error('busy'), { code: 'EBUSY' })));
    expect(await readFile(dest, 'utf8')).toBe('new');
    expect((await lstat(dest)).ino).toBe(ino);
    expect(await readdir(directory)).toEqual(['out']);
  });

  it.each([
    [0o644, undefined, 'old'],
    [0o640, undefined, 'secret'],
    [0o644, 0o644, 'secret'],
  ])('if mounted with mode %o, and the resource sets %o, contains "%s"', async (existing, mode, expected) => {
    const dest = join(directory, 'out');
    await writeFile(dest, 'old');
    await chmod(dest, existing);
    const [spec, content] = [{ dest, mode, uid: undefined, gid: undefined, hasSecret: true }, Buffer.from('secret')];
    const staged = await stageFile(spec, await inspectTarget(spec, content), content);
    const swap = swapTarget(staged, spec, content, () =>
      Promise.reject(Object.assign(new Error('busy'), { code: 'EBUSY' })),
    );
    await (expected === 'old' ? expect(swap).rejects.toThrow('all users can read') : swap);
    expect([await readFile(dest, 'utf8'), (await lstat(dest)).mode & 0o777]).toEqual([expected, existing]);
  });

  it('is never visible partially written', async () => {
    const dest = join(directory, 'out');
    const texts = ['a', 'b'].map((letter) => Buffer.alloc(300_000, letter));
    await writeFile(dest, texts[0]!);
    let reading = true;
    let reads = 0;
    const reader = (async () => {
      while (reading) {
        const seen = await readFile(dest);
        expect(texts.some((text) => text.equals(seen))).toBe(true);
        reads++;
      }
    })();
    for (let i = 0; i < 60; i++) {
      const content = texts[i % 2]!;
      const resource = createResource(dest);
      await swapTarget(await stageFile(resource, await inspectTarget(resource, content), content), dest, content);
    }
    reading = false;
    await reader;
    expect(reads).toBeGreaterThan(0);
  });

  it('has a marker file while a reload is pending', async () => {
    const dest = join(directory, 'out');
    await createMarker(dest, 'pending');
    await createMarker(dest, 'pending');
    expect((await inspectTarget(createResource(dest), Buffer.from(''))).reloadPending).toBe(true);
    expect(await readdir(directory)).toEqual(['.out.roster-pending']);
    await removeMarker(dest, 'pending');
    await removeMarker(dest, 'pending');
    expect((await inspectTarget(createResource(dest), Buffer.from(''))).reloadPending).toBe(false);
  });

  it('cleans up only stale stage files left by killed processes', async () => {
    const dest = join(directory, 'out');
    const old = new Date(Date.now() - STALE_STAGE_MS - 60_000);
    for (const name of ['.out.0123456789abcdef', '.out.fedcba9876543210', '.out.notes', 'other']) {
      await writeFile(join(directory, name), '');
      if (name !== '.out.fedcba9876543210') await utimes(join(directory, name), old, old);
    }
    await new StagedFileCleaner().remove(dest, Date.now());
    expect((await readdir(directory)).sort()).toEqual(['.out.fedcba9876543210', '.out.notes', 'other']);
  });

  it('reuses a cached directory listing until a stage file created after the listing could be stale', async () => {
    const stale = new StagedFileCleaner();
    const startMs = Date.now();
    const stage = (name: string) => writeFile(join(directory, `.${name}.0123456789abcdef`), '');
    await stage('gone');
    await stale.remove(join(directory, 'a'), startMs);
    await rm(join(directory, '.gone.0123456789abcdef'));
    await stale.remove(join(directory, 'gone'), startMs);
    await stage('a.b');
    await stale.remove(join(directory, 'a'), startMs + 2 * STALE_STAGE_MS);
    expect(await readdir(directory)).toEqual(['.a.b.0123456789abcdef']);
    await stale.remove(join(directory, 'a.b'), startMs + 2 * STALE_STAGE_MS);
    expect(await readdir(directory)).toEqual([]);
  });
});

describe('commands', () => {
  it('run with or without a shell', async () => {
    expect(await runCommand('echo "a  b"; echo c >&2', 5_000)).toMatchObject({ ok: true, outcome: 'exit status 0' });
    expect((await runCommand(['/bin/echo', '$HOME; x'], 5_000)).output).toBe('$HOME; x\n');
    expect(await runCommand('exit 3', 5_000)).toMatchObject({ ok: false, outcome: 'exit status 3' });
    expect(await runCommand('kill -SEGV $$', 5_000)).toMatchObject({ ok: false, outcome: 'killed by SIGSEGV' });
    expect(await runCommand(['/no/such/program'], 5_000)).toMatchObject({
      ok: false,
      outcome: expect.stringContaining('cannot start'),
    });
  });

  it('have their captured output truncated at the limit', async () => {
    const { output } = await runCommand(`head -c ${OUTPUT_BYTES_MAX + 1} /dev/zero | tr '\\0' x`, 5_000);
    expect(output.length).toBe(OUTPUT_BYTES_MAX);
  });

  it('are killed on timeout', async () => {
    const result = await runCommand(`trap '' TERM; while :; do sleep 300; done`, 200);
    expect(result).toMatchObject({ ok: false, outcome: 'timed out after 0.2 s' });
  });

  it('are killed together with their child processes', async () => {
    const file = join(directory, 'pid');
    const stop = new AbortController();
    const script = `trap '' TERM; (trap '' TERM; sleep 300) & echo $! > ${file}.new; mv ${file}.new ${file}; wait; sleep 300`;
    const running = runCommand(script, 60_000, stop.signal);
    await expect.poll(() => existsSync(file)).toBe(true);
    stop.abort();
    expect(await running).toMatchObject({ ok: false, outcome: 'stopped' });
    const pid = (await readFile(file, 'utf8')).trim();
    // A killed process is either gone or a zombie that its new parent has not reaped yet.
    await expect
      .poll(() => !existsSync(`/proc/${pid}`) || / Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8')))
      .toBe(true);
  });

  it('stop when the signal is aborted, and do not start if it is already aborted', async () => {
    const stop = new AbortController();
    const running = runCommand('sleep 300', 60_000, stop.signal);
    stop.abort();
    expect(await running).toMatchObject({ ok: false, outcome: 'stopped' });
    expect(await runCommand('true', 1_000, stop.signal)).toMatchObject({ ok: false });
  });

  it('do not wait for a daemon that holds their output pipe open', async () => {
    const result = await runCommand('sleep 300 & echo $!', 60_000);
    expect(result.ok).toBe(true);
    process.kill(Number(result.output));
  });
});

describe('unifiedDiff', () => {
  it('matches the output of diff -u', async () => {
    const lines = (...all: (string | number)[]) => all.map((line) => `${line}\n`).join('');
    const pairs: [string, string][] = [
      [
        lines(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20),
        lines(1, 2, 'x', 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 'y', 'z', 20),
      ],
      ['', lines('a')],
      [lines('a', 'b'), ''],
      ['no end', 'no end\n'],
      [lines('a', 'b', 'c'), lines('c', 'a', 'b')],
    ];
    for (const [before, after] of pairs) {
      await writeFile(join(directory, 'a'), before);
      await writeFile(join(directory, 'b'), after);
      let expected = '';
      try {
        execFileSync('diff', ['-u', '--label', 'A', '--label', 'B', join(directory, 'a'), join(directory, 'b')], {
          encoding: 'utf8',
        });
      } catch (error) {
        expected = (error as { stdout: string }).stdout;
      }
      expect(unifiedDiff(before, after, 'A', 'B')).toBe(expected);
    }
  });

  it('shows the whole file as replaced if the comparison takes too long', () => {
    expect(unifiedDiff('a\nb\n', 'b\na\n', 'A', 'B', -1)).toBe('--- A\n+++ B\n@@ -1,2 +1,2 @@\n-a\n-b\n+b\n+a\n');
    expect(unifiedDiff('', 'b\n', 'A', 'B', -1)).toBe('--- A\n+++ B\n@@ -0,0 +1 @@\n+b\n');
  });
});

describe('settings', () => {
  const read = (argv: string[], environment: NodeJS.ProcessEnv = {}) =>
    readSettings(['--confdir', directory, ...argv], environment);

  it('are resolved from flags, the environment, the file and defaults, in that order', async () => {
    await writeFile(
      join(directory, 'confd.toml'),
      'interval = 5\nprefix = "/file"\nnodes = ["http://f:1"]\nwatch = true\nkeepstagefile = true\nlog-level = "debug"\ntable = "x"\n',
    );
    expect(await read([])).toMatchObject({
      intervalMs: 5_000,
      prefix: '/file',
      endpoints: ['http://f:1'],
      watch: true,
      keepStageFile: true,
      logLevel: 'debug',
      onetime: false,
    });
    expect((await read([]))!.warnings).toEqual([
      `${directory}/confd.toml: table has no effect: it only applies to dynamodb`,
    ]);
    const environment = { CONFD_PREFIX: '/env', CONFD_NODE: 'e:1,e:2', CONFD_WATCH: 'false', CONFD_INTERVAL: '' };
    expect(await read([], environment)).toMatchObject({
      prefix: '/env',
      endpoints: ['e:1', 'e:2'],
      watch: false,
      intervalMs: 5_000,
    });
    expect(await read(['-prefix=/flag', '-node', 'a:1', '--node', 'b:2', '-watch'], environment)).toMatchObject({
      prefix: '/flag',
      endpoints: ['a:1', 'b:2'],
      watch: true,
    });
    expect((await read(['--endpoints', 'a:1,b:2'], environment))!.endpoints).toEqual(['a:1', 'b:2']);
  });

  it('have defaults', async () => {
    expect(await read([])).toMatchObject({
      onetime: false,
      watch: false,
      noop: false,
      syncOnly: false,
      intervalMs: 600_000,
      wait: undefined,
      prefix: '',
      prefixMode: 'replace',
      endpoints: ['127.0.0.1:2379'],
      logLevel: 'info',
      warnings: [],
    });
    expect((await read(['--watch']))!.intervalMs).toBe(60_000);
  });

  it('accept flags with one dash or two', async () => {
    expect(
      await read([
        '-onetime',
        '-noop=true',
        '--sync-only',
        '--keep-stage-file=false',
        '-backend',
        'etcdv3',
        '-wait',
        '50ms',
      ]),
    ).toMatchObject({
      onetime: true,
      noop: true,
      syncOnly: true,
      keepStageFile: false,
      wait: { minMs: 50, maxMs: 200 },
    });
  });

  it.each([
    [['--nosuch'], 'unknown flag --nosuch'],
    [['extra'], 'unexpected argument "extra"'],
    [['--interval'], '--interval requires a value: how often to poll the backend'],
    [['--interval', '0'], '"0" for flag --interval: must be greater than 0'],
    [['--wait', '5s:1s'], '"5s:1s" for flag --wait: must be a delay'],
    [['--watch=perhaps'], '"perhaps" for flag --watch: must be true or false'],
    [['--backend', 'consul'], '--backend: "consul" is not supported'],
    [['--log-level', 'loud'], '"loud" for flag --log-level: must be one of'],
    [['--prefix-mode', 'x'], '"x" for flag --prefix-mode: must be one of replace, join'],
    [['--config-file', '/no/such.toml'], '/no/such.toml: ENOENT'],
  ])('reject %j', async (argv, message) => {
    await expect(read(argv)).rejects.toThrow(UsageError);
    await expect(read(argv)).rejects.toThrow(message);
  });

  it('reject unknown fields and wrong types in the file', async () => {
    await writeFile(join(directory, 'confd.toml'), 'intervall = 5');
    await expect(read([])).rejects.toThrow('confd.toml: intervall: unknown setting');
    await writeFile(join(directory, 'confd.toml'), 'watch = "yes"');
    await expect(read([])).rejects.toThrow('confd.toml: watch: expected true or false');
  });

  it('provide usage text', async () => {
    expect(await read(['--help'])).toBeUndefined();
    expect(formatUsage()).toContain('--onetime');
  });
});

describe('ConcurrencyLimiter', () => {
  it('limits concurrent tasks to the number of slots', async () => {
    const slots = new ConcurrencyLimiter(2);
    let running = 0;
    let peak = 0;
    const task = async () => {
      peak = Math.max(peak, ++running);
      await new Promise((resolve) => setImmediate(resolve));
      running--;
      if (peak === -1) throw new Error();
    };
    await Promise.all(Array.from({ length: 7 }, () => slots.run(task)));
    expect(peak).toBe(2);
    await expect(slots.run(() => Promise.reject(new Error('x')))).rejects.toThrow('x');
    await slots.run(task);
  });
});
