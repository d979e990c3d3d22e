import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Browser } from '../console/browser.ts';
import { TestProcess } from '../e2e/discovery/harness.ts';
import { findExecutable, releaseDir } from '../support/executable.ts';
import { requirePeers } from '../support/peers.ts';
import { freePort } from '../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../support/timeouts.ts';
import { BareRoot } from './bare-root.ts';
import { findMissingDocumentation } from './documentation.ts';
import { fetchStatus } from './roster-command.ts';
import { formatLicenseTitle, formatPackageName, readLicenseTitles, readSbom } from './sbom.ts';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const executable = findExecutable();

/** Starts a web server that responds with `name`. */
async function serveName(name: string): Promise<{ port: number; server: Server }> {
  const server = createServer((_, response) => response.end(name));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return { port: (server.address() as AddressInfo).port, server };
}

describe.skipIf(executable === undefined)('standalone executable', () => {
  let directory = '';
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'roster-executable-'));
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  it.each([
    ['roster', ['version']],
    ['rosterctl', ['version']],
    ['rosterctl', ['get', '--help']],
    ['roster', ['serve', '--help']],
    ['roster', ['confd', '--help']],
  ])('embeds a code cache that V8 accepts for %s %j', (argv0, args) => {
    const env = { NODE_DEBUG: 'roster' };
    const { status, stdout, stderr } = spawnSync(executable!, args, { argv0, env, encoding: 'utf8' });
    expect(status).toBe(0);
    expect(stdout).toContain(argv0);
    const states = Array.from(stderr.matchAll(/: code cache (\w+)$/gm), ([, state]) => state);
    expect(states.length).toBeGreaterThan(3);
    expect(stderr).not.toMatch(/rejected|missing/);
  });

  it('writes a systemd unit that runs the same executable', () => {
    const [config, unit] = [join(directory, 'roster.yaml'), join(directory, 'roster.service')];
    const { status, stderr } = spawnSync(executable!, ['init', '--name', 'a', '--config', config, '--unit', unit]);
    expect({ status, stderr: `${stderr}` }).toEqual({ status: 0, stderr: '' });
    expect(readFileSync(unit, 'utf8')).toContain(`\nExecStart=${executable} serve --config-file ${config}\n`);
  });

  it('runs the demo and its services, and leaves no files behind', async () => {
    const actor = new TestProcess(executable!, ['dev'], { TMPDIR: directory });
    let output = '';
    actor.child.stdout!.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
    try {
      await expect.poll(() => output, POLL_OPTIONS).toMatch(/server 127\.0\.0\.1:\d+ .*; # web-2/);
    } finally {
      await actor.kill('SIGINT');
    }
    expect(readdirSync(directory).filter((name) => name.startsWith('roster-dev'))).toEqual([]);
  });
});

