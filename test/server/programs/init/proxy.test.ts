import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse } from 'smol-toml';
import { describe, expect, it, onTestFinished } from 'vitest';
import { checkConfiguration } from '../../../../confd/cli/check-configuration.ts';
import { readSettings } from '../../../../confd/cli/settings.ts';
import { PROXY_NAMES } from '../../../../confd/proxies/proxies.ts';
import { Template } from '../../../../confd/resources/resource-fields.ts';
import { runInit } from '../../../../server/programs/init/command.ts';
import { SettingsFile } from '../../../../server/programs/setup/settings-file.ts';

function createFixture() {
  const directory = mkdtempSync(join(tmpdir(), 'roster-init-proxy-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'settings');
  return {
    directory,
    file,
    template: join(directory, 'templates/routes.tmpl'),
    init: (line: string) => runInit([...line.split(' '), '--confdir', directory, '--output', file]),
    readSettings: async () => (await readSettings([], new SettingsFile(file).variables))!,
  };
}

describe('roster init renderer --proxy', () => {
  it.each(PROXY_NAMES)('writes valid files for %s, with a template of under 100 lines', async (proxy) => {
    const { init, template, readSettings } = createFixture();
    await init(`renderer --proxy ${proxy} --force`);
    const output: string[] = [];
    await checkConfiguration(await readSettings(), {}, (text) => output.push(text));
    expect(output).toEqual(['1 template: no errors found\n']);
    expect(readFileSync(template, 'utf8').split('\n').length).toBeLessThan(100);
  });

  it('gives Caddy five minutes to check and to load a file', async () => {
    const { directory, init } = createFixture();
    await init('renderer --proxy caddy --force');
    const { template } = parse(readFileSync(join(directory, 'conf.d/routes.toml'), 'utf8'));
    expect(Template.parse(template)).toMatchObject({ check_cmd_timeout: 300_000, reload_cmd_timeout: 300_000 });
  });

  it('is idempotent, and replaces an edited template only with --force, keeping a copy', async () => {
    const { directory, init, template, file } = createFixture();
    await init('renderer --proxy nginx');
    expect(await init('renderer --proxy nginx')).not.toContain(template);
    writeFileSync(template, 'edited');
    const before = readFileSync(file, 'utf8');
    await expect(init('renderer --proxy nginx --allow-loopback')).rejects.toThrow(/--force.*routes\.tmpl/s);
    expect([readFileSync(template, 'utf8'), readFileSync(file, 'utf8')]).toEqual(['edited', before]);
    await init('renderer --proxy nginx --force');
    expect(readFileSync(join(directory, 'routes.tmpl.orig'), 'utf8')).toBe('edited');
  });

  it('adds routing settings, and keeps the connection', async () => {
    const { directory, init, readSettings } = createFixture();
    await init('renderer --endpoints 10.0.0.1 --proxy nginx');
    await init(`renderer --assign-domain a.com=shop,api --assign-domain *= --certificate-dir ${directory}`);
    expect(await readSettings()).toMatchObject({
      endpoints: ['http://10.0.0.1:2379'],
      publish: 'state',
      certificateDir: directory,
      routePolicy: { domains: { 'a.com': ['shop', 'api'], '*': [] }, allowLoopback: false },
    });
  });

  it.each([
    ['agent --endpoints h --proxy nginx', '--proxy applies only to roster init renderer'],
    ['renderer --proxy traefik', 'must be one of nginx, haproxy, caddy'],
    ['renderer --assign-domain shop', 'expected DOMAIN=SERVICE'],
    ['renderer --proxy-http-port 81', 'requires --proxy'],
    ['renderer --proxy caddy --certificate-dir /', 'obtains its own certificates'],
    ['renderer --proxy nginx --now', 'cannot be combined with --output'],
  ])('rejects "%s" and writes nothing', async (line, message) => {
    const { init, file, template } = createFixture();
    await expect(init(line)).rejects.toThrow(message);
    expect([file, template].filter(existsSync)).toEqual([]);
  });
});
