import { Registry } from 'prom-client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { createProxyApps } from '../../../../server/programs/grpc-proxy/http.ts';
import { freePort } from '../../../support/ports.ts';
import { send } from '../kv/http-requests.ts';
import { TestMember } from '../security/member.ts';

/** Cross-origin browser access to a store. */

let member: TestMember;
let metricsUrl: string;
beforeAll(async () => {
  metricsUrl = `http://127.0.0.1:${await freePort()}`;
  member = await TestMember.start('--listen-metrics-urls', metricsUrl, '--cors', '');
});
afterAll(() => member.stop());

const body = JSON.stringify({ key: btoa('k'), value: btoa('v') });
const put = async (headers: Record<string, string>, target = member) =>
  (
    await send(target.url, '/v3/kv/put', {
      method: 'POST',
      headers: { 'content-type': 'text/plain', ...headers },
      body,
    })
  ).status;
const crossOrigin = { origin: 'https://other.example' };

describe('a store without users', () => {
  it('rejects cross-origin requests on every API and explains how to allow them', async () => {
    expect(await put(crossOrigin)).toBe(403);
    expect(await put({ origin: 'null' })).toBe(403);
    for (const path of ['/kv/k', '/v2/keys/k', '/metrics', '/config/web/default', '/config/web-default.json']) {
      const { status, headers, text } = await send(member.url, path, { headers: crossOrigin });
      expect([status, headers['access-control-allow-origin']]).toEqual([403, undefined]);
      expect(text).toContain('--cors https://other.example');
    }
    const image = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' };
    expect((await send(member.url, '/kv/k', { headers: image })).status).toBe(403);
    expect((await send(member.url, '/kv/k')).headers['cross-origin-resource-policy']).toBe('same-origin');
    expect((await send(metricsUrl, '/metrics', { headers: crossOrigin })).status).toBe(403);
    expect(await put({ origin: 'http://localhost:5173', host: '10.0.0.1:2379' })).toBe(403);
    expect(member.lines.join()).toContain('"origin":"https://other.example"');
  });

  it('allows same-origin, localhost and proxied pages, navigation, and non-browser clients', async () => {
    expect(await put({})).toBe(200);
    expect(await put({ origin: member.url })).toBe(200);
    for (const origin of ['http://localhost:5173', 'http://127.0.0.1:8080', 'http://app.localhost']) {
      expect(await put({ origin, 'sec-fetch-site': 'cross-site' })).toBe(200);
    }
    expect(await put({ ...crossOrigin, 'sec-fetch-site': 'same-origin' })).toBe(200);
    const link = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate' };
    expect((await send(member.url, '/kv/k', { headers: link })).status).toBe(200);
  });

  it('rejects a cross-origin WebSocket', async () => {
    const socket = new WebSocket(`${member.url}/kv/k?watch`, { headers: crossOrigin });
    const message = await new Promise((resolve) => socket.once('message', resolve));
    socket.terminate();
    expect(String(message)).toContain('--cors https://other.example');
  });

  it('rejects a page that reaches it under a foreign hostname, but no other client', async () => {
    const host = 'rebound.example:2379';
    const read = async (headers: Record<string, string>) => (await send(member.url, '/version', { headers })).status;
    const browser = { 'user-agent': 'Mozilla/5.0', 'accept-language': 'en' };
    expect(await put({ host, origin: `http://${host}` })).toBe(403);
    expect(await read({ host, ...browser })).toBe(403);
    expect(await read({ host: '10.0.0.1:2379', ...browser })).toBe(200);
    expect(await read({ host, 'user-agent': 'Mozilla/5.0 PowerShell/7' })).toBe(200);
    expect(await put({ host })).toBe(200);
    // A proxy terminates TLS.
    expect(await put({ host, origin: `https://${host}` })).toBe(200);
  });
});

it.each([
  ['*', 200],
  ['https://other.example,http://alias.example', 403],
])('allows the origins in --cors %s', async (origins, unlistedStatus) => {
  const open = await TestMember.start('--cors', origins);
  expect(await put(crossOrigin, open)).toBe(200);
  expect(await put({ host: 'alias.example', origin: 'http://alias.example' }, open)).toBe(200);
  expect(await put({ origin: 'https://third.example' }, open)).toBe(unlistedStatus);
  await open.stop();
});

it('rejects cross-origin requests with authentication too, but accepts any hostname', async () => {
  for (const [path, request] of [
    ['UserAdd', { name: 'root', password: 'p' }],
    ['RoleAdd', { name: 'root' }],
    ['UserGrantRole', { user: 'root', role: 'root' }],
    ['AuthEnable', {}],
  ] as const) {
    await member.ok(`/etcdserverpb.Auth/${path}`, request);
  }
  const authorization = await member.login('root', 'p');
  expect(await put({ ...crossOrigin, authorization })).toBe(403);
  expect(await put({ host: 'alias.example', origin: 'http://alias.example', authorization })).toBe(200);
});

it("rejects cross-origin requests to the gRPC proxy's endpoints", async () => {
  const { client } = createProxyApps(
    new Registry(),
    async () => '',
    () => {},
  );
  const read = async (headers: Record<string, string>) =>
    (await client.fetch(new Request('http://proxy.example/health', { headers }), {})).status;
  expect([await read({}), await read(crossOrigin)]).toEqual([200, 403]);
});

it('accepts a 40 KB token', async () => {
  const token = 'x'.repeat(40_000);
  const open = await TestMember.start();
  expect(await put({ authorization: token }, open)).toBe(200);
  expect(await open.callGrpc('/etcdserverpb.KV/Range', { key: 'k' }, { token })).toMatchObject({
    message: { count: 1 },
  });
  await open.stop();
});
