import { Resolver } from 'node:dns/promises';
import { existsSync, readFileSync } from 'node:fs';
import { appendFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { type ConfdIo, runConfd } from '../../../confd/cli/cli.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { hasOpenssl, TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { startTlsServer } from '../../server/transport/tls/server.ts';
import { startDns } from '../../support/dns.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';

describe('roster confd', () => {
  const pollOptions = { timeout: WAIT_TIMEOUT_MS };
  let directory: string;
  const target = (name = 'x') => join(directory, 'out', name);
  const readTarget = (name?: string) => (existsSync(target(name)) ? readFileSync(target(name), 'utf8') : undefined);

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-command-'));
    for (const name of ['conf.d', 'templates', 'out']) await mkdir(join(directory, name));
    await writeResource('x', '{{range gets "/app/*"}}{{.Key}}={{.Value}} {{end}}');
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  async function writeResource(name: string, template: string, keys = '"/app"'): Promise<void> {
    await writeFile(join(directory, 'templates', `${name}.tmpl`), template);
    const fields = `src = "${name}.tmpl"\ndest = "${target(name)}"\nkeys = [${keys}]\n`;
    await writeFile(join(directory, 'conf.d', `${name}.toml`), `[template]\n${fields}`);
  }

  /** Runs the command to completion and returns its exit code and messages. */
  async function confd(argv: readonly string[], io: ConfdIo = {}) {
    const messages: string[] = [];
    const record = (fields: object, message: string) => void messages.push(`${message} ${JSON.stringify(fields)}`);
    const log = { ...silentLogger, info: record, warn: record, error: record };
    const complain = (text: string) => void messages.push(text);
    const code = await runConfd(['-confdir', directory, ...argv], new AbortController().signal, {
      environment: {},
      log,
      complain,
      ...io,
    });
    return { code, said: messages.join('\n') };
  }

  describe('with a store that requires authentication', () => {
    let store: EmbeddedStore;
    let dns: Awaited<ReturnType<typeof startDns>>;
    beforeAll(async () => {
      store = await startEmbedded();
      dns = await startDns();
      const client = new Client({ endpoints: [store.endpoint] });
      await client.put('/app/a', '1');
      client.close();
      const post = async (path: string, body: object) => {
        const response = await fetch(`http://${store.endpoint}/v3/auth/${path}`, {
          method: 'POST',
          body: JSON.stringify(body),
        });
        expect(response.status).toBe(200);
      };
      await post('user/add', { name: 'root', password: 'secret' });
      await post('role/add', { name: 'root' });
      await post('user/grant', { user: 'root', role: 'root' });
      await post('enable', {});
    });
    afterAll(async () => {
      await store?.stop();
      await dns?.stop();
    });

    it('authenticates with a username and password', async () => {
      const once = ['-onetime', '-node', store.endpoint];
      expect(await confd([...once, '-basic-auth', '-username', 'root', '-password', 'secret'])).toMatchObject({
        code: 0,
      });
      expect(readTarget()).toBe('/app/a=1 ');
      const wrongPassword = await confd([...once, '-username', 'root', '-password', 'wrong']);
      expect(wrongPassword).toMatchObject({ code: 1, said: expect.stringContaining('authentication failed') });
      expect((await confd(once)).code).toBe(1);
    });

    it('discovers the store through SRV records', async () => {
      dns.srv.set('_etcd._tcp.example.com', [{ host: '127.0.0.1', port: Number(store.endpoint.split(':')[1]) }]);
      const resolver = new Resolver();
      resolver.setServers([dns.address]);
      const io = { resolveSrv: (name: string) => resolver.resolveSrv(name) };
      const baseArgs = ['-onetime', '-backend', 'etcd', '-username', 'root', '-password', 'secret'];
      expect(await confd([...baseArgs, '-srv-domain', 'example.com', '-scheme', 'http'], io)).toMatchObject({
        code: 0,
      });
      expect(readTarget()).toBe('/app/a=1 ');
      const noRecords = await confd([...baseArgs, '-srv-record', '_none._tcp.example.com'], io);
      expect(noRecords).toMatchObject({
        code: 1,
        said: expect.stringContaining('SRV records for _none._tcp.example.com'),
      });
    });
  });

  it.skipIf(!hasOpenssl)('presents its client certificate to a store that requires one', async () => {
    const ca = new TestCa('store');
    const [server, client] = [ca.issue('server'), ca.issue('confd')];
    const files = {
      'ca.pem': ca.cert,
      'server.pem': server.cert,
      'server.key': server.key,
      'own.pem': client.cert,
      'own.key': client.key,
    };
    for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
    const path = (name: string) => join(directory, name);
    const store = await startTlsServer(path('data'), [
      '--cert-file',
      path('server.pem'),
      '--key-file',
      path('server.key'),
      '--client-cert-auth',
      '--trusted-ca-file',
      path('ca.pem'),
    ]);
    const endpoint = `https://127.0.0.1:${store.port}`;
    try {
      const tlsFlags = [
        '-client-cert',
        path('own.pem'),
        '-client-key',
        path('own.key'),
        '-client-ca-keys',
        path('ca.pem'),
      ];
      expect(await confd(['-onetime', '-node', endpoint, ...tlsFlags])).toMatchObject({ code: 0 });
      expect(readTarget()).toBe('');
      const unverified = ['-onetime', '-node', endpoint, ...tlsFlags.slice(0, 4)];
      expect(await confd(unverified, { environment: { ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'yes' } })).toMatchObject({
        code: 0,
      });
      expect((await confd(['-onetime', '-node', endpoint, '-client-insecure'])).code).toBe(1);
    } finally {
      await store.stop();
      ca.remove();
    }
  });

  it('merges files and the environment, with the later backend taking precedence', async () => {
    await writeFile(join(directory, 'values.yaml'), 'app: {a: file, b: file}\n');
    const argv = ['-onetime', '-backend', 'file,env', '-file', join(directory, 'values.yaml')];
    expect(await confd(argv, { environment: { APP_B: 'env', APP_C: 'env' } })).toMatchObject({ code: 0 });
    expect(readTarget()).toBe('/app/a=file /app/b=env /app/c=env ');
  });

  it('renders immediately from a static source, even with -watch', async () => {
    const stop = new AbortController();
    const io = { environment: { APP_A: '1' }, log: silentLogger };
    const running = runConfd(['-watch', '-backend', 'env', '-confdir', directory], stop.signal, io);
    await expect.poll(() => readTarget(), pollOptions).toBe('/app/a=1 ');
    stop.abort();
    expect(await running).toBe(0);
  });

  it('reloads its settings on request and keeps the old settings if the new ones are invalid', async () => {
    const writeSettings = (text: string) => writeFile(join(directory, 'confd.toml'), text);
    await writeFile(join(directory, 'a.yaml'), 'app: {a: 1}');
    await writeFile(join(directory, 'b.yaml'), 'app: {b: 2}');
    await writeSettings(`backend = "file"\nfile = "${directory}/a.yaml"\nwatch = true\n`);
    const stop = new AbortController();
    const errors: string[] = [];
    let reload: () => unknown = () => {};
    const running = runConfd(['-confdir', directory], stop.signal, {
      environment: {},
      log: { ...silentLogger, error: (fields) => void errors.push(JSON.stringify(fields)) },
      onReload: (callback) => {
        reload = callback;
      },
    });
    await expect.poll(() => readTarget(), pollOptions).toBe('/app/a=1 ');
    await writeSettings('backend = "mysql"\n');
    reload();
    await expect.poll(() => errors.join(), pollOptions).toContain('mysql');
    await writeFile(join(directory, 'a.yaml'), 'app: {a: still here}');
    await expect.poll(() => readTarget(), pollOptions).toBe('/app/a=still here ');
    await writeSettings(`backend = "file"\nfile = "${directory}/b.yaml"\nwatch = true\n`);
    reload();
    await expect.poll(() => readTarget(), pollOptions).toBe('/app/b=2 ');
    stop.abort();
    expect(await running).toBe(0);
  });

  it('keeps its child process across a settings reload unless the command has changed', async () => {
    const writeValue = (value: string) => writeFile(join(directory, 'a.yaml'), `app: {a: ${value}}`);
    const log = join(directory, 'log');
    const lines = () => (existsSync(log) ? readFileSync(log, 'utf8').trim().split('\n') : []);
    // The child logs when it starts, when it exits, and the file's content on each SIGHUP.
    const defineChild = (name: string, extraFields = '') =>
      writeResource('x', '{{getv "/app/a"}}').then(() =>
        appendFile(
          join(directory, 'conf.d', 'x.toml'),
          `exec_cmd = '''say() { echo "${name} $1" >> ${log}; }; trap 'say "hup $(cat ${target()})"' HUP; trap 'say end; exit' TERM; say start; while :; do sleep 0.05; done'''\nreload_signal = "HUP"\n${extraFields}`,
        ),
      );
    await writeValue('1');
    await defineChild('one');
    const stop = new AbortController();
    let reload: () => unknown = () => {};
    let sessions = 0;
    const running = runConfd(
      ['-watch', '-backend', 'file', '-file', join(directory, 'a.yaml'), '-confdir', directory],
      stop.signal,
      {
        environment: {},
        log: silentLogger,
        onReady: () => {
          sessions++;
        },
        onReload: (callback) => {
          reload = callback;
        },
      },
    );
    const reloadAndWait = async () => {
      const before = sessions;
      reload();
      await expect.poll(() => sessions, pollOptions).toBe(before + 1);
    };
    await expect.poll(lines, pollOptions).toEqual(['one start']);
    await expect.poll(() => sessions, pollOptions).toBe(1);
    await reloadAndWait();
    await writeValue('2');
    await expect.poll(lines, pollOptions).toEqual(['one start', 'one hup 2']);
    await writeFile(join(directory, 'conf.d', 'x.toml'), 'not a resource');
    await reloadAndWait();
    await defineChild('one', 'min_reload_interval = "10ms"\n');
    await reloadAndWait();
    await writeValue('3');
    await expect.poll(lines, pollOptions).toEqual(['one start', 'one hup 2', 'one hup 3']);
    await defineChild('two');
    await reloadAndWait();
    await expect.poll(() => lines().slice(3).sort(), pollOptions).toEqual(['one end', 'two start']);
    stop.abort();
    expect(await running).toBe(0);
    expect(lines().at(-1)).toBe('two end');
  });
});
