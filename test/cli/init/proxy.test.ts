/** test/packaging/proxy-init.test.ts covers the distributions' layouts, and runs the files with real proxies. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { parse } from 'smol-toml';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { runInit } from '../../../cli/init/command.ts';
import { checkConfiguration } from '../../../confd/cli/check-configuration.ts';
import { readSettings } from '../../../confd/cli/settings.ts';
import { addInclude, chooseDest, MAIN_FILE } from '../../../confd/proxies/nginx/main-file.ts';
import { PROXY_NAMES, type ProxyName } from '../../../confd/proxies/proxies.ts';
import { recognizeCopy, TEMPLATE_VERSION } from '../../../confd/proxies/template-copy.ts';
import { Template } from '../../../confd/resources/resource-fields.ts';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { SettingsFile } from '../../../server/programs/setup/settings-file.ts';
import { formatPlainResource, formatUnmarkedCopy } from '../../confd/proxies/plain-files.ts';

const RESOURCE = 'conf.d/routes.toml';
const TEMPLATE = 'templates/routes.tmpl';
const PORTS = { proxy_http_port: 8080, proxy_https_port: 8443 };
const PORT_FLAGS = '--proxy-http-port 8080 --proxy-https-port 8443';

const mainFile = readFileOrEmpty(MAIN_FILE);
/** On RHEL's layout, these tests would add an include to the host's nginx.conf. */
const changesHost = addInclude(mainFile, chooseDest(mainFile)) !== mainFile;

