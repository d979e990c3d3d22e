import { rename, rm, writeFile } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { type ConfdIo, runConfd } from '../../../confd/cli/cli.ts';
import { formatIdentity } from '../../../confd/cli/renderer-identity.ts';
import { readSettings } from '../../../confd/cli/settings.ts';
import { Mirror } from '../../../confd/keys/mirror.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { freePort } from '../../support/ports.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const closers: (() => unknown)[] = [];
const problems: string[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
  problems.length = 0;
  vi.restoreAllMocks();
});

const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 30_000 });
const toSourcePath = (name: string): string => join(fixture.directory, 'templates', name);

/** Returns the flag, with paths relative to the working directory. */
async function define(name: string, text: string, command = ''): Promise<string[]> {
  await fixture.writeTemplate(name, text);
  return ['-template', `${relative('.', toSourcePath(name))}:${relative('.', fixture.outPath(name))}:${command}`];
}

function run(argv: readonly string[], io: ConfdIo = {}): Promise<number> {
  const stop = new AbortController();
  const record = (fields: object, message: string) => void problems.push(`${message} ${JSON.stringify(fields)}`);
  const log = { ...silentLogger, warn: record, error: record };
  const environment = { HOME: fixture.directory };
  const code = runConfd(argv, stop.signal, { environment, client: fixture.client, log, ...io });
  closers.push(() => {
    stop.abort();
    return code;
  });
  return code;
}

