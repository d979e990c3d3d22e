/** Once an update or a reload has failed, the previous file no longer describes the running HAProxy. */
import { rm, writeFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { Workshop } from '../../confd/workshop.ts';
import { requirePeers } from '../../support/peers.ts';
import { GLOBAL, Haproxy } from './process.ts';

const shop = new Workshop();
const head = `${GLOBAL}backend web\n`;

it.for(['keeps running', 'restarts'])('reloads after a partial update if the renderer %s', async (how, context) => {
  const config = `${head} server a 127.0.0.1:1\n`;
  const haproxy = await Haproxy.start(requirePeers(context, 'haproxy').haproxy, config);
  await writeFile(shop.out('haproxy.cfg'), config);
  await shop.put({ '/servers/a': '127.0.0.1:1' });
  await shop.template('haproxy', `${head}{{range gets "/servers/*"}} server {{base .Key}} {{.Value}}\n{{end}}`);
  await shop.resource(
    'haproxy',
    `[template]\nsrc = "haproxy"\ndest = "OUT/haproxy.cfg"\nkeys = ["/servers"]\nhaproxy_socket = "${haproxy.socket}"
reload_cmd = "test ! -e OUT/broken && cp OUT/haproxy.cfg OUT/loaded"`,
  );
  await writeFile(shop.out('broken'), '');
  // HAProxy registers b, and rejects c.
  await shop.put({ '/servers/b': '127.0.0.1:2', '/servers/c': '127.0.0.1:3 rise never' });
  shop.start();
  await expect.poll(() => shop.failures.length).toBeGreaterThan(0);
  expect(await haproxy.table('show servers state web')).toMatchObject([{ srv_name: 'a' }, { srv_name: 'b' }]);

  if (how === 'restarts') await shop.stop();
  for (const name of ['b', 'c']) await shop.client.delete(`/servers/${name}`);
  if (how === 'restarts') shop.start();
  await expect.poll(() => shop.read('haproxy.cfg')).toBe(config);
  await rm(shop.out('broken'));
  await expect.poll(() => shop.read('loaded')).toBe(config);
});
