import { randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, type TestContext, test, vi } from 'vitest';
import type { Order } from '../../../lib/acme/authority.ts';
import { AcmeClient, type AcmeClientOptions } from '../../../lib/acme/client.ts';
import { KeyHolder } from '../../../lib/acme/key-holder.ts';
import { computeThumbprint, generateKey } from '../../../lib/acme/keys.ts';
import { parseCertificate } from '../../../lib/certificates/certificate.ts';
import { CERTIFICATE_PATTERN } from '../../../lib/tls/trust-anchors.ts';
import { type PebbleOptions, startPebble } from '../../support/pebble.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timeouts.ts';

const HOST = 'shop.example.com';
const WAIT = { timeout: WAIT_TIMEOUT_MS, interval: 20 };

async function setUp(context: TestContext, options: Partial<PebbleOptions> = {}) {
  const { pebble: program } = requirePeers(context, 'pebble');
  const accountKey = generateKey();
  const thumbprint = await computeThumbprint(accountKey);
  const responder = createServer(({ url, headers }, response) => {
    if (headers.host!.startsWith('missing.')) response.writeHead(404).end();
    else response.end(`${url!.split('/').at(-1)}.${thumbprint}`);
  });
  const httpPort = await freePort();
  await once(responder.listen(httpPort, '127.0.0.1'), 'listening');
  context.onTestFinished(() => void responder.close());
  const pebble = await startPebble(program, { httpPort, ...options });
  context.onTestFinished(() => pebble.stop());
  const { directory, ca } = pebble;
  const defaults = { directory, ca, accountKey, email: 'ops@example.com', userAgent: 'test', signal: context.signal };
  const createClient = (changes: Partial<AcmeClientOptions> = {}) => new AcmeClient({ ...defaults, ...changes });
  return { pebble, client: createClient(), createClient, defaults };
}

function waitForStatus(client: AcmeClient, { url }: Order, status: Order['status']): Promise<Order> {
  return vi.waitFor(async () => {
    const order = await client.readOrder(url);
    expect(order).toMatchObject({ status });
    return order;
  }, WAIT);
}

/** Returns the chain, followed by the key. */
async function issue(client: AcmeClient, host: string, replaces?: string): Promise<string> {
  const key = generateKey();
  const order = await client.createOrder(host, replaces);
  await client.requestValidation(order, 'http-01');
  await client.finalizeOrder(await waitForStatus(client, order, 'ready'), host, key);
  const { certificateUrl } = await waitForStatus(client, order, 'valid');
  return (await client.downloadCertificate(certificateUrl!)) + key;
}

test('binds the account to an external one, and finds it again', async (context) => {
  const key = randomBytes(32);
  const { client, createClient, defaults } = await setUp(context, { macKeys: { customer: key.toString('base64url') } });
  const bind = (macKey: Uint8Array) => createClient({ externalAccount: { keyId: 'customer', readKey: () => macKey } });
  await expect(client.connect()).rejects.toThrow('set --acme-eab-kid');
  await expect(bind(randomBytes(32)).connect()).rejects.toMatchObject({ kind: 'rejected' });
  expect(parseCertificate(await issue(bind(key), HOST)).names).toEqual([HOST]);
  await bind(key).connect();
  expect(await new KeyHolder({ ...defaults, key: defaults.accountKey }).findAccount()).toMatch(/^https:/);
});

test('issues certificates concurrently while the CA rejects nonces', async (context) => {
  const { client, pebble } = await setUp(context, { nonceRejectionPercent: 50, lifetimeSeconds: 600 });
  const hosts = [HOST, 'blog.example.com', `${'a'.repeat(63)}.example.com`];
  const pems = await Promise.all(hosts.map((host) => issue(client, host)));
  const certificates = pems.map(parseCertificate);
  expect(certificates.map(({ names }) => names)).toEqual(hosts.map((host) => [host]));
  expect(certificates[0]!.validToMs - certificates[0]!.validFromMs).toBe(599_000);
  const intermediate = new X509Certificate(pems[0]!.match(CERTIFICATE_PATTERN)!.at(-1)!);
  expect(intermediate.verify(new X509Certificate(pebble.root).publicKey)).toBe(true);
  await expect.poll(() => [pebble.countOrders(), pebble.countCertificates()], WAIT).toEqual([3, 3]);
});

