import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { CONFIGURATIONS_PREFIX } from '../../../model/releases/prefixes.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const PREFIX = '/config/web/';
const TEMPLATE = '{{range getvs "/config/web/*/*"}}{{.}} {{end}}| {{getv "/other" ""}}';

describe('a renderer whose released prefix is deleted', () => {
  const fixture = new RendererFixture();
  const ctl = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: fixture.endpoint } });
  const publish = async (...args: string[]) =>
    expect(await ctl('config', 'publish', PREFIX, ...args, '-m', 'Test')).toMatchObject({ code: 0 });
  const restore = async () =>
    expect(await ctl('config', 'publish', `${PREFIX}@1`, '--force', '-m', 'Restore')).toMatchObject({ code: 0 });
  const deleteKeys = (prefix = PREFIX) => fixture.client.delete(prefix, { prefix: true });
  const expectFile = (content: string) => expect.poll(() => fixture.read('x')).toBe(content);

  async function define(keys = ['/config', '/other'], extra = ''): Promise<void> {
    await fixture.writeTemplate('x', TEMPLATE);
    await fixture.writeResource('x', `[template]\nsrc = "x"\ndest = "OUT/x"\nkeys = ${JSON.stringify(keys)}\n${extra}`);
    await publish('a/n=1', 'b/n=2');
  }

  // Runs before the fixture removes its directory, in which a running renderer would write again.
  const stops: (() => Promise<void>)[] = [];
  afterEach(() => Promise.all(stops.splice(0).map((stop) => stop())));

  function start(...flags: string[]) {
    const stopping = new AbortController();
    const [warnings, written, failures]: [string[], (string | undefined)[], string[]] = [[], [], []];
    const reloads: unknown[] = [];
    const argv = ['--confdir', fixture.directory, '--node-name', 'h1', ...flags];
    const code = runConfd(argv, stopping.signal, {
      environment: {},
      client: fixture.client,
      log: { ...silentLogger, warn: (_fields, message) => void warnings.push(message) },
      hooks: {
        onRender: () => void written.push(fixture.read('x')),
        onReload: (event) => void reloads.push(event),
        onFailure: ({ message }) => void failures.push(message),
      },
    });
    const stop = async (): Promise<void> => {
      stopping.abort();
      await code;
    };
    stops.push(stop);
    return { code, stop, warnings, written, reloads, failures };
  }

  it.each([
    ['watches a parent', ['--watch'], ['/config', '/other']],
    ['watches single keys', ['--watch'], ['/config/web/a/n', '/config/web/b/n', '/other']],
    ['polls', ['--interval', '50ms'], ['/config/web', '/other']],
  ])('keeps the last values until a release empties the prefix, if it %s', async (_name, flags, keys) => {
    await define(keys);
    await fixture.put({ [`${PREFIX}b/n`]: 'hotfix' });
    const { warnings, written } = start(...flags);
    await expectFile('1 hotfix | ');
    await deleteKeys();
    await fixture.put({ '/other': 'new' });
    await expectFile('1 hotfix | new');
    await restore();
    await expectFile('1 2 | new');
    expect(warnings).toEqual([expect.stringContaining(`rosterctl config publish ${PREFIX}@1 --force`)]);
    await publish('--delete', 'a/n', '--delete', 'b/n');
    await expectFile('| new');
    await expect.poll(() => written).toEqual(['1 hotfix | ', '1 hotfix | new', '1 2 | new', '| new']);
  });

  it('applies the deletion of the only part that it reads, and of an unreleased prefix', async () => {
    await define(['/config/web/a', '/other']);
    await fixture.put({ '/other': 'set' });
    const { warnings } = start('--watch');
    await expectFile('1 | set');
    await deleteKeys('/other');
    await expectFile('1 | ');
    await deleteKeys(`${PREFIX}a/`);
    await expectFile('| ');
    expect(warnings.join()).not.toContain('were deleted');
  });

  it('keeps a canary, and reports the deletion until an empty release accepts it', async () => {
    await define();
    start('--watch', '--publish', 'state');
    await expect.poll(async () => (await ctl('config', 'status', PREFIX)).stdout).toContain('1 of 1');
    await publish('b/n=3', '--canary', 'instance=h1');
    await expectFile('1 3 | ');
    await deleteKeys();
    await fixture.put({ '/other': 'new' });
    await expectFile('1 3 | new');
    await ctl('config', 'abort', PREFIX);
    await expectFile('1 2 | new');
    const reason = expect.stringContaining(`all keys under ${PREFIX} were deleted`);
    await expect.poll(() => ctl('config', 'status', PREFIX)).toMatchObject({ code: 2, stdout: reason });
    await expect.poll(() => ctl('failing')).toMatchObject({ code: 1, stdout: reason });
    await publish('--allow-empty');
    await expectFile('| new');
    await expect.poll(async () => (await ctl('config', 'status', PREFIX)).code).toBe(0);
    await expect.poll(async () => (await ctl('failing')).code).toBe(0);
  });

  it.each([
    ['watches a parent', ['--watch'], ['/config', '/other']],
    ['watches single keys', ['--watch'], ['/config/web/a/n', '/config/web/b/n', '/other']],
    ['polls', ['--interval', '50ms'], ['/config/web', '/other']],
  ])('uses the stable release after a restart until the prefix has a key, if it %s', async (_name, flags, keys) => {
    await define(keys, 'reload_cmd = "true"');
    const first = start(...flags);
    await expect.poll(() => first.reloads).toHaveLength(1);
    await first.stop();
    await deleteKeys();
    const { stop, warnings, written, reloads, failures } = start(...flags, '--publish', 'state');
    const reason = expect.stringContaining(`all keys under ${PREFIX} were deleted`);
    await expect.poll(() => ctl('failing')).toMatchObject({ code: 1, stdout: reason });
    await expect
      .poll(async () => (await ctl('config', 'status', PREFIX)).stdout)
      .toContain('h1 is running release 1 but rejected');
    expect({ warnings, written, reloads }).toEqual({ warnings: [reason], written: [], reloads: [] });
    await fixture.put({ '/other': 'new' });
    await expectFile('1 2 | new');
    await fixture.put({ [`${PREFIX}b/n`]: '3' });
    await expectFile('3 | new');
    await expect.poll(() => written).toEqual(['1 2 | new', '3 | new']);
    expect(failures).toEqual([]);
    await stop();
  });

  it('uses only the requested keys of the stable release, until an empty release follows', async () => {
    await define(['/config/web/b']);
    await fixture.writeTemplate('each', '{{.Key}}');
    await fixture.writeResource(
      'each',
      '[template]\nsrc = "each"\ndest = "OUT/each-{{name}}"\nkeys = ["/config/web/b"]\nfor_each = "/config/web/b"\n',
    );
    await deleteKeys();
    start('--watch');
    await expectFile('2 | ');
    await expect.poll(() => fixture.read('each-n')).toBeDefined();
    await publish('--allow-empty');
    await expectFile('| ');
    await expect.poll(() => fixture.read('each-n')).toBeUndefined();
  });

  it('does not bring back a key that was deleted before the rest', async () => {
    await define();
    start('--watch');
    await expectFile('1 2 | ');
    await deleteKeys(`${PREFIX}a/`);
    await expectFile('2 | ');
    await deleteKeys();
    await fixture.put({ '/other': 'new' });
    await expectFile('2 | new');
  });

  it('applies the deletion without a warning or more requests if the records are unreadable', async () => {
    await define();
    const txn = fixture.client.txn.bind(fixture.client);
    let denials = 0;
    const spy = vi.spyOn(fixture.client, 'txn').mockImplementation(async (request, options) => {
      const operations = [...(request.success ?? []), ...(request.failure ?? [])];
      if (!operations.some((each) => each.request_range?.key?.startsWith(CONFIGURATIONS_PREFIX)))
        return txn(request, options);
      // The reader of canaries reads the same records, and may still be starting.
      if (new Error('caller').stack?.includes('deletion-lookup')) denials++;
      throw otherError(GrpcStatus.PERMISSION_DENIED, 'permission denied');
    });
    onTestFinished(() => spy.mockRestore());
    await fixture.put({ '/other': 'set' });
    const { warnings } = start('--watch');
    await expectFile('1 2 | set');
    const atStartup = denials;
    expect(atStartup).toBeGreaterThan(0);
    await deleteKeys();
    await expectFile('| set');
    expect({ denials, warnings }).toEqual({ denials: atStartup, warnings: [] });
  });

  it('applies the deletion with --allow-deleted-prefix or --onetime', async () => {
    await define();
    const { stop } = start('--watch', '--allow-deleted-prefix');
    await expectFile('1 2 | ');
    await deleteKeys();
    await expectFile('| ');
    await stop();
    expect(await start('--onetime').code).toBe(0);
  });
});
