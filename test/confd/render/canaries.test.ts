import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { PUBLISHED_PREFIX, type PublishedTemplate } from '../../../model/renderer-report.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const PREFIX = '/config/web/';

describe('a canary release on renderers', () => {
  const fixture = new RendererFixture();
  const ctl = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: fixture.endpoint } });
  const publish = (...args: string[]) => ctl('config', 'publish', ...args);
  const status = async () => JSON.parse((await ctl('config', 'status', PREFIX, '-w', 'json')).stdout);
  const readReports = async () => {
    const { kvs } = await fixture.client.getPrefix(PUBLISHED_PREFIX);
    return Object.fromEntries(
      kvs.map(({ key, value }) => {
        const { runs, refuses } = JSON.parse(Buffer.from(value).toString()) as PublishedTemplate;
        return [byteStringToUtf8(key).slice(PUBLISHED_PREFIX.length), { runs, refuses }];
      }),
    );
  };

  /** Host `a` reads a parent of the configuration prefix, and host `b` reads individual keys under it. */
  const KEYS: Readonly<Record<string, string>> = {
    a: '["/config"]',
    b: '["/config/web/port", "/config/web/pool"]',
  };

  /** Starts a renderer per host, all with the same template. Each target is named after its host. */
  const run = async (
    extraFields = '',
    hosts = ['a', 'b'],
    template = 'port {{getv "/config/web/port"}} pool {{getv "/config/web/pool"}}',
  ) => {
    const stop = new AbortController();
    const codes = hosts.map(async (host) => {
      const directory = join(fixture.directory, host);
      for (const name of ['conf.d', 'templates']) await mkdir(join(directory, name), { recursive: true });
      await writeFile(join(directory, 'templates/x'), template);
      const resource = `[template]\nsrc = "x"\ndest = "${fixture.outPath(host)}"\nkeys = ${KEYS[host]}\n${extraFields.replace('DEST', fixture.outPath(host))}`;
      await writeFile(join(directory, 'conf.d/x.toml'), resource);
      const argv = ['-watch', '-confdir', directory, '-publish', 'state', '-node-name', host];
      return runConfd(argv, stop.signal, { environment: {}, client: fixture.client });
    });
    for (const host of hosts) {
      await expect.poll(async () => (await readReports())[`${host}/x.toml`]?.runs, { timeout: 30_000 }).toBeDefined();
    }
    return async () => {
      stop.abort();
      expect(new Set(await Promise.all(codes))).toEqual(new Set([0]));
    };
  };
  const waitUntilSettled = () =>
    expect.poll(async () => (await ctl('config', 'status', PREFIX)).code, { timeout: 30_000 }).toBe(0);

  it('is rendered by the selected hosts, and by all hosts after promotion', async () => {
    await publish(PREFIX, 'port=1', 'pool=1', '-m', 'First');
    const stop = await run();
    const runs = (release: number) => ({ runs: { [PREFIX]: release }, refuses: undefined });
    await expect.poll(readReports).toEqual({ 'a/x.toml': runs(1), 'b/x.toml': runs(1) });
    const { stdout } = await publish(PREFIX, 'port=2', 'pool=2', '-m', 'Second', '--canary', 'instance=b');
    expect(stdout).toContain('on 1 of 2 instances (b)');
    await expect.poll(readReports).toEqual({ 'a/x.toml': runs(1), 'b/x.toml': runs(2) });
    expect([fixture.read('a'), fixture.read('b')]).toEqual(['port 1 pool 1', 'port 2 pool 2']);
    await fixture.put({ [`${PREFIX}port`]: '9' });
    await expect.poll(() => fixture.read('a')).toBe('port 9 pool 1');
    await expect.poll(() => fixture.read('b')).toBe('port 9 pool 2');
    await fixture.put({ [`${PREFIX}port`]: '1' });
    await publish(`${PREFIX}@2`);
    await waitUntilSettled();
    expect(await readReports()).toEqual({ 'a/x.toml': runs(2), 'b/x.toml': runs(2) });
    expect([fixture.read('a'), fixture.read('b')]).toEqual(['port 2 pool 2', 'port 2 pool 2']);
    await stop();
  });

  it.each([
    ['a check', 'check_cmd = "! grep 99 {{src}}"\n', /^x\.toml: check: ! grep 99/],
    ['the child process', `exec_cmd = "! grep 99 DEST && exec sleep 60"\n`, /^x\.toml: exec_cmd exited: exit status 1/],
    ['the reload', 'reload_cmd = "! grep 99 {{dest}}"\n', /^x\.toml: reload: /],
    ['the reload (with rollback)', 'reload_cmd = "! grep 99 {{dest}}"\nrollback = true\n', /^x\.toml: reload: /],
  ])('is reverted on a host where %s rejects it', async (_name, extraFields, reason) => {
    await publish(PREFIX, 'port=1', 'pool=1', '-m', 'First');
    const stop = await run(extraFields);
    await publish(PREFIX, 'port=2', 'pool=99', '-m', 'Second', '--canary', 'instance=b');
    const rejection = { release: 2, why: expect.stringMatching(reason) };
    await expect
      .poll(async () => (await readReports())['b/x.toml'])
      .toEqual({ runs: { [PREFIX]: 1 }, refuses: { [PREFIX]: rejection } });
    expect(fixture.read('b')).toBe('port 1 pool 1');
    expect((await status()).programs).toEqual([
      { name: 'a', labels: {}, runs: 1, due: 1 },
      { name: 'b', labels: {}, runs: 1, due: 2, refuses: rejection },
    ]);
    // The files still track key changes.
    await fixture.put({ [`${PREFIX}pool`]: '3' });
    await expect.poll(() => fixture.read('b')).toBe('port 1 pool 3');
    await fixture.put({ [`${PREFIX}pool`]: '1' });
    await publish(`${PREFIX}@1`);
    await waitUntilSettled();
    await stop();
  });

  it('is neither started on a renderer that ignores its keys, nor promoted if the files stay the same', async () => {
    await publish(PREFIX, 'port=1', 'pool=1', '-m', 'First');
    const stop = await run('', ['a'], '{{if eq (getv "/config/web/pool") "9"}}large{{end}}');
    const canary = (edit: string) => publish(PREFIX, edit, '-m', 'Next', '--canary', '1', '--promote-after', '1s');
    await expect
      .poll(async () => (await publish(PREFIX, 'port=2', '--canary', '1', '--plan')).stderr)
      .toContain('no instance reads a key that the release changes');
    expect(await canary('pool=2')).toMatchObject({ code: 1, stderr: expect.stringContaining('proves nothing') });
    await waitUntilSettled();
    expect(await canary('pool=9')).toMatchObject({ code: 0 });
    expect(fixture.read('a')).toBe('large');
    await stop();
  });

  it('is used from the first render by a renderer that starts during the canary', async () => {
    await publish(PREFIX, 'port=1', 'pool=1', '-m', 'First');
    const stopFirst = await run('', ['b']);
    await publish(PREFIX, 'port=2', 'pool=2', '-m', 'Second', '--canary', 'instance=b');
    await expect.poll(() => fixture.read('b')).toBe('port 2 pool 2');
    await stopFirst();
    // Remove the file so that it is rewritten and the check sees every version.
    await rm(fixture.outPath('b'));
    const seen = fixture.outPath('seen');
    const stop = await run(`check_cmd = "cat {{src}} >> ${seen}"\n`, ['b']);
    await stop();
    expect(fixture.read('seen')).toBe('port 2 pool 2');
  });
});