describe('--template', () => {
  it("uses consul-template's dialect for any file name, and accepts a datacenter after a key", async () => {
    await fixture.put({ '/a/b': 'x', '/a/b@corp': 'y' });
    const text = '{{split "," "a,b"}} {{keyOrDefault "a/b@dc1" "-"}} {{key "a/b@corp"}} {{len (tree "a@dc1")}}';
    expect(await run([...(await define('t.tpl', text)), '--onetime'])).toBe(0);
    expect(fixture.read('t.tpl')).toBe('[a b] x y 2');
  });

  it('follows computed keys, writes only complete files, and drops what it no longer reads', async () => {
    await fixture.put({ '/env': 'a', '/a/host': '1', '/a/list/x': 'x', '/b/host': '2', '/dev/host': 'no' });
    const setScopes = vi.spyOn(Mirror.prototype, 'setScopes');
    const text =
      '{{$e := keyOrDefault "env" "dev"}}{{key (print $e "/host")}}{{range ls (print $e "/list")}}{{.Key}}{{end}}';
    const command = `echo "$(cat {{dest}}):a,b" >> ${fixture.outPath('log')}`;
    void run(await define('t.ctmpl', text, command));
    await eventually(() => fixture.readLines('log')).toEqual(['1x:a,b']);
    expect(setScopes.mock.lastCall).toEqual([['/a/list'], ['/env', '/a/host']]);
    await fixture.put({ '/env': 'b' });
    await eventually(() => fixture.readLines('log')).toEqual(['1x:a,b', '2:a,b']);
    expect(setScopes.mock.lastCall).toEqual([['/b/list'], ['/env', '/b/host']]);
    await fixture.put({ '/b/list/y': '' });
    await eventually(() => fixture.read('t.ctmpl')).toBe('2y');
    expect(setScopes.mock.calls.flat(2)).not.toContain('/dev/host');
    await writeFile(toSourcePath('new'), '{{key "a/host"}}');
    await rename(toSourcePath('new'), toSourcePath('t.ctmpl'));
    await eventually(() => fixture.read('t.ctmpl')).toBe('1');
    expect(problems).toEqual([]);
  });

  it('needs permission only on what it reads, and recovers from a key that it may not read', async () => {
    const store = await startEmbedded();
    closers.push(() => store.stop());
    for (const command of [
      'put /pick /ok/a',
      'put /ok/a 1',
      'put /ok/b 2',
      'put /ok self',
      'user add root:pw',
      'user grant-role root root',
      'user add lb:pw',
      'role add lb',
      'user grant-role lb lb',
      'role grant-permission lb readwrite /pick',
      'role grant-permission lb read /ok',
      'role grant-permission lb read /ok/ --prefix',
      'auth enable',
    ]) {
      expect(await rosterctl(['--endpoints', store.endpoint, ...command.split(' ')])).toMatchObject({ code: 0 });
    }
    const client = new Client({ endpoints: [store.endpoint], user: 'lb', password: 'pw' });
    closers.push(() => client.close());
    const flag = await define('t', '{{getv "/ok"}} {{getvs "/ok/*"}} {{getv (getv "/pick") "none"}}');
    const code = await run([...flag, '--onetime'], { client });
    expect([code, problems, fixture.read('t')]).toEqual([0, [], 'self [1 2] 1']);
    void run(flag, { client });
    await client.put('/pick', '/secret');
    await eventually(() => problems).toEqual([expect.stringContaining('cannot read the key \\"/secret\\"')]);
    expect(fixture.read('t')).toBe('self [1 2] 1');
    await client.put('/pick', '/ok/b');
    await eventually(() => fixture.read('t')).toBe('self [1 2] 2');
  });

  it('interleaves more keys and services than the limit on chained lookups', async () => {
    const names = [...'abcdefghijkl'];
    for (const name of names) await fixture.put({ [`/p/${name}`]: name, [`/services/${name}/i`]: '10.0.0.1:80' });
    const flag = await define('t', names.map((name) => `{{len (service (key "${name}"))}}`).join(''));
    expect([await run([...flag, '--onetime', '--prefix', '/p']), fixture.read('t')]).toEqual([0, '1'.repeat(12)]);
  });

  it('previews, checks, and reads other backends and an explicit conf.d', async () => {
    let output = '';
    const print = (text: string | Uint8Array) => {
      output += Buffer.from(text).toString();
    };
    const io = { print, printBytes: print, environment: { NAME: 'db', DB_HOST: 'h' } };
    const flag = await define('t.hbs', '{{#if true}}{{getv (printf "/%s/host" (getv "/name"))}}{{/if}}');
    const args = [...flag, '--backend', 'env'];
    expect([await run([...args, '--stdout'], io), output]).toEqual([0, 'h']);
    expect([await run([...args, '--noop', '--onetime'], io), output]).toEqual([0, expect.stringContaining('+h')]);
    expect(await fixture.listFiles()).toEqual([]);
    await fixture.writeResource('r', '[template]\nsrc = "t.hbs"\ndest = "OUT/r"\nkeys = ["/"]');
    expect(await run([...args, '--check-config', '--confdir', fixture.directory], io)).toBe(0);
    expect(output).toContain('2 templates: no errors found');
    expect(await run([...args, '--onetime', '--confdir', fixture.directory], io)).toBe(0);
    expect([await fixture.listFiles(), problems]).toEqual([['r', 't.hbs'], []]);
  });

  it('publishes and serves its status, and survives a reload of the settings', async () => {
    await fixture.put({ '/a': '1' });
    const address = `127.0.0.1:${await freePort()}`;
    let reload = async () => {};
    const onReload = (callback: typeof reload) => {
      reload = callback;
    };
    void run([...(await define('t', '{{key "a"}}')), '--listen', address, '--publish'], { onReload });
    const readReports = async () =>
      (await fixture.client.getPrefix(PUBLISHED_PREFIX)).kvs.map(({ value }): unknown =>
        JSON.parse(Buffer.from(value).toString()),
      );
    await eventually(readReports).toMatchObject([{ resource: fixture.outPath('t'), prefixes: ['/a'], state: 'ok' }]);
    expect((await fetch(`http://${address}/ready`)).status).toBe(200);
    await reload();
    await fixture.put({ '/a': '2' });
    await eventually(() => fixture.read('t')).toBe('2');
    expect(problems).toEqual([]);
  });

  it('starts with the canary that selects it', async () => {
    const publish = (...args: string[]) =>
      rosterctl(['--endpoints', fixture.endpoint, 'config', 'publish', '/config/web/', ...args]);
    const args = [
      ...(await define('t', '{{key "config/web/port"}}', `cat {{dest}} >> ${fixture.outPath('log')}`)),
      '--publish',
      '--node-name',
      'b',
    ];
    await publish('port=1', '-m', 'First');
    void run(args);
    await eventually(async () => (await publish('port=2', '-m', 'Second', '--canary', 'instance=b')).code).toBe(0);
    await eventually(() => fixture.read('log')).toBe('12');
    await closers.pop()!();
    await rm(fixture.outPath('t'));
    void run(args);
    await eventually(() => fixture.read('log')).toBe('122');
  });

  it('restores the held instances of a directory that it discovers late', async () => {
    const { ID: lease } = await fixture.client.leaseGrant(600);
    const marker = serializeMarker({ leases: { '/services/': lease.toString(16) }, writer: 'app-1', writtenMs: 1 });
    await fixture.put({ '/name': 'web', [`${MARKERS_PREFIX}web/a`]: marker });
    await fixture.client.put('/services/web/a', '10.0.0.1:80', { lease });
    const args = [...(await define('t', '{{getvs (printf "/services/%s/*" (getv "/name"))}}')), '--no-hold-probes'];
    void run(args);
    await eventually(() => fixture.read('t')).toBe('[10.0.0.1:80]');
    await closers.pop()!();
    await Promise.all([fixture.client.delete('/services/web/a'), rm(fixture.outPath('t'))]);
    void run(args);
    await eventually(() => fixture.read('t')).toBeDefined();
    expect(fixture.read('t')).toBe('[10.0.0.1:80]');
  });

  it('gives renderers with different destinations their own identity and state', async () => {
    const read = async (...argv: string[]) => (await readSettings(argv, { HOME: '/home/u' }))!;
    const [a, b] = [await read('--template', 't:a'), await read('--template', 't:b')];
    expect(a).toMatchObject({ watch: true, confDir: undefined, templates: [{ src: resolve('t'), command: '' }] });
    expect(a.stateDir).toMatch(/^\/home\/u\/\.local\/state\/roster\/confd\/\w+$/);
    expect(a.stateDir).not.toBe(b.stateDir);
    expect(formatIdentity(a)).not.toBe(formatIdentity(b));
    expect((await read('--template', 'other:./a:reload')).stateDir).toBe(a.stateDir);
  });

  it.each([
    [['t'], 'expected SRC:DEST'],
    [[':a'], 'expected SRC:DEST'],
    [['t:./t'], 'both a template and a destination'],
    [['t:a', 'u:a'], 'the same destination'],
    [['t:a:cat {{src}}'], 'use {{dest}}'],
  ])('rejects %j', async (texts, message) => {
    await expect(
      readSettings(
        texts.map((text) => `--template=${text}`),
        {},
      ),
    ).rejects.toThrow(message);
  });
});
