/** The second pass of HAProxy before 3.0 must not use up what the requests themselves need. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished, type TestContext } from 'vitest';
import { TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { requirePeers } from '../../support/peers.ts';
import { Instance } from './application.ts';
import { Balancer, eventually } from './balancer.ts';
import { Visitor } from './visitor.ts';

const HOST = 'web.localhost';

async function start(context: TestContext, maxconn: number) {
  requirePeers(context, 'haproxy', 'openssl');
  const listener = createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const instance = await Instance.start(listener);
  const balancer = new Balancer('haproxy');
  onTestFinished(() => {
    instance.crash();
    return balancer.close();
  });
  await balancer.open();
  const authority = new TestCa('saturation');
  const { cert, key } = authority.issue('web', { altNames: `DNS:${HOST}` });
  authority.remove();
  await writeFile(join(balancer.certificateDir, 'web.pem'), cert + key);
  await balancer.writeInclude('global', `maxconn ${maxconn}\n`);
  await balancer.register('web/1', [HOST, `${HOST}/rpc:grpc`], { port: instance.port });
  await balancer.start([`--confdir=${balancer.confDir}`]);
  return { instance, visitor: new Visitor(balancer, HOST) };
}

it('serves POST requests on the connections of an HAProxy that can accept no more', async (context) => {
  const { visitor } = await start(context, 20);
  const connections = Array.from({ length: 20 }, () => visitor.connect());
  for (const method of ['GET', 'POST']) {
    const statuses = await Promise.all(connections.map((each) => visitor.readStatus('/', { ...each, method })));
    expect(new Set(statuses)).toEqual(new Set([200]));
  }
});

it('serves a burst of POST requests over HTTP/2', async (context) => {
  const { instance, visitor } = await start(context, 200);
  const connections = [visitor.connect('HTTP/2'), visitor.connect('HTTP/2')];
  for (const each of connections) expect(await visitor.readStatus('/', each)).toBe(200);
  const statuses = connections.flatMap((each) =>
    Array.from({ length: 100 }, () => visitor.readStatus('/hang', { ...each, method: 'POST' })),
  );
  const listOpen = () => instance.deliveries.filter(({ response }) => !response.writableEnded);
  await eventually(() => listOpen().length).toBe(statuses.length);
  for (const { response } of listOpen()) response.end();
  expect(new Set(await Promise.all(statuses))).toEqual(new Set([200]));
});
