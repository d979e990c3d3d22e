import { expect, it, onTestFinished } from 'vitest';
import { requirePeers } from '../../support/peers.ts';
import { Balancer } from './balancer.ts';
import { Visitor } from './visitor.ts';

const CONNECTIONS = 20;

it('serves POST requests on the connections of an HAProxy that can accept no more', async (context) => {
  requirePeers(context, 'haproxy');
  const balancer = new Balancer('haproxy');
  onTestFinished(() => balancer.close());
  await balancer.open();
  await balancer.writeInclude('global', `maxconn ${CONNECTIONS}\n`);
  await balancer.register('web/1', ['web.localhost']);
  await balancer.start([`--confdir=${balancer.confDir}`]);
  const visitor = new Visitor(balancer, 'web.localhost');
  const connections = Array.from({ length: CONNECTIONS }, () => visitor.connect());
  for (const method of ['GET', 'POST']) {
    const statuses = await Promise.all(connections.map((each) => visitor.readStatus('/', { ...each, method })));
    expect(new Set(statuses)).toEqual(new Set([200]));
  }
});
