import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { runConfd } from '../../../confd/cli/cli.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { startEtcd } from '../../support/etcd.ts';
import { startFaultProxy } from '../../support/fault-proxy.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();
const closers: (() => unknown)[] = [];
afterEach(async () => {
  await fixture.stop();
  for (const close of closers.splice(0).reverse()) await close();
});

function connect(endpoint: string, user?: string): Client {
  const client = new Client({ endpoints: [endpoint], ...(user && { user, password: 'pw' }) });
  closers.push(() => client.close());
  return client;
}

async function defineResource(name: string, query: string): Promise<void> {
  await fixture.writeTemplate(name, `{{range service ${query}}}{{.ID}}={{.Weight}}{{if .Held}}*{{end}} {{end}}`);
  await fixture.writeResource(name, `[template]\nsrc = "${name}"\ndest = "OUT/${name}"`);
}

const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 30_000 });

describe('service', () => {
  it('warns once on etcd if it cannot read /catalog/, and fails rather than guessing', async (context) => {
    const etcd = await startEtcd(requirePeers(context, 'etcd').etcd, ['--bcrypt-cost', '4']);
    closers.push(() => etcd.stop());
    for (const command of [
      'put /services/web/a 10.0.0.1:80',
      'put /catalog/web/a {"ip":"10.0.0.1","port":80,"tags":["blue"],"weight":2}',
      'put /catalog/api/a {"ip":"10.0.0.2","port":80}',
      'put /services/db/a 10.0.0.3:80',
      'put /catalog/db/a {"ip":"10.0.0.3","port":80,"tags":["blue"],"weight":3}',
      'user add root:pw',
      'user grant-role root root',
      'user add lb:pw',
      'role add lb',
      'user grant-role lb lb',
      ...['services/web', 'services/api', 'services/db', 'catalog/db'].map(
        (path) => `role grant-permission lb read /${path}/ --prefix`,
      ),
      'auth enable',
    ]) {
      expect(await rosterctl(['--endpoints', etcd.endpoint, ...command.split(' ')])).toMatchObject({ code: 0 });
    }
    const queries = { web: '"web"', db: '"blue.db"', filtered: '"blue.web"', documents: '"api"', denied: '"other"' };
    for (const [name, query] of Object.entries(queries)) await defineResource(name, query);
    const warnings: string[] = [];
    const log = { ...silentLogger, warn: (_fields: object, message: string) => void warnings.push(message) };
    const renderer = fixture.start({ services: { client: connect(etcd.endpoint, 'lb') }, log });
    const errors = () =>
      renderer.status().map(({ error, state }) => /permission on (\S+)/.exec(error?.message ?? '')?.[1] ?? state);
    await eventually(errors).toEqual(['in sync', '/services/other/', '/catalog/api/', '/catalog/web/', 'in sync']);
    expect([await fixture.listFiles(), fixture.read('web'), fixture.read('db')]).toEqual([
      ['db', 'web'],
      'a=1 ',
      'a=3 ',
    ]);
    await connect(etcd.endpoint, 'root').delete('/services/web/a');
    await eventually(() => fixture.read('web')).toBe('');
    expect(warnings).toEqual([expect.stringContaining('only healthy instances')]);
    expect(renderer.trouble).toBeUndefined();
  });

  it('leaves the file unchanged while the store is unreachable', async () => {
    await fixture.put({ '/services/web/a': '10.0.0.1:80' });
    await defineResource('web', '"web"');
    const once = (endpoint: string) =>
      runConfd(
        ['--onetime', '--timeout', '200ms', '--confdir', fixture.directory, '--node', endpoint],
        new AbortController().signal,
        {
          environment: {},
          log: silentLogger,
        },
      );
    expect(await once(fixture.endpoint)).toBe(0);
    const unreachable = `127.0.0.1:${await freePort()}`;
    const renderer = fixture.start({ services: { client: connect(unreachable) } });
    expect(await once(unreachable)).toBe(1);
    await eventually(() => renderer.trouble).toMatch(/stale: the store is unreachable/);
    expect(fixture.read('web')).toBe('a=1 ');
  });

  it('keeps instances that have no hold marker when the store is rebuilt', async () => {
    const rebuilt = await startEmbedded();
    closers.push(() => rebuilt.stop());
    for (const id of ['a', 'b', 'a']) await fixture.put({ [`/services/web/${id}`]: '10.0.0.1:80' });
    const proxy = await startFaultProxy(fixture.endpoint);
    closers.push(() => proxy.close());
    await defineResource('web', '"web"');
    fixture.start({ services: { client: connect(proxy.endpoint) } });
    await eventually(() => fixture.read('web')).toBe('a=1 b=1 ');
    Object.assign(proxy, { target: rebuilt.endpoint }).cut();
    await eventually(() => fixture.read('web')).toBe('a=1* b=1* ');
    expect(fixture.renders.map(({ bytes }) => bytes)).not.toContain(0);
    await connect(rebuilt.endpoint).put('/services/web/c', '10.0.0.2:80');
    await eventually(() => fixture.read('web')).toBe('c=1 ');
  });
});