describe.skipIf(executable === undefined || process.getuid?.() !== 0)('standalone executable in an empty root', () => {
  let root: BareRoot;
  let endpoint = '';
  const servers: Server[] = [];
  let nginx: TestProcess | undefined;
  beforeAll(async () => {
    root = new BareRoot(executable!);
    endpoint = `127.0.0.1:${await freePort()}`;
  });
  afterAll(async () => {
    await nginx?.kill('SIGTERM');
    await root?.remove();
    for (const server of servers) server.close();
  });
  const ctl = (...args: string[]) => root.run('rosterctl', '--endpoints', endpoint, ...args);

  it('serves the store and console, and writes only to the data directory', async () => {
    const before = root.listFiles();
    const url = `http://${endpoint}`;
    const urls = [
      '--listen-client-urls',
      url,
      '--advertise-client-urls',
      url,
      '--listen-peer-urls',
      'http://127.0.0.1:0',
    ];
    const store = root.start('roster', 'serve', '--data-dir', '/data/store', ...urls);
    await expect.poll(() => fetchStatus(`${url}/readyz`), { ...POLL_OPTIONS, message: store.stderr }).toBe(200);

    const watch = root.start('rosterctl', '--endpoints', endpoint, 'watch', '/a');
    let watchOutput = '';
    watch.child.stdout!.on('data', (text: Buffer) => {
      watchOutput += text;
    });
    // The watch may start after the first writes, so keep writing until it sees one.
    await expect
      .poll(() => {
        expect(ctl('put', '/a', 'apple')).toEqual({ status: 0, output: 'OK\n' });
        return watchOutput;
      }, POLL_OPTIONS)
      .toContain('PUT\n/a\napple\n');
    await watch.kill('SIGTERM');
    expect(ctl('get', '/a').output).toBe('/a\napple\n');

    const page = await (await fetch(`${url}/console/`)).text();
    const [, script] = /<script [^>]*src="\.\/([^"]+)"/.exec(page)!;
    expect(await (await fetch(`${url}/console/${script}`)).text()).toBe(readFileSync(`dist/console/${script}`, 'utf8'));
    const browser = new Browser(url);
    await browser.open();
    // The search runs in a worker thread.
    expect((await browser.send('/console/api/search?q=ap%2Ble&regex')).text).toContain('"match":"apple"');

    // Validation runs in a worker thread, which bundles the YAML parser.
    expect(ctl('put', '/_roster/schemas//b/', '{"additionalProperties": {"type": "array"}}').status).toBe(0);
    expect(ctl('put', '/b/list.yaml', '[a]').status).toBe(0);
    expect(ctl('put', '/b/list.yaml', 'a: b').output).toContain('/b/list.yaml: expected a list (schema of /b/)');

    const written = root.listFiles().filter((path) => !before.includes(path));
    expect(written.filter((path) => !path.startsWith('data/store'))).toEqual([]);
  });

  it('registers a service and keeps a local nginx up to date', async (context) => {
    const { nginx: binary } = requirePeers(context, 'nginx');
    const [one, two] = [await serveName('one'), await serveName('two')];
    servers.push(one.server, two.server);
    const proxy = await freePort();
    const buildDefinition = (port: number) => `[[service]]\nname = "web"\nip = "127.0.0.1"\nport = ${port}\n`;
    root.write('etc/services/web.toml', buildDefinition(one.port));
    root.write('etc/confd/templates/nginx.tmpl', buildNginxTemplate(join(root.directory, 'run'), proxy));
    root.write(
      'etc/confd/conf.d/nginx.toml',
      `[template]
src = "nginx.tmpl"
dest = "/run/nginx.conf"
keys = ["/services/web"]
reload_pid_file = "/run/nginx.pid"
`,
    );
    const agent = ['--no-docker', '--files', '/etc/services', '--state-dir', '/data/agent', '--endpoints', endpoint];
    const registrator = root.start('roster', 'registrator', ...agent);
    await expect.poll(() => ctl('get', '--prefix', '/services/web').output, POLL_OPTIONS).toContain(`:${one.port}`);
    const confd = root.start('roster', 'confd', '--watch', '--node', endpoint, '--confdir', '/etc/confd');
    const file = join(root.directory, 'run/nginx.conf');
    // The renderer briefly removes the file, to see whether it is why the reload fails.
    await expect.poll(() => confd.stderr, POLL_OPTIONS).toContain('reload failed');
    await expect.poll(() => root.listFiles(), { ...POLL_OPTIONS, message: confd.stderr }).toContain('run/nginx.conf');

    nginx = new TestProcess(binary, ['-p', root.directory, '-e', join(root.directory, 'run/error.log'), '-c', file]);
    const fetchViaProxy = () =>
      fetch(`http://127.0.0.1:${proxy}`).then(
        (response) => response.text(),
        () => '',
      );
    await expect.poll(fetchViaProxy, POLL_OPTIONS).toBe('one');
    root.write('etc/services/web.toml', buildDefinition(two.port));
    await expect.poll(fetchViaProxy, { ...POLL_OPTIONS, message: `${registrator.stderr}${confd.stderr}` }).toBe('two');
  });

  it('checks passwords', () => {
    for (const command of [
      ['user', 'add', 'root:secret'],
      ['auth', 'enable'],
    ])
      expect(ctl(...command).status).toBe(0);
    expect(ctl('--user', 'root:secret', 'get', '/a')).toEqual({ status: 0, output: '/a\napple\n' });
    expect(ctl('--user', 'root:wrong', 'get', '/a').output).toContain('invalid user ID or password');
  });
});

