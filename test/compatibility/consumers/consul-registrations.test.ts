/** Replays the registrations of Spring Cloud Consul 2023.0.3 and Patroni 4.1.5 with their default settings. */
import { Resolver } from 'node:dns/promises';
import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { createRecordingLog, type RunningStore, startStore } from '../../registrator/store.ts';
import { eventually } from '../../registrator/wait.ts';
import { freePort } from '../../support/ports.ts';

const signals = new EventEmitter();
const resolver = new Resolver();
const application = createServer((_request, response) => response.end());
let store: RunningStore;
let exitCode: Promise<number>;
let apiUrl: string;
let port: number;

beforeAll(async () => {
  store = await startStore();
  port = await freePort();
  await once(application.listen(port, '127.0.0.1'), 'listening');
  const [apiPort, dnsPort] = [await freePort(), await freePort()];
  apiUrl = `http://127.0.0.1:${apiPort}`;
  resolver.setServers([`127.0.0.1:${dnsPort}`]);
  const flags = `--no-docker --endpoints ${store.endpoint} --hostname h1 --ip 10.0.0.7 --layout json
    --api ${apiPort} --dns-listen ${dnsPort} --dns-domain consul`;
  exitCode = runRegistrator(flags.split(/\s+/), { env: {}, signals, log: createRecordingLog() });
  await eventually('the agent is ready', async () => (await fetch(`${apiUrl}/ready`).catch(() => undefined))?.ok);
});
afterAll(async () => {
  signals.emit('SIGTERM');
  await exitCode;
  application.close();
  await store?.stop();
});

async function put(path: string, body?: object): Promise<void> {
  const response = await fetch(`${apiUrl}/v1/agent/service/${path}`, { method: 'PUT', body: JSON.stringify(body) });
  expect([response.status, await response.text()]).toEqual([200, '']);
}
const listPassing = async (name: string) => (await fetch(`${apiUrl}/v1/health/service/${name}?passing`)).json();

it('Spring Cloud Consul reads back its hostname, ID and metadata', async () => {
  const service = {
    ID: 'orders',
    Tags: [],
    Address: 'localhost',
    Meta: { apiVersion: '2', secure: 'false' },
    Port: port,
  };
  const Check = { Interval: '10s', HTTP: `http://localhost:${port}/actuator/health`, Header: {} };
  await put('register', { ...service, Name: 'orders', Check });
  await expect.poll(() => listPassing('orders')).toMatchObject([{ Service: service }]);
  expect(await resolver.resolveSrv('orders.service.consul')).toMatchObject([{ name: 'localhost', port }]);
  expect(await resolver.resolve4('orders.service.consul')).toEqual(['10.0.0.7']);
  await put('deregister/orders');
  await expect.poll(() => listPassing('orders')).toEqual([]);
});

it("Patroni moves the primary's DNS name during a failover", async () => {
  const register = (member: number, ...tags: string[]) =>
    put('register', {
      name: 'shop',
      id: `shop/pg${member}`,
      address: `10.0.1.${member}`,
      port: 5432,
      tags,
      enabletagoverride: true,
      checks: [
        { http: `http://127.0.0.1:${port}/${tags[0]}`, interval: '5s', DeregisterCriticalServiceAfter: '150.0s' },
      ],
    });
  const pollAddresses = (role: string) => expect.poll(() => resolver.resolve4(`${role}.shop.service.consul`));
  await register(1, 'primary', 'master');
  await register(2, 'replica');
  await pollAddresses('primary').toEqual(['10.0.1.1']);
  await pollAddresses('replica').toEqual(['10.0.1.2']);
  await put('deregister/shop/pg1');
  await register(2, 'primary', 'master');
  await pollAddresses('primary').toEqual(['10.0.1.2']);
  expect(await listPassing('shop')).toMatchObject([{ Service: { ID: 'shop/pg2', Tags: ['primary', 'master'] } }]);
});