function createFixture() {
  const directory = mkdtempSync(join(tmpdir(), 'roster-init-proxy-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'settings');
  const read = (name: string) => readFileSync(join(directory, name), 'utf8');
  const write = (name: string, text: string, mode = 0o644) => {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text, { mode });
  };
  const loadSettings = async () => (await readSettings([], new SettingsFile(file).variables))!;
  return {
    directory,
    read,
    write,
    init: (line: string) => runInit([...line.split(' '), '--confdir', directory, '--output', file]),
    readSettings: loadSettings,
    readFields: () => parse(read(RESOURCE)).template,
    listTemplates: () => readdirSync(join(directory, 'templates')),
    readFiles() {
      const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
      const files = names.filter((name) => statSync(join(directory, name)).isFile());
      return Object.fromEntries(files.map((name) => [name, read(name)]));
    },
    writePlainFiles(proxy: ProxyName, template = formatUnmarkedCopy(proxy)) {
      write(RESOURCE, formatPlainResource(proxy));
      write(TEMPLATE, template);
      write('settings', 'CONFD_PUBLISH=state\nCONFD_ROUTE_PROBE_PORT=8080\n');
    },
    async check(...warnings: RegExp[]) {
      const output: string[] = [];
      await checkConfiguration(await loadSettings(), {}, (text) => output.push(text));
      expect(output).toEqual([...warnings.map((each) => expect.stringMatching(each)), '1 template: no errors found\n']);
    },
  };
}

// A first run has --force, because the host may have the proxy's own configuration file.
describe.skipIf(changesHost).each(PROXY_NAMES)('roster init renderer --proxy %s', (proxy) => {
  const command = `renderer --proxy ${proxy}`;

  it('writes the default settings and an empty template directory', async () => {
    const { init, check, readFields, listTemplates, read } = createFixture();
    await init(`${command} --force`);
    expect(readFields()).toMatchObject({
      src: 'routes.tmpl',
      proxy,
      proxy_http_port: 80,
      proxy_https_port: 443,
      proxy_access_log: true,
      proxy_old_worker_timeout: '24h',
    });
    expect(listTemplates()).toEqual([]);
    expect(read('settings')).toMatch(/^CONFD_ROUTE_PROBE_PORT=80$/m);
    await check();
  });

  it('keeps the settings for route options until they are removed', async () => {
    const { init, read, readFields } = createFixture();
    await init(`${command} --https-redirect --proxy-upstream-ca none --proxy-max-timeout 1h --force`);
    await init(`${command} --no-access-log`);
    expect(readFields()).toMatchObject({
      proxy_https_redirect: true,
      proxy_upstream_ca: 'none',
      proxy_max_timeout: '1h',
    });
    await init(`${command} --https-redirect=false`);
    expect(readFields()).toMatchObject({ proxy_https_redirect: false, proxy_upstream_ca: 'none' });
    if (proxy !== 'haproxy') return;
    await init(`${command} --trusted-proxies 10.0.0.0/8 --trusted-proxies ::1`);
    expect(readFields()).toMatchObject({ proxy_trusted_proxies: '10.0.0.0/8,::1' });
    await init(`${command} --trusted-proxies=`);
    expect(readFields()).toMatchObject({ proxy_trusted_proxies: '' });
    await init(`${command} --proxy-protocol-from 10.0.1.0/24 --allow-tcp-ports 5432,2222`);
    expect(readFields()).toMatchObject({ proxy_protocol_from: '10.0.1.0/24' });
    expect(read('settings')).toMatch(/^CONFD_ALLOW_TCP_PORTS=5432,2222$/m);
    await expect(init(`${command} --trusted-proxies ::1`)).rejects.toThrow('are mutually exclusive');
  });

  it('keeps earlier settings and edits of the resource, and changes only what is given', async () => {
    const { init, read, write, readFiles, readFields } = createFixture();
    await init(`${command} ${PORT_FLAGS} --no-access-log --proxy-old-worker-timeout 90s --force`);
    expect(readFields()).toMatchObject({ ...PORTS, proxy_access_log: false, proxy_old_worker_timeout: '90s' });
    const edited = `# Ours\n${read(RESOURCE)}mode = "0640"\n`;
    write(RESOURCE, edited);
    const before = readFiles();
    expect(await init(command)).not.toContain(RESOURCE);
    expect(readFiles()).toEqual(before);
    await init(`${command} --proxy-http-port 81`);
    expect(read(RESOURCE)).toBe(edited.replace('8080', '81'));
    expect(read('settings')).toMatch(/^CONFD_ROUTE_PROBE_PORT=81$/m);
  });

  it('writes a marked copy with --write-template, and removes it without', async () => {
    const { init, check, read, readFiles, listTemplates } = createFixture();
    await init(`${command} ${PORT_FLAGS} --force`);
    const before = readFiles();
    await init(`${command} --write-template`);
    expect(recognizeCopy(read(TEMPLATE))).toEqual({ version: TEMPLATE_VERSION, isEdited: false });
    expect(read(TEMPLATE)).toMatch(/\b8080\b.*\b8443\b/s);
    expect(read(TEMPLATE)).not.toContain('verify none');
    await check();
    expect(await init(`${command} --write-template`)).not.toContain(TEMPLATE);
    expect(await init(command)).toMatch(/removed \S+routes\.tmpl/);
    expect([readFiles(), listTemplates()]).toEqual([before, []]);
  });

  it('warns about include files that the template does not apply', async () => {
    const { init, check, write } = createFixture();
    await init(`${command} --force --write-template`);
    write('templates/routes.d/all-hosts.conf', '# Ours\n');
    await check();
    for (const template of ['{{range routes}}{{.Host}}{{end}}', formatUnmarkedCopy(proxy)]) {
      write(TEMPLATE, template);
      await check(/routes\.d are ignored, because \S+routes\.tmpl does not apply them/);
    }
  });

  it('keeps an unmarked copy and its ports with a note, after which the copy can be deleted', async () => {
    const { directory, init, check, read, readFields, writePlainFiles } = createFixture();
    writePlainFiles(proxy);
    expect(await init(command)).toMatch(/note: \S+routes\.tmpl has your edits.*routes\.d\/, and then delete/s);
    expect(read(TEMPLATE)).toBe(formatUnmarkedCopy(proxy));
    expect(read(RESOURCE).replace(/^proxy.*\n/gm, '')).toBe(formatPlainResource(proxy));
    expect(read('settings')).toMatch(/^CONFD_ROUTE_PROBE_PORT=8080$/m);
    rmSync(join(directory, TEMPLATE));
    expect(readFields()).toMatchObject({ proxy, ...PORTS });
    await check();
  });

  it('keeps an unmarked copy and its ports with --force, and saves the resource', async () => {
    const { init, read, readFields, writePlainFiles } = createFixture();
    writePlainFiles(proxy);
    expect(await init(`${command} --force`)).toContain('has your edits');
    expect(readFields()).toMatchObject({ proxy, ...PORTS });
    expect(read(TEMPLATE)).toBe(formatUnmarkedCopy(proxy));
    expect(read('routes.toml.orig')).toBe(formatPlainResource(proxy));
  });

  it('keeps every setting that is not given with --force, even for another proxy', async () => {
    const { init, read, readFields } = createFixture();
    // Debian's Caddy cannot trust a proxy.
    const trusted = proxy === 'caddy' ? '' : '10.0.0.0/8';
    const flags = `--no-access-log --trusted-proxies=${trusted} --https-redirect --proxy-upstream-ca none`;
    await init(`${command} ${PORT_FLAGS} ${flags} --proxy-max-timeout 1h --proxy-old-worker-timeout 90s --force`);
    const [fields, settings] = [readFields(), read('settings')];
    await init(`${command} --force`);
    expect(readFields()).toEqual(fields);
    await init(`renderer --proxy ${PROXY_NAMES.find((other) => other !== proxy)} --force`);
    await init(`${command} --force`);
    expect([readFields(), read('settings')]).toEqual([fields, settings]);
  });
});

describe.skipIf(changesHost)('roster init renderer --proxy', () => {
  it('gives Caddy five minutes to check and to load a file', async () => {
    const { init, readFields } = createFixture();
    await init('renderer --proxy caddy --force');
    expect(Template.parse(readFields())).toMatchObject({ check_cmd_timeout: 300_000, reload_cmd_timeout: 300_000 });
  });

  it.each(['--proxy-http-port 81 --force', '--https-redirect --force', '--no-access-log', '--write-template'])(
    'rejects %s, which would replace an edited template',
    async (flags) => {
      const { init, write, readFiles } = createFixture();
      await init('renderer --proxy nginx');
      write(TEMPLATE, 'first');
      expect(await init('renderer --proxy nginx')).toContain('has your edits');
      const before = readFiles();
      await expect(init(`renderer --proxy nginx --allow-loopback ${flags}`)).rejects.toThrow(
        /routes\.tmpl has your edits.*access rules.*--write-template --force/s,
      );
      expect(readFiles()).toEqual(before);
    },
  );

  it('replaces an edited template with --write-template --force, and keeps every backup', async () => {
    const { init, write, readFiles } = createFixture();
    await init('renderer --proxy nginx');
    for (const edited of ['first', 'second']) {
      write(TEMPLATE, edited);
      await init('renderer --proxy nginx --write-template --force');
      expect(recognizeCopy(readFiles()[TEMPLATE]!)).toMatchObject({ isEdited: false });
    }
    expect(readFiles()).toMatchObject({ 'routes.tmpl.orig': 'first', 'routes.tmpl.orig.2': 'second' });
  });

  it('keeps a probe port that differs from the HTTP port, with a note', async () => {
    const { init, read } = createFixture();
    await init('renderer --proxy nginx --route-probe-port 81');
    expect(await init('renderer --proxy nginx')).toContain('still confirmed on port 81, not 80');
    expect(read('settings')).toMatch(/^CONFD_ROUTE_PROBE_PORT=81$/m);
  });

  it('keeps the HTTP port if the template does not reveal it', async () => {
    const { init, read, readFields, writePlainFiles } = createFixture();
    writePlainFiles('nginx', formatUnmarkedCopy('nginx').replaceAll('listen 8080;', 'listen 10.0.0.1:8080;'));
    await init('renderer --proxy nginx');
    expect(readFields()).toMatchObject(PORTS);
    expect(read('settings')).toMatch(/^CONFD_ROUTE_PROBE_PORT=8080$/m);
  });

  it('adds the settings to a resource with Windows line endings', async () => {
    const { init, check, write, readFields, writePlainFiles } = createFixture();
    writePlainFiles('nginx');
    write(RESOURCE, formatPlainResource('nginx').replaceAll('\n', '\r\n'));
    await init('renderer --proxy nginx');
    expect(readFields()).toMatchObject({ proxy: 'nginx', ...PORTS });
    await check();
  });

  it.each([
    ['is invalid', '[template'],
    ['belongs to another proxy', formatPlainResource('caddy')],
    ['cannot take the settings', 'template = { src = "routes.tmpl", dest = "/etc/nginx/routes.conf" }\n'],
  ])('replaces a resource that %s only with --force', async (_, text) => {
    const { init, check, read, write, readFiles } = createFixture();
    write(RESOURCE, text);
    const before = readFiles();
    await expect(init('renderer --proxy nginx')).rejects.toThrow(/--force.*routes\.toml|routes\.toml.*--force/s);
    expect(readFiles()).toEqual(before);
    await init('renderer --proxy nginx --force');
    expect(read('routes.toml.orig')).toBe(text);
    await check();
  });

  it("does not move the output of the user's own template when --force resets the destination", async () => {
    const { directory, init, read, write } = createFixture();
    write('main.conf', 'http {}');
    write(RESOURCE, formatPlainResource('nginx').replace(/^dest.*/m, `dest = "${directory}/main.conf"`));
    expect(await init('renderer --proxy nginx --force')).toContain(`no longer updates ${directory}/main.conf`);
    expect(read('main.conf')).toBe('http {}');
  });

  it.each([
    ['nginx', 'nginx version: nginx/1.16.1', 'nginx 1.16.1 is not supported; install 1.18 or later'],
    ['haproxy', 'HA-Proxy version 1.8.27 2020/11/06', 'HAProxy 1.8.27 is not supported; install 2.2 or later'],
    ['caddy', 'v2.4.6 h1:abc', 'Caddy 2.4.6 is not supported; install 2.6.2 or later'],
  ])('rejects an old %s, and names the minimum version', async (proxy, banner, message) => {
    const { directory, init, write, readFiles } = createFixture();
    write(`bin/${proxy}`, `#!/bin/sh\necho '${banner}'\n`, 0o755);
    vi.stubEnv('PATH', join(directory, 'bin'));
    onTestFinished(() => void vi.unstubAllEnvs());
    await expect(init(`renderer --proxy ${proxy} --force`)).rejects.toThrow(message);
    expect(Object.keys(readFiles())).toEqual([`bin/${proxy}`]);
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

  it('accepts a certificate directory that does not exist yet', async () => {
    const { directory, init, read } = createFixture();
    expect(await init(`renderer --certificate-dir ${directory}/live`)).toContain(
      `${directory}/live does not exist yet`,
    );
    expect(read('settings')).toContain(`CONFD_CERTIFICATE_DIR=${directory}/live\n`);
  });

  it.each([
    ['agent --endpoints h --proxy nginx', '--proxy applies only to roster init renderer'],
    ['renderer --proxy traefik', 'must be one of nginx, haproxy, caddy'],
    ['renderer --assign-domain shop', 'expected DOMAIN=SERVICE'],
    ['renderer --proxy-http-port 81', 'requires --proxy'],
    ['renderer --write-template', '--write-template requires --proxy'],
    ['renderer --proxy nginx --proxy-http-port 443', 'must differ'],
    ['renderer --proxy nginx --now', 'cannot be combined with --output'],
  ])('rejects "%s" and writes nothing', async (line, message) => {
    const { init, readFiles } = createFixture();
    await expect(init(line)).rejects.toThrow(message);
    expect(readFiles()).toEqual({});
  });
});
