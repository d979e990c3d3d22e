import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { silentLogger } from '../../../lib/log/log.ts';

const VALUES = 'services: {web: {a: "10.0.0.1:80"}}\napp: {x: 1, y: {z: 2}}\nprod: {app: {x: 3}}\n';

describe('a template that reads keys outside `keys`', () => {
  let directory: string;
  const warnings: string[] = [];
  const errors: string[] = [];
  const log = {
    ...silentLogger,
    warn: (_: object, message: string) => void warnings.push(message),
    error: (fields: object) => void errors.push((fields as { error?: string }).error ?? ''),
  };

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-outside-'));
    await mkdir(join(directory, 'conf.d'));
    await mkdir(join(directory, 'templates'));
    await writeFile(join(directory, 'v.yaml'), VALUES);
    await writeFile(join(directory, 'out'), 'server 10.0.0.1:80;\n');
    warnings.length = 0;
    errors.length = 0;
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  const run = async (...argv: string[]) => {
    let printed = '';
    const print = (text: string) => {
      printed += text;
    };
    const io = { environment: {}, log, print, printBytes: (bytes: Uint8Array) => print(Buffer.from(bytes).toString()) };
    const code = await runConfd(['--confdir', directory, ...argv], new AbortController().signal, io);
    return { code, printed };
  };
  const render = () => run('--onetime', '--backend', 'file', '--file', join(directory, 'v.yaml'));
  const defineResource = async (template: string, fields = '') => {
    await writeFile(join(directory, 'templates/t'), template);
    await writeFile(join(directory, 'conf.d/r.toml'), `[template]\nsrc = "t"\ndest = "${directory}/out"\n${fields}`);
  };
  const readOutput = () => readFile(join(directory, 'out'), 'utf8');

  it.each([
    ['no keys declared', ''],
    ['unrelated keys declared', 'keys = ["/app"]'],
    ['a sibling prefix declared', 'keys = ["/services/web-admin"]'],
  ])('does not empty a file: %s', async (_, fields) => {
    await defineResource('{{range gets "/services/web/*"}}server {{.Value}};\n{{end}}', fields);
    expect((await render()).code).toBe(1);
    expect(await readOutput()).toBe('server 10.0.0.1:80;\n');
    expect(errors[0]).toBe(
      'the file would become empty: the template reads /services/web/*, which "keys" does not cover, so the lookup returns nothing; add "/services/web" to "keys"',
    );
    await defineResource('{{range gets "/services/web/*"}}server {{.Value}};\n{{end}}', 'keys = ["/services/web"]');
    expect((await render()).code).toBe(0);
  });

  it.each([
    ['{{range getvs "/services/web/*"}}{{end}}', '/services/web/*', 'add "/services/web" to "keys"'],
    ['{{#each (getvs "/services/web/*")}}{{/each}}', '/services/web/*', 'add "/services/web" to "keys"'],
    ['{{range ls "/services"}}{{end}}', '/services', 'add "/services" to "keys"'],
    ['{{range lsdir "/services"}}{{end}}', '/services', 'add "/services" to "keys"'],
    ['{{if exists "/services/web/a"}}{{end}}', '/services/web/a', 'add "/services/web/a" to "keys"'],
    ['{{$x := getv "/port" "80"}}', '/port', 'add "/port" to "keys"'],
    ['{{range "/services" | ls}}{{end}}', '/services', 'add "/services" to "keys"'],
    ['{{range gets "app/*"}}{{end}}', 'app/*', 'start the path with "/"'],
  ])('warns once, as --check-config does: %s', async (template, path, remedy) => {
    await defineResource(`listen 80;${template}`, 'keys = ["/app"]');
    const message = `the template reads ${path}, which "keys" does not cover, so the lookup returns nothing; ${remedy}`;
    expect(await run('--check-config')).toEqual({
      code: 0,
      printed: `warning: ${directory}/conf.d/r.toml: ${message}\n1 template: no errors found\n`,
    });
    expect((await render()).code).toBe(0);
    expect(await readOutput()).toBe('listen 80;');
    expect(warnings).toEqual([message]);
  });

  it('reports a repeated prefix and suggests a fix for the missing key', async () => {
    await defineResource('x{{getv "/prod/app/x"}}', 'prefix = "/prod"\nkeys = ["/app"]');
    expect((await render()).code).toBe(1);
    expect(errors[0]).toMatch(/key does not exist: \/prod\/app\/x.*; omit the prefix \/prod, which is stripped/);
  });

  it.each([
    '{{range ls "/"}}{{.}}{{end}}{{getv "/app/x"}}{{range gets "/app/y/*"}}{{.Value}}{{end}}',
    '{{/* gets "/services/*" */}}{{range gets "/*/x"}}{{.Value}}{{end}}{{range gets "/*/*"}}{{end}}',
    '{{print `getv "/services/web/a"`}}',
    '{{! gets "/services/*" }}{{!-- getv "/x" --}}{{#gets "/app/*"}}{{value}}{{/gets}}',
  ])('does not warn about %s', async (template) => {
    await defineResource(template, 'keys = ["/app"]');
    expect((await run('--check-config')).printed).toBe('1 template: no errors found\n');
    expect((await render()).code).toBe(0);
    expect(warnings).toEqual([]);
  });

  it('fails min_keys if `keys` lists no paths', async () => {
    await defineResource('{{range gets "/app/*"}}{{end}}x', 'min_keys = 1');
    expect((await render()).code).toBe(1);
    expect(errors).toContain('min_keys requires 1 key, but "keys" lists no paths');
  });
});