function buildNginxTemplate(directory: string, port: number): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${directory}/${name};`,
  );
  return `daemon off; worker_processes 1; pid ${directory}/nginx.pid; error_log ${directory}/error.log;
events {}
http {
  access_log off; ${temporary.join(' ')}
  upstream web { {{range gets "/services/web/*"}}server {{.Value}};{{else}}server 127.0.0.1:1 down;{{end}} }
  server { listen 127.0.0.1:${port}; location / { proxy_pass http://web; } }
}
`;
}

describe.skipIf(executable === undefined)('executable archive', () => {
  const releases = dirname(releaseDir);
  let directory = '';
  let archive: string | undefined;
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'roster-archive-'));
    archive = readdirSync(releases).find((name) => name.endsWith(`-linux-${process.arch}.tar.gz`));
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  it('has a valid checksum and runs from the extracted directory', () => {
    execFileSync('sha256sum', ['--check', '--quiet', 'SHA256SUMS'], { cwd: releases });
    execFileSync('tar', ['-xzf', join(releases, archive!), '-C', directory]);
    const program = join(directory, archive!.replace('.tar.gz', ''), 'rosterctl');
    expect(execFileSync(program, ['version'], { env: {}, encoding: 'utf8' })).toMatch(/^rosterctl version: \d/);
  });

  it('includes the manual, its schemas and the security policy', () => {
    expect(findMissingDocumentation(join(directory, archive!.replace('.tar.gz', '')))).toEqual([]);
  });

  it('includes the licenses of all bundled components', () => {
    const text = readFileSync(join(directory, archive!.replace('.tar.gz', ''), 'licenses.txt'), 'utf8');
    const names = text.split(`\n${'-'.repeat(80)}\n\n`).map((entry) => entry.split(' ')[0]);
    const native = ['lmdb', 'liblmdb', 'lz4', 'koffi', 'node-addon-api', 'Node.js'];
    expect(names).toEqual(expect.arrayContaining([...native, 'hono', 'yaml', 'bcryptjs', 'preact']));
  });

  it("has an SBOM with the npm archive's components, Node.js and the native addons", () => {
    const top = join(directory, archive!.replace('.tar.gz', ''));
    const { components } = readSbom(join(top, 'roster.cdx.json'));
    expect(components.map(formatLicenseTitle)).toEqual(readLicenseTitles(join(top, 'licenses.txt')));
    expect(components).toEqual(expect.arrayContaining(readSbom('dist/roster.cdx.json').components));

    const versions = Object.fromEntries(
      components.map((component) => [formatPackageName(component), component.version]),
    );
    const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'));
    const addons = [`@lmdb/lmdb-linux-${process.arch}`, `@koromix/koffi-linux-${process.arch}`];
    for (const name of [...addons, 'lmdb', 'koffi', 'bcryptjs'])
      expect(versions[name], name).toBe(packages[`node_modules/${name}`].version);
    const { major, minor, patch } = createRequire(import.meta.url)('lmdb').version;
    expect(versions.liblmdb).toBe(`${major}.${minor}.${patch}`);
    // The executable embeds the Node.js headers URL as `process.release.headersUrl`.
    expect(readFileSync(join(top, 'roster')).includes(`/node-v${versions['Node.js']}-headers.tar.gz`)).toBe(true);
  });
});
