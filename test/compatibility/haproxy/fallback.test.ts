/** Once an update or a reload has failed, the previous file no longer describes the running HAProxy. */
import { rm, writeFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { RendererFixture } from '../../confd/renderer-fixture.ts';
import { requirePeers } from '../../support/peers.ts';
import { GLOBAL_SECTION, Haproxy } from './process.ts';

const fixture = new RendererFixture();
const head = `${GLOBAL_SECTION}backend web\n`;

it.for(['keeps running', 'restarts'])('reloads after a partial update if the renderer %s', async (mode, context) => {
  const config = `${head} server a 127.0.0.1:1\n`;
  const haproxy = await Haproxy.start(requirePeers(context, 'haproxy').haproxy, config);
  await writeFile(fixture.outPath('haproxy.cfg'), config);
  await fixture.put({ '/servers/a': '127.0.0.1:1' });
  await fixture.writeTemplate('haproxy', `${head}{{range gets "/servers/*"}} server {{base .Key}} {{.Value}}\n{{end}}`);
  await fixture.writeResource(
    'haproxy',
    `[template]\nsrc = "haproxy"\ndest = "OUT/haproxy.cfg"\nkeys = ["/servers"]\nhaproxy_socket = "${haproxy.socket}"
reload_cmd = "test ! -e OUT/broken && cp OUT/haproxy.cfg OUT/loaded"`,
  );
  await writeFile(fixture.outPath('broken'), '');
  // HAProxy registers b, and rejects c.
  await fixture.put({ '/servers/b': '127.0.0.1:2', '/servers/c': '127.0.0.1:3 rise never' });
  fixture.start();
  await expect.poll(() => fixture.failures.length).toBeGreaterThan(0);
  expect(await haproxy.queryTable('show servers state web')).toMatchObject([{ srv_name: 'a' }, { srv_name: 'b' }]);

  if (mode === 'restarts') await fixture.stop();
  for (const name of ['b', 'c']) await fixture.client.delete(`/servers/${name}`);
  if (mode === 'restarts') fixture.start();
  await expect.poll(() => fixture.read('haproxy.cfg')).toBe(config);
  await rm(fixture.outPath('broken'));
  await expect.poll(() => fixture.read('loaded')).toBe(config);
});
