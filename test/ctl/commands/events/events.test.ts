/** `rosterctl events` against real stores and agents. The rules themselves are tested in test/model/events. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { TestDeployment } from '../../../e2e/fleet/deployment.ts';
import { type Store, stores } from '../../stores.ts';

describe.each(stores)('on %s', (kind, start) => {
  const isEtcd = kind === 'etcd';
  let store: Store;
  let fixture: TestDeployment;
  const readJson = async (line: string, user?: string) =>
    JSON.parse((await fixture.ctl(`${line} -w json`, {}, user)).stdout);
  const listMessages = async (line: string, user?: string): Promise<string[]> =>
    (await readJson(line, user)).events.map(({ message }: { message: string }) => message);

  beforeEach(async () => {
    store = await start();
    fixture = new TestDeployment(store.endpoint);
  });
  afterEach(async () => {
    await fixture.close();
    await store.stop();
  });

  it('prints one entry for each action, without values', async () => {
    const services = [
      { name: 'web', port: 81, reads: ['/app/'] },
      { name: 'api', port: 82 },
    ];
    const a = await fixture.startAgent('a', services, ['--on-stop', 'release']);
    await fixture.waitForOutput('service list', /api +1\/[\s\S]*web +1\//);
    const b = await fixture.startAgent('b', services, ['--ttl', '3']);
    await fixture.waitForOutput('service list', /api +2\/[\s\S]*web +2\//);
    for (const line of [
      'node drain a -m kernel',
      'node resume a',
      'put /app/pool hunter2',
      'put /other hunter2',
      'config publish /app/ -m first',
      'config pause /app/',
    ])
      await fixture.prepare(line);
    await a.stop();
    await b.stop('SIGUSR2');
    await fixture.waitForOutput('events web', /expired/);
    expect(await listMessages('events web')).toEqual([
      'web/a:web:81 (127.0.0.1:81) registered',
      'web/b:web:81 (127.0.0.1:81) registered',
      'Drained node a',
      'Resumed node a',
      'Created /app/pool',
      'Published release 1 of /app/',
      'Paused the rollouts of /app/',
      `web/a:web:81 (127.0.0.1:81) ${isEtcd ? 'left' : 'deregistered'}`,
      'Lost contact with b, so web/b:web:81 (127.0.0.1:81) expired',
    ]);
    const { stdout, stderr } = await fixture.ctl('events', { columns: 80 });
    expect(stdout).toMatch(
      isEtcd ? /^rev \d+ +Drained node a\n/m : /^[\d:]{8} {3}Drained node a\n +by .* \(unverified\): kernel\n/m,
    );
    expect(stdout.split('\n').filter((line) => line.length > 80)).toEqual([]);
    expect(stdout + JSON.stringify(await readJson('events'))).not.toContain('hunter2');
    expect(stderr).toMatch(
      isEtcd ? /^The history reaches back to revision 1\. etcd/ : /^The history reaches back to \d/,
    );
  });

  it('says who moved a route or forgot a service, and why', async () => {
    for (const line of [
      'put /catalog/next/1 {"ip":"10.0.0.1","port":80,"routes":["a.com"]}',
      'route move a.com next -m first',
      'put /catalog/last/1 {"ip":"10.0.0.2","port":80,"routes":["a.com"]}',
      'route move a.com last -m launch',
      'service forget next -m retired',
    ])
      await fixture.prepare(line);
    const because = (reason: string) => (isEtcd ? {} : { reason, author: { kind: 'claimed' } });
    expect((await readJson('events next')).events.slice(-2)).toMatchObject([
      { kind: 'route-moved', subject: 'a.com', service: 'last', previousService: 'next', ...because('launch') },
      { kind: 'service-forgotten', service: 'next', ...because('retired') },
    ]);
    if (!isEtcd) expect((await fixture.ctl('events')).stdout).toMatch(/Moved route a.com to next\n +by .*: first\n/);
  });

  it('warns about a name that no service has, but not about a quiet or a former service', async () => {
    for (const line of [
      'put /catalog/quiet/1 {"ip":"10.0.0.1","port":80,"routes":["a.com"]}',
      'put /catalog/former/1 {"ip":"10.0.0.2","port":80}',
      'compaction 3',
      'del /catalog/former/1',
    ])
      await fixture.prepare(line);
    for (const words of ['nosuch', 'a.com', 'nosuch -w json'])
      expect(await fixture.ctl(`events ${words}`)).toMatchObject({
        code: 0,
        stderr: expect.stringContaining(`Warning: nothing is known about service "${words.split(' ')[0]}"`),
      });
    for (const name of ['quiet', 'former'])
      expect((await fixture.ctl(`events ${name}`)).stderr).not.toContain('Warning');
  });

  it('starts at the last compaction', async () => {
    for (const line of [
      'put /a 1',
      'put /_roster/overrides/web/1 {"weight":1}',
      'compaction 3',
      'del /_roster/overrides/web/1',
    ])
      await fixture.prepare(line);
    expect(await readJson('events')).toMatchObject({
      events: [{ kind: 'weight-reset' }],
      historyStart: { revision: 4 },
    });
  });

  it('follows new events, and prints each once', async () => {
    await fixture.prepare('put /a 1');
    const stop = new AbortController();
    let output = '';
    const onStdout = (text: string) => {
      output = text;
    };
    const following = fixture.ctl('events -f -w json', { signal: stop.signal, onStdout });
    for (const key of ['/a', '/b', '/c']) {
      if (key !== '/a') await fixture.prepare(`put ${key} 1`);
      await expect.poll(() => output).toContain(key);
    }
    stop.abort();
    const lines = (await following).stdout.trim().split('\n');
    expect(lines.map((line) => JSON.parse(line).message)).toEqual(['Created /a', 'Created /b', 'Created /c']);
  });

  it('follows an instance from its withdrawal to its deregistration', async () => {
    const put = (state: string) => fixture.prepare(`put /catalog/web/1 {"ip":"10.0.0.1","port":80,"state":"${state}"}`);
    await put('up');
    await put('draining');
    const stop = new AbortController();
    let output = '';
    const onStdout = (text: string) => {
      output = text;
    };
    const following = fixture.ctl('events -f', { signal: stop.signal, onStdout });
    await expect.poll(() => output).toContain('stopped taking traffic');
    await fixture.prepare('del /catalog/web/1');
    await expect.poll(() => output).toContain(isEtcd ? 'left' : 'deregistered');
    stop.abort();
    await following;
  });

  it('selects a period by time, which etcd cannot', async () => {
    for (const key of ['/a', '/b', '/c']) {
      await fixture.prepare(`put ${key} 1`);
      const writtenMs = Date.now();
      await expect.poll(Date.now).toBeGreaterThan(writtenMs + 1);
    }
    expect(await readJson('events --limit 1')).toMatchObject({ events: [{ keys: ['/c'] }], olderEvents: 2 });
    if (isEtcd) {
      expect(await fixture.ctl('events --since 1h')).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('--limit'),
      });
      return;
    }
    const { time } = (await readJson('events')).events[1];
    expect(await listMessages(`events --since ${time} --until ${time}`)).toEqual(['Created /b']);
    expect(await listMessages('events --until 1h')).toEqual([]);
    expect((await fixture.ctl('events --since 1m --until 1h')).stderr).toContain('is earlier than --since');
  });

  it.skipIf(isEtcd)('keeps a crash whose record was written just before --since', async () => {
    for (const line of [
      'put /catalog/web/1 {"ip":"10.0.0.1","port":80}',
      'put /_roster/failures/web/1 {"since":"now","address":"","agent":"a","checks":[],"exited":true}',
    ])
      await fixture.prepare(line);
    const sinceMs = Date.now() + 2;
    await expect.poll(Date.now).toBeGreaterThan(sinceMs);
    await fixture.prepare('del /catalog/web/1');
    expect(await listMessages(`events --since ${new Date(sinceMs).toISOString()}`)).toEqual(['web/1 crashed']);
  });

  it("shows a team's viewer only its own events, and says what it may not read", async () => {
    for (const line of [
      'put /team/a 1',
      'put /other/a 1',
      'user add root:pw',
      'user add viewer:pw --preset viewer --prefix /team/ --service web',
      'user grant-role root root',
      'auth enable',
    ])
      await fixture.prepare(line);
    expect(await listMessages('events', 'viewer:pw')).toEqual(['Created /team/a']);
    expect((await readJson('events web', 'viewer:pw')).unreadable).toEqual([
      '/_roster/renderers/',
      '/_roster/traffic//owners/',
    ]);
    expect((await fixture.ctl('events', {}, 'viewer:pw')).stderr).toMatch(/may not read all of\s+\/services\//);
  });
});
