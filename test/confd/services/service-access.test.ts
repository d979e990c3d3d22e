import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { runConfd } from '../../../confd/program/cli.ts';
import { silentLogger } from '../../../lib/host/log.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { startRoster } from '../../support/roster.ts';
import { slowLine } from '../../support/slow-line.ts';
import { Workshop } from '../workshop.ts';

const shop = new Workshop();
const closers: (() => unknown)[] = [];
afterEach(async () => {
  await shop.stop();
  for (const close of closers.splice(0).reverse()) await close();
});

function connect(endpoint: string, user?: string): Client {
  const client = new Client({ endpoints: [endpoint], ...(user && { user, password: 'pw' }) });
  closers.push(() => client.close());
  return client;
}

async function define(name: string, query: string): Promise<void> {
  await shop.template(name, `{{range service ${query}}}{{.ID}}={{.Weight}}{{if .Held}}*{{end}} {{end}}`);
  await shop.resource(name, `[template]\nsrc = "${name}"\ndest = "OUT/${name}"`);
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
    for (const [name, query] of Object.entries(queries)) await define(name, query);
    const warnings: string[] = [];
    const log = { ...silentLogger, warn: (_fields: object, message: string) => void warnings.push(message) };
    const renderer = shop.start({ services: { client: connect(etcd.endpoint, 'lb') }, log });
    const errors = () =>
      renderer.status().map(({ error, state }) => /permission on (\S+)/.exec(error?.message ?? '')?.[1] ?? state);
    await eventually(errors).toEqual(['in sync', '/services/other/', '/catalog/api/', '/catalog/web/', 'in sync']);
    expect([await shop.files(), shop.read('web'), shop.read('db')]).toEqual([['db', 'web'], 'a=1 ', 'a=3 ']);
    await connect(etcd.endpoint, 'root').delete('/services/web/a');
    await eventually(() => shop.read('web')).toBe('');
    expect(warnings).toEqual([expect.stringContaining('only healthy instances')]);
    expect(renderer.trouble).toBeUndefined();
  });

  it('leaves the file unchanged while the store is unreachable', async () => {
    await shop.put({ '/services/web/a': '10.0.0.1:80' });
    await define('web', '"web"');
    const once = (endpoint: string) =>
      runConfd(
        ['--onetime', '--timeout', '200ms', '--confdir', shop.folder, '--node', endpoint],
        new AbortController().signal,
        {
          environment: {},
          log: silentLogger,
        },
      );
    expect(await once(shop.endpoint)).toBe(0);
    const nowhere = `127.0.0.1:${await freePort()}`;
    const renderer = shop.start({ services: { client: connect(nowhere) } });
    expect(await once(nowhere)).toBe(1);
    await eventually(() => renderer.trouble).toMatch(/stale: the store is unreachable/);
    expect(shop.read('web')).toBe('a=1 ');
  });

  it('keeps instances that have no hold marker when the store is rebuilt', async () => {
    const rebuilt = await startRoster();
    closers.push(() => rebuilt.stop());
    for (const id of ['a', 'b', 'a']) await shop.put({ [`/services/web/${id}`]: '10.0.0.1:80' });
    const line = await slowLine(shop.endpoint);
    closers.push(() => line.close());
    await define('web', '"web"');
    shop.start({ services: { client: connect(line.endpoint) } });
    await eventually(() => shop.read('web')).toBe('a=1 b=1 ');
    Object.assign(line, { target: rebuilt.endpoint }).cut();
    await eventually(() => shop.read('web')).toBe('a=1* b=1* ');
    expect(shop.renders.map(({ bytes }) => bytes)).not.toContain(0);
    await connect(rebuilt.endpoint).put('/services/web/c', '10.0.0.2:80');
    await eventually(() => shop.read('web')).toBe('c=1 ');
  });
});
