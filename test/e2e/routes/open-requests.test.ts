/** `drain --wait` with real proxies, and requests that outlast it. */
import { once } from 'node:events';
import { createServer, get, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { it } from 'vitest';
import { Client } from '../../../client/index.ts';
import { PROXY_NAMES } from '../../../confd/proxies/proxies.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { requirePeers } from '../../support/peers.ts';
import { CTL_TIMEOUT_FLAGS, WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';
import { Balancer } from './balancer.ts';

it.concurrent.for(PROXY_NAMES)(
  'waits for a request through %s, and for a stream up to its timeout',
  async (proxy, context) => {
    const { expect, onTestFinished } = context;
    const balancer = new Balancer(proxy, requirePeers(context, proxy)[proxy], 'lb1');
    onTestFinished(() => balancer.close());
    await balancer.open();
    await balancer.start();
    const client = new Client({ endpoints: [balancer.store.endpoint] });
    onTestFinished(() => client.close());
    const ctl = (line: string) =>
      rosterctl(['--endpoints', balancer.store.endpoint, ...CTL_TIMEOUT_FLAGS, ...line.split(' ')]);

    /** Opens a response that sends a byte every 100 ms, and then marks its instance as draining, as an agent would. */
    async function openResponse(name: string, options: string) {
      const server = createServer().listen(0, '127.0.0.1');
      onTestFinished(() => server.close().closeAllConnections());
      await once(server, 'listening');
      const instance = {
        ip: '127.0.0.1',
        port: (server.address() as AddressInfo).port,
        routes: [`${name}.localhost${options}`],
      };
      await client.put(`/catalog/${name}/a`, JSON.stringify(instance));
      expect(await ctl(`service wait ${name} --rendered`)).toMatchObject({ code: 0 });
      const call = get({ host: '127.0.0.1', port: balancer.httpPort, headers: { host: `${name}.localhost` } });
      const response: ServerResponse = (await once(server, 'request'))[1];
      const ticker = setInterval(() => response.writableEnded || response.write('.'), 100);
      onTestFinished(() => clearInterval(ticker));
      const [answer] = await once(call, 'response');
      await client.put(`/catalog/${name}/a`, JSON.stringify({ ...instance, state: 'draining' }));
      return { response, body: text(answer).catch(String) };
    }

    const stream = await openResponse('stream', ':timeout=8s');
    const { code, stderr } = await ctl('service drain stream a --wait');
    expect(stderr).toContain('Warning: stopped waiting after 8s for 1 open connection from lb1 to a\n');
    expect(code).toBe(0);
    stream.response.end();

    const report = await openResponse('report', ':timeout=1h');
    const timedOut = {
      code: 1,
      stderr: expect.stringMatching(/^Waiting up to 1h for 1 open connection from lb1 to a\.\n.*timed out/),
    };
    await expect
      .poll(() => ctl('service drain report a --wait --timeout 3s'), { timeout: WAIT_TIMEOUT_MS })
      .toMatchObject(timedOut);
    const drained = ctl('service drain report a --wait');
    report.response.end('done');
    expect(await drained).toMatchObject({ code: 0, stderr: expect.not.stringContaining('stopped waiting') });
    expect(await report.body).toMatch(/^\.+done$/);
  },
);
