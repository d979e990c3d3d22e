/** Tests the health check settings of the template in docs/load-balancing.md on a server added at runtime. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import { expect, it, onTestFinished, type TestContext } from 'vitest';
import { planUpdate, type Update } from '../../../confd/reload/haproxy/changes.ts';
import { HaproxyRuntime } from '../../../confd/reload/haproxy/runtime.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { BIND, GLOBAL_SECTION, Haproxy } from './process.ts';

const page = readFileSync(new URL('../../../docs/load-balancing.md', import.meta.url), 'utf8');
const template = /^defaults\n.*?(?=^\{\{- range)/ms.exec(page)![0];
const ERROR_LIMIT = Number(/error-limit (\d+)/.exec(template)![1]);

/** Each request makes one connection attempt. After the first health check, only requests affect the server's state. */
async function start(context: TestContext) {
  const port = await freePort();
  const held: ServerResponse[] = [];
  const upstream = createServer((request, response) => {
    if (request.url === '/hold') held.push(response);
    else response.end('ok');
  });
  onTestFinished(() => upstream.close().closeAllConnections());
  const listen = () => once(upstream.listen(port, '127.0.0.1'), 'listening');
  await listen();
  const empty = `${GLOBAL_SECTION}${template.replace('bind :80', BIND)}  retries 0\n`;
  const haproxy = await Haproxy.start(requirePeers(context, 'haproxy').haproxy, empty);
  const changes = planUpdate(empty, `${empty}  server a 127.0.0.1:${port} check inter 1h\n`);
  await new HaproxyRuntime(haproxy.socket).apply(changes as Update);
  const readRow = async () => (await haproxy.queryTable('show stat web 4 -1', ','))[0]!;
  await expect.poll(readRow).toMatchObject({ check_status: 'L4OK' });
  const send = async (count: number) => {
    for (let i = 0; i < count; i++) await haproxy.request('/');
  };
  return { haproxy, upstream, held, listen, send, readRow };
}

it('ejects a server after consecutive failed connections, and restores it when it recovers', async (context) => {
  const { upstream, listen, send, readRow } = await start(context);
  upstream.close();
  await send(ERROR_LIMIT - 1);
  await listen();
  await send(1);
  upstream.close();
  await send(ERROR_LIMIT - 1);
  expect(await readRow()).toMatchObject({ status: 'UP', chkdown: '0' });
  await send(1);
  expect(await readRow()).toMatchObject({ status: 'DOWN' });
  await listen();
  await expect.poll(readRow).toMatchObject({ status: 'UP' });
});

it('does not eject a server whose responses stall and then fail', async (context) => {
  const { haproxy, held, readRow } = await start(context);
  const requests = Array.from({ length: ERROR_LIMIT * 2 }, () => haproxy.request('/hold'));
  await expect.poll(() => held.length).toBe(requests.length);
  for (const response of held) response.destroy();
  expect(new Set(await Promise.all(requests))).toEqual(new Set(['status 502']));
  expect(await readRow()).toMatchObject({ status: 'UP', chkdown: '0' });
});
