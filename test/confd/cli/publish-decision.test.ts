import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../client/etcd/client.ts';
import { runConfd } from '../../../confd/cli/cli.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';
import { RendererFixture } from '../renderer-fixture.ts';

const fixture = new RendererFixture();

it('writes nothing to etcd by default, even if etcd is unreachable at first', async (context) => {
  const store = await startEtcd(requirePeers(context, 'etcd').etcd);
  const client = new Client({ endpoints: [store.endpoint] });
  onTestFinished(() => {
    client.close();
    return store.stop();
  });
  await client.put('/app/a', '1');
  await store.kill();
  await fixture.writeTemplate('x', '{{getv "/app/a"}}');
  await fixture.writeResource('x', '[template]\nsrc = "x"\ndest = "OUT/x"\nkeys = ["/app"]');
  const stop = new AbortController();
  const args = ['--watch', '--confdir', fixture.directory, '--node', store.endpoint];
  const done = runConfd(args, stop.signal, { environment: {} });
  await store.start();
  await expect.poll(() => fixture.read('x')).toBe('1');
  await client.put('/app/a', '2');
  await expect.poll(() => fixture.read('x')).toBe('2');
  stop.abort();
  expect(await done).toBe(0);
  const { revision, kvs } = await client.getPrefix('/');
  expect(kvs).toMatchObject([{ mod_revision: revision, version: 2 }]);
});