test('deactivates an account, and revokes its certificate afterward', async (context) => {
  const { client, pebble, defaults } = await setUp(context, { authorizationReusePercent: 100 });
  const account = new KeyHolder({ ...defaults, key: defaults.accountKey });
  expect(await account.findAccount()).toBeUndefined();
  const pem = await issue(client, HOST);
  await account.deactivateAccount((await account.findAccount())!);
  expect(await account.findAccount()).toBeUndefined();
  await expect(client.createOrder(HOST)).rejects.toMatchObject({ kind: 'rejected' });

  await expect(new KeyHolder({ ...defaults, key: generateKey() }).revokeCertificate(pem)).rejects.toThrow('status 40');
  for (let times = 0; times < 2; times++) await new KeyHolder({ ...defaults, key: pem }).revokeCertificate(pem);
  expect(await pebble.readStatus(new X509Certificate(pem).serialNumber)).toBe('Revoked');
});

test('reports why validation failed', async (context) => {
  const { client, pebble } = await setUp(context);
  pebble.dns.overrides.set('unknown.example.com', []);
  const reasons = { 'missing.example.com': /404.*\(unauthorized\)/, 'unknown.example.com': /resolve/ };
  for (const [host, reason] of Object.entries(reasons)) {
    const order = await client.createOrder(host);
    await expect(client.finalizeOrder(order, host, generateKey())).rejects.toMatchObject({ kind: 'failed' });
    await client.requestValidation(order, 'http-01');
    expect((await waitForStatus(client, order, 'invalid')).error).toMatch(reason);
  }
});

test('replaces a certificate, even twice, with a reused authorization', async (context) => {
  const { client, pebble } = await setUp(context, { authorizationReusePercent: 100 });
  const pem = await issue(client, HOST);
  const window = (await client.readRenewalWindow(pem))!;
  expect(window.startMs).toBeGreaterThan(client.nowMs());
  expect(window.startMs).toBeLessThan(parseCertificate(pem).validToMs);
  expect(window.retryAfterMs).toBeGreaterThan(0);
  await issue(client, HOST, window.certificateId);
  await expect.poll(() => pebble.log.join('\n'), WAIT).toContain('marked as replaced');
  expect(await client.createOrder(HOST, window.certificateId)).toMatchObject({ status: 'ready' });
  await expect.poll(() => pebble.countOrders(), WAIT).toBe(3);
  expect(pebble.log.filter((line) => line.includes('is a replacement of'))).toHaveLength(1);
});

test('registers again after the CA has forgotten everything', async (context) => {
  const { client, pebble } = await setUp(context);
  const pem = await issue(client, HOST);
  const order = await client.createOrder('blog.example.com');
  await pebble.restart();
  await expect(client.readOrder(order.url)).rejects.toMatchObject({ kind: 'rejected' });
  expect(await client.readRenewalWindow(pem)).toBeUndefined();
  await pebble.restart();
  await issue(client, HOST);
  await expect.poll(() => pebble.countOrders(), WAIT).toBe(3);
});

test('resumes an order in a new client, and updates the contact', async (context) => {
  const { client, createClient, pebble } = await setUp(context);
  const order = await client.createOrder(HOST);
  const successor = createClient({ email: 'new@example.com' });
  await successor.requestValidation(await successor.readOrder(order.url), 'http-01');
  await waitForStatus(successor, order, 'ready');
  await expect.poll(() => pebble.log.join('\n'), WAIT).toContain('POST /my-account/');
});

test('is unavailable if the CA is untrusted, paused or stopped', async (context) => {
  const { client, createClient, pebble } = await setUp(context);
  await expect(createClient({ ca: undefined }).connect()).rejects.toMatchObject({
    kind: 'unavailable',
    message: expect.stringContaining('certificate'),
  });
  pebble.pause();
  await expect(createClient({ signal: AbortSignal.timeout(50) }).connect()).rejects.toThrow('canceled');
  pebble.resume();
  await client.connect();
  await pebble.stop();
  await expect(client.createOrder(HOST)).rejects.toMatchObject({ kind: 'unavailable' });
});
